// Sends the same Idempotency-Key through five nodes, across a network partition.

import { test } from 'vitest'
import { idempotency } from '../../scripts/torture/scenarios/idempotency.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'an idempotent write takes effect once, across a network partition and after an overwrite',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(idempotency, 1)
    atLeast(verdict, { rounds: 1, overwritten: 12, 'attempts acknowledged': 24 })
  },
)
