// Graceful shutdown, nodes that must not be admitted, and a restart after all nodes are killed at once.

import { test } from 'vitest'
import { restart } from '../../scripts/torture/scenarios/restart.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'nodes drain in time, refuse nodes that must not join, and recover all data after a restart',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(restart, 1)
    atLeast(verdict, { 'times that all five were killed': 1, 'acknowledged writes': 20 })
  },
)
