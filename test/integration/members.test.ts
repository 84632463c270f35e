// Membership changes with real processes under load.

import { test } from 'vitest'
import { members } from '../../scripts/torture/scenarios/members.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'clients are unaffected while nodes join, leave, die and are removed',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(members, 0, 1)
    atLeast(verdict, { 'strict reads': 50, 'acknowledged writes': 300 })
  },
)
