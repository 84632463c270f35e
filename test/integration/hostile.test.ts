// Hostile input on both ports.

import { test } from 'vitest'
import { hostile } from '../../scripts/torture/scenarios/hostile.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'every limit is answered clearly, and no node dies of what it is sent',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(hostile, 1)
    atLeast(verdict, { 'hostile requests': 45, 'hostile peers': 25, 'altered contexts': 60 })
  },
)
