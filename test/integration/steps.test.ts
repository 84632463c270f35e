// Real nodes killed at durable steps of joining and leaving.

import { test } from 'vitest'
import { steps } from '../../scripts/torture/scenarios/steps.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a node that is killed at a durable step of a change goes on with it',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(steps, 0, 2)
    atLeast(verdict, { 'places to be killed at': 20, 'places killed at': 1, 'acknowledged writes': 100 })
  },
)
