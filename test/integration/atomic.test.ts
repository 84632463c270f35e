// Races, increments under kills, and linearizability under kills and partitions, on real processes.
//
// ATOMIC_RACES=1000 ATOMIC_INCREMENTS=2000 runs it at full size.

import { test } from 'vitest'
import { atomic } from '../../scripts/torture/scenarios/atomic.ts'
import { atLeast, SCENARIO_WITHIN_MS, shortScenario } from './short-scenario.ts'

test('an atomic bucket stays linearizable under kills and partitions', { timeout: SCENARIO_WITHIN_MS }, async () => {
  atLeast(await shortScenario(atomic, 0, 2), {
    'races with one winner': Number(process.env['ATOMIC_RACES'] ?? 100),
    'plain increments acknowledged': 20,
    'keyed increments acknowledged': 20,
    'operations answered': 160,
    'linearizable histories': 4,
  })
})
