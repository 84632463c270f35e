// SIGKILL of a single node while it writes checkpoints, with an audit log.

import { test } from 'vitest'
import { checkpoints } from '../../scripts/torture/scenarios/checkpoints.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a node that is killed while it writes a checkpoint has everything that it acknowledged',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(checkpoints, 8)
    atLeast(verdict, { kills: 4, 'acknowledged writes': 50, 'keys compared through each node': 5 })
  },
)
