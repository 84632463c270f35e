// A small steady load while real nodes join, die, restart and leave.

import { test } from 'vitest'
import { elastic } from '../../scripts/torture/scenarios/elastic.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test('three nodes become six and three again, and no request fails', { timeout: SCENARIO_WITHIN_MS }, async () => {
  const verdict = await shortScenario(elastic, 0)
  atLeast(verdict, { 'strict reads': 500 })
})
