// Directories that were wiped, copied and put back from an old copy.

import { test } from 'vitest'
import { identity } from '../../scripts/torture/scenarios/identity.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a directory that was wiped, copied or put back loses nothing that was acknowledged',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(identity, 0, 1)
    atLeast(verdict, { 'acknowledged writes': 300, 'strict reads': 50, 'chain reads': 10 })
  },
)
