// Network partitions: an isolated node, one-way loss and flapping links. Skipped with a reason if network namespaces
// are unavailable.

import { test } from 'vitest'
import { whyNoNamespaces } from '../../scripts/torture/namespaces.ts'
import { partition } from '../../scripts/torture/scenarios/partition.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'clients keep writing during network partitions, and no acknowledged write is lost',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    const why = whyNoNamespaces()
    if (why !== null) ctx.skip(why)
    const verdict = await shortScenario(partition, 0, 3)
    atLeast(verdict, { 'acknowledged writes': 50, 'strict reads': 50, 'link flaps': 4 })
  },
)
