// Kills real nodes at the points where a join or a leave persists its progress.

import { test } from 'vitest'
import { steps } from '../../scripts/torture/scenarios/steps.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a node that is killed at a persisted step of a membership change resumes the change',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(steps, 0, 2)
    atLeast(verdict, { 'crash points found': 20, 'crash points hit': 1, 'acknowledged writes': 100 })
  },
)
