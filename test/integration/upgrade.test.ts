// The upgrade guide, followed from the latest recorded release to tokens, TLS and encrypted links, with a rollback on the way.

import { expect, test } from 'vitest'
import { whyUnavailable } from '../../scripts/release/checkout.ts'
import { latestRelease } from '../../scripts/release/releases.ts'
import { upgrade } from '../../scripts/torture/scenarios/upgrade.ts'
import { FEATURE_LEVEL } from '../../src/cluster/feature-levels.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a cluster of the release is upgraded and secured node by node under load, as the guide says',
  // It starts eleven nodes, one after another.
  { timeout: 2 * SCENARIO_WITHIN_MS },
  async ({ skip }) => {
    const why = whyUnavailable(latestRelease())
    if (why !== null) skip(why)
    const verdict = await shortScenario(upgrade, 0)
    atLeast(verdict, {
      upgrades: 4,
      rollbacks: 1,
      restarts: 3,
      'nodes secured': 3,
      'features refused': 20,
      'features used after the upgrade': 5,
      'writes through quorate/client': 200,
      'crossings between versions': 8,
      'acknowledged writes': 400,
      'strict reads': 100,
    })
    expect(verdict.metrics['feature level after']).toBe(FEATURE_LEVEL)
  },
)
