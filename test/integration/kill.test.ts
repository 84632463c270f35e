// Kills nodes with SIGKILL under a mixed write load, and compares the data with an audit log.

import { test } from 'vitest'
import { kill } from '../../scripts/torture/scenarios/kill.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'killing nodes loses no acknowledged write and resurrects no old value',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(kill, 8)
    atLeast(verdict, {
      kills: 2,
      'acknowledged writes': 50,
      'strict reads': 50,
      'chain reads': 5,
      'keys compared through each node': 5,
    })
  },
)
