// Nodes are suspended with SIGSTOP for a while and then resumed.

import { test } from 'vitest'
import { pause } from '../../scripts/torture/scenarios/pause.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'nodes that resume after a pause give no false acknowledgements and lose no data',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    if (process.platform === 'win32') ctx.skip('this needs signals that stop a process')
    const verdict = await shortScenario(pause, 0, 4)
    // The clients can spend most of the run waiting for a paused node.
    atLeast(verdict, { pauses: 4, 'acknowledged writes': 10, 'strict reads': 10 })
  },
)
