// Listing a bucket that `quorate import` has loaded, through faults.

import { test } from 'vitest'
import { listing } from '../../scripts/torture/scenarios/listing.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a listing shows each key once, or stops where too few homes are complete and goes on later',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(listing, 1)
    atLeast(verdict, { 'other keys written meanwhile': 50 })
  },
)
