// Nodes are killed, fall silent, are stopped, and lose packets: who is gone is missed soon, and nobody else ever.

import { test } from 'vitest'
import { reachability } from '../../scripts/torture/scenarios/reachability.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'others say soon who is gone, never that somebody is who is not, and nobody loses what he owns',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    if (process.platform === 'win32') ctx.skip('this needs signals that stop a process')
    const verdict = await shortScenario(reachability, 0, 2)
    atLeast(verdict, { 'looks for false alarms': 10, 'writes at all homes under loss': 10 })
  },
)
