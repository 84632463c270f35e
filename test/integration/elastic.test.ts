// A small steady load while real nodes join, die, restart and leave.

import { test } from 'vitest'
import { elastic } from '../../scripts/torture/scenarios/elastic.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'no request fails while the cluster grows from three nodes to six and shrinks back',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(elastic, 0)
    atLeast(verdict, { 'strict reads': 500 })
  },
)
