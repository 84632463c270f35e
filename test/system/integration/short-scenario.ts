// Runs the short form of a torture scenario as a test.

import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { SEED_VARIABLE, testSeed } from '../../../scripts/ci/seed.ts'
import type { Scenario } from '../../../scripts/torture/scenario.ts'
import { Verdict } from '../../../scripts/torture/verdict.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

/** The time limit for a whole scenario on a small, busy machine. Each wait within it has its own shorter limit. */
const SCENARIO_WITHIN_MS = 600_000

interface ShortRun {
  readonly scenario: Scenario
  readonly cycles?: number
  /** The least counts of faults and metrics, so that the scenario cannot pass without exercising its subject. */
  readonly atLeast: Readonly<Record<string, number>>
}

export function testScenario(title: string, { scenario, cycles = 1, atLeast }: ShortRun): void {
  test(title, { timeout: SCENARIO_WITHIN_MS }, async ({ onTestFailed, skip }) => {
    const seed = testSeed()
    const log = [`${SEED_VARIABLE}=${seed} repeats the random choices of ${scenario.name}`]
    const verdict = new Verdict()
    onTestFailed(
      () => void process.stderr.write(`${log.join('\n')}\n${inspect([verdict.violations, verdict.metrics])}\n`),
    )
    const random = new SeededRandom(seed).fork(scenario.name)
    await scenario({ seconds: 0, cycles, short: true, random, verdict, printStatus: (line) => log.push(line) })
    expect(verdict.violations).toEqual([])
    // A short form judges no latency, so nothing may hide there.
    expect(verdict.latency.judged).toBe(0)
    for (const [what, why] of Object.entries(verdict.skipped)) skip(`${what}: ${why}`)
    const counts = { ...verdict.metrics, ...verdict.injected }
    for (const [name, least] of Object.entries(atLeast)) expect(counts[name] ?? 0, name).toBeGreaterThanOrEqual(least)
  })
}
