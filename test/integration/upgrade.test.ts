// The upgrade guide, followed from each recorded release to tokens, TLS and encrypted links, with a rollback on the way.

import { expect, test } from 'vitest'
import { whyUnavailable } from '../../scripts/release/checkout.ts'
import { releases } from '../../scripts/release/releases.ts'
import { upgrade } from '../../scripts/torture/scenarios/upgrade.ts'
import { MODES } from '../../scripts/torture/upgrade/modes.ts'
import { FEATURE_LEVEL } from '../../src/cluster/feature-levels.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test.for(releases().toReversed())(
  'a cluster of $version is upgraded and secured node by node under load, as the guide says',
  // It starts eleven nodes, one after another.
  { timeout: 2 * SCENARIO_WITHIN_MS },
  async ({ version, commit }, { skip }) => {
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
    const verdict = await shortScenario((options) => upgrade({ ...options, from: version }), 0)
    const hasModes = version !== '0.1.0'
    const modes = MODES.filter(({ level }) => hasModes || level === 0)
    atLeast(verdict, {
      upgrades: 4,
      rollbacks: 1,
      restarts: 3,
      'nodes secured': 3,
      'features refused': hasModes ? 4 : 24,
      'features used': hasModes ? 26 : 6,
      ...Object.fromEntries(modes.map(({ name }) => [`client writes: ${name}`, 80])),
      'crossings between versions': 8,
      ...(hasModes && { 'crossings in other modes': 8 }),
      'acknowledged writes': 400,
      'strict reads': 100,
    })
    expect(verdict.metrics['feature level after']).toBe(FEATURE_LEVEL)
  },
)
