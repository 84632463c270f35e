// Lists a bucket that was loaded with `quorate import` while faults are injected.

import { test } from 'vitest'
import { listing } from '../../scripts/torture/scenarios/listing.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

test(
  'a listing returns each key once, stops when too few primary replicas are complete, and can be resumed',
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(listing, 1)
    atLeast(verdict, { 'other keys written meanwhile': 50 })
  },
)
