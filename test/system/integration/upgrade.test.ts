// The upgrade guide, followed to tokens, TLS and encrypted links, with a rollback on the way. It starts from the latest
// recorded release, and in `npm run test:release` from each.

import { FEATURE_LEVEL, LEVEL_OF } from '../../../src/core/feature-levels.ts'
import { releases } from '../../../scripts/release/releases.ts'
import { upgrade } from '../../../scripts/torture/scenarios/upgrade.ts'
import { GATED } from '../../../scripts/torture/upgrade/features.ts'
import { MODES } from '../../../scripts/torture/upgrade/modes.ts'
import { IS_RELEASE } from '../../suites.ts'
import { testScenario } from './short-scenario.ts'

for (const { version, featureLevel } of releases().slice(IS_RELEASE ? 0 : -1)) {
  const modes = MODES.filter(({ level }) => level <= featureLevel)
  // Of the five steps, the last leaves every node upgraded. So does the third if the rollback follows a switch of the order.
  const isGrown = featureLevel === LEVEL_OF.balancedOrder - 1
  const mixed = isGrown ? 3 : 4
  const refused = mixed * GATED.filter(({ level }) => level > featureLevel).length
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
      'features used': 5 * GATED.length - refused,
      ...(featureLevel === 2 && { 'whole cursors as event ids': 4, 'short event ids': 1 }),
      ...(featureLevel >= 3 && { 'short event ids': 5, 'crossings in Redis sets': 2 * mixed }),
      ...(featureLevel >= 6 && { 'crossings in deletes by prefix': 2 * mixed }),
      ...Object.fromEntries(modes.map(({ name }) => [`client writes: ${name}`, 80])),
      'crossings between versions': 2 * mixed,
      ...(isGrown ? { 'unchanged orders': 3, 'balanced orders': 2 } : { 'unchanged orders': 5 }),
      ...(featureLevel >= 1 && { 'crossings in other modes': 2 * mixed }),
      'acknowledged writes': 400,
      'strict reads': 100,
    },
  })
}
