// Sends hostile input to the client port and the peer port.

import { test } from 'vitest'
import { hostile } from '../../scripts/torture/scenarios/hostile.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'exceeding a limit gives a clear error, and no input crashes a node',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(hostile, 1)
    atLeast(verdict, { 'hostile requests': 45, 'hostile peers': 25, 'altered contexts': 60 })
  },
)
