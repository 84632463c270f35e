// Kills a single node with SIGKILL while it writes checkpoints, and compares its data with an audit log.

import { test } from 'vitest'
import { checkpoints } from '../../scripts/torture/scenarios/checkpoints.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a node that is killed during a checkpoint keeps every acknowledged write',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(checkpoints, 8)
    atLeast(verdict, { kills: 4, 'acknowledged writes': 50, 'keys compared through each node': 5 })
  },
)
