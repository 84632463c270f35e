// SIGKILL of nodes under writers of all kinds, with an audit log.

import { test } from 'vitest'
import { kill } from '../../scripts/torture/scenarios/kill.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'nodes that are killed lose nothing that was acknowledged, and bring nothing back',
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
