// Runs a torture story in its short form. What a story checks, and how, is its own business; here nothing may be violated.

import { randomInt } from 'node:crypto'
import { expect, onTestFailed } from 'vitest'
import type { Scenario, Verdict } from '../../scripts/torture/verdict.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'

/** For a whole story on a small and busy machine; each of its waits has a shorter limit of its own. */
export const SCENARIO_WITHIN_MS = 360_000

export async function shortScenario(scenario: Scenario, seconds: number, cycles: number = 0): Promise<Verdict> {
  const seed = Number(process.env['TORTURE_SEED'] ?? randomInt(2 ** 31))
  const replay = `its choices again: npm run torture -- ${scenario.name} --short --seed ${seed}`
  // Also when its time runs out.
  onTestFailed(() => void process.stderr.write(`${replay}\n`))
  const options = {
    seconds,
    cycles,
    short: true,
    random: new SeededRandom(seed).fork(scenario.name),
    printStatus: () => {},
  }
  const verdict = await scenario(options).catch((error: unknown) => {
    throw new Error(`${scenario.name} broke off; ${replay}`, { cause: error })
  })
  expect(verdict.violations, replay).toEqual([])
  expect(verdict.violated, replay).toBe(0)
  return verdict
}

/** That it really did what it is about. */
export function atLeast(verdict: Verdict, least: Readonly<Record<string, number>>): void {
  for (const [metric, count] of Object.entries(least)) {
    expect(
      Number(verdict.metrics[metric] ?? 0),
      `${metric}: ${JSON.stringify(verdict.metrics)}`,
    ).toBeGreaterThanOrEqual(count)
  }
}
