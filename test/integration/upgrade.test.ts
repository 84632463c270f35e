// The upgrade guide, followed to tokens, TLS and encrypted links, with a rollback on the way. It starts from the latest
// recorded release, and in `npm run test:release` from each.

import { releases } from '../../scripts/release/releases.ts'
import { upgrade } from '../../scripts/torture/scenarios/upgrade.ts'
import { MODES } from '../../scripts/torture/upgrade/modes.ts'
import { FEATURE_LEVEL } from '../../src/cluster/feature-levels.ts'
import { IS_RELEASE } from '../suites.ts'
import { testScenario } from './short-scenario.ts'

for (const { version } of releases().slice(IS_RELEASE ? 0 : -1)) {
  const hasModes = version !== '0.1.0'
  const modes = MODES.filter(({ level }) => hasModes || level === 0)
  // Six features are tried five times, the last time with every node upgraded.
  const refused = { '0.1.0': 24, '0.2.0': 4 }[version] ?? 0
  testScenario(`a cluster of ${version} is upgraded and secured node by node under load, as the guide says`, {
    scenario: upgrade,
    from: version,
    atLeast: {
      upgrade: 4,
      rollback: 1,
      restart: 3,
      'nodes secured': 3,
      'feature level after': FEATURE_LEVEL,
      'features refused': refused,
      'features used': 30 - refused,
      ...(version === '0.3.0' && { 'whole cursors as event ids': 4, 'short event ids': 1 }),
      ...Object.fromEntries(modes.map(({ name }) => [`client writes: ${name}`, 80])),
      'crossings between versions': 8,
      ...(hasModes && { 'crossings in other modes': 8 }),
      'acknowledged writes': 400,
      'strict reads': 100,
    },
  })
}
