// Wipes a node's data directory, in an idle cluster and under load.

import { test } from 'vitest'
import { wipe } from '../../scripts/torture/scenarios/wipe.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a wiped node is rebuilt with little excess transfer while strict reads stay correct',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(wipe, 4)
    atLeast(verdict, {
      'reads that must not count a bootstrapping replica': 5,
      'strict reads': 100,
      'reads through node-4': 1,
      'acknowledged writes': 400,
    })
  },
)
