// Failure detection while nodes are killed, cut off, suspended or losing packets.

import { test } from 'vitest'
import { reachability } from '../../scripts/torture/scenarios/reachability.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'failed nodes are detected quickly, healthy nodes are never reported as failed, and ownership does not change',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    if (process.platform === 'win32') ctx.skip('this needs signals that stop a process')
    const verdict = await shortScenario(reachability, 0, 2)
    atLeast(verdict, { 'checks for false alarms': 10, 'writes with W=all under packet loss': 10 })
  },
)
