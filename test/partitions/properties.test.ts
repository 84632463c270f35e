// A short run of every property in the simulator. `npm run test:partitions` begins with the same schedules.

import { expect, test } from 'vitest'
import { testSeed } from '../../scripts/ci/seed.ts'
import { IS_RELEASE } from '../suites.ts'
import { checkProperty } from './check.ts'
import { PROPERTIES } from './properties.ts'
import { DEFAULT_RUNS } from './schedule.ts'

/** Other seeds need more runs, or chance alone would fail the assertions on the distribution. */
const RUNS = IS_RELEASE || testSeed() !== 1 ? DEFAULT_RUNS : 4

for (const property of PROPERTIES) {
  test(`${property.name}: ${property.statement}`, { timeout: 600_000 }, async () => {
    const verdict = await checkProperty(property, { seed: testSeed(), runs: RUNS })
    expect(verdict.passed, verdict.report).toBe(true)
    expect(verdict.onBothSides, 'schedules that write on both sides').toBeGreaterThanOrEqual(verdict.played / 2)
    expect(verdict.judged, 'cases that were checked').toBeGreaterThan(0)
    if (property.expectsCounterexample) expect(verdict.counterexample?.steps.length).toBeLessThanOrEqual(5)
  })
}
