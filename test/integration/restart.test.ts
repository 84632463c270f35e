// Ends and beginnings: drain, newcomers, all nodes killed at once.

import { test } from 'vitest'
import { restart } from '../../scripts/torture/scenarios/restart.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'nodes drain in time, turn newcomers away, and find everything again',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(restart, 1)
    atLeast(verdict, { 'times that all five were killed': 1, 'acknowledged writes': 20 })
  },
)
