// Runs the short form of a torture scenario and requires that it reports no violations.

import { randomInt } from 'node:crypto'
import { expect, onTestFailed } from 'vitest'
import type { Scenario, Verdict } from '../../scripts/torture/verdict.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'

/**
 * The time limit for a whole scenario on a small, busy machine. Each wait within a scenario has its own shorter limit.
 */
export const SCENARIO_WITHIN_MS = 360_000

export async function shortScenario(scenario: Scenario, seconds: number, cycles: number = 0): Promise<Verdict> {
  const seed = Number(process.env['TORTURE_SEED'] ?? randomInt(2 ** 31))
  const replay = `to repeat its random choices: npm run torture -- ${scenario.name} --short --seed ${seed}`
  // This also prints the command when the test times out.
  onTestFailed(() => void process.stderr.write(`${replay}\n`))
  const options = {
    seconds,
    cycles,
    short: true,
    random: new SeededRandom(seed).fork(scenario.name),
    printStatus: () => {},
  }
  const verdict = await scenario(options).catch((error: unknown) => {
    throw new Error(`${scenario.name} was aborted; ${replay}`, { cause: error })
  })
  expect(verdict.violations, replay).toEqual([])
  expect(verdict.violated, replay).toBe(0)
  return verdict
}

/** Checks minimum counts, so that a scenario cannot pass without exercising its subject. */
export function atLeast(verdict: Verdict, least: Readonly<Record<string, number>>): void {
  for (const [metric, count] of Object.entries(least)) {
    expect(
      Number(verdict.metrics[metric] ?? 0),
      `${metric}: ${JSON.stringify(verdict.metrics)}`,
    ).toBeGreaterThanOrEqual(count)
  }
}
