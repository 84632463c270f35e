// Starts nodes on data directories that were wiped, cloned or restored from an old backup.

import { test } from 'vitest'
import { identity } from '../../scripts/torture/scenarios/identity.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'no acknowledged write is lost when a data directory is wiped, cloned or restored',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(identity, 0, 1)
    atLeast(verdict, { 'acknowledged writes': 300, 'strict reads': 50, 'chain reads': 10 })
  },
)
