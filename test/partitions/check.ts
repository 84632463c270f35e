// Checks a property with fast-check in the simulator, and reports a failure as a shrunk schedule with its replay command.

import * as fc from 'fast-check'
import { MUTANT_FLAGS } from '../../scripts/mutants/mutant.ts'
import type { Violation } from '../../src/simulator/reports/violation.ts'
import { runDetailsOf } from '../run-details.ts'
import { writesOnBothSides } from './model.ts'
import type { Property } from './properties.ts'
import { formatSchedule, type Schedule } from './schedule.ts'
import { type Result, simulate } from './simulated.ts'

/** The search for an expected counterexample must not fail merely because few runs were asked for. */
const SEARCH_RUNS_MIN = 200

export interface Verdict {
  readonly passed: boolean
  /** The schedules that were played before any shrinking, and how many of them wrote on both sides of a split. */
  readonly played: number
  readonly onBothSides: number
  readonly judged: number
  readonly counterexample: Schedule | null
  readonly report: string
}

export interface CheckOptions {
  readonly seed: number
  readonly runs: number
  readonly onShrinking?: (schedule: Schedule, violation: Violation) => void
}

export async function checkProperty(property: Property, { seed, runs, onShrinking }: CheckOptions): Promise<Verdict> {
  const { schedules, expectsCounterexample = false } = property
  const counts = { played: 0, onBothSides: 0, judged: 0 }
  let first: Violation | undefined
  const holds = fc.property(schedules, async (schedule) => {
    const { violations, judged } = await simulate(property, schedule)
    // Shrinking must not trade the failure for another one.
    if (first) return !violations.some(({ guarantee }) => guarantee === first?.guarantee)
    counts.played++
    counts.judged += judged
    if (writesOnBothSides(schedule)) counts.onBothSides++
    first = violations[0]
    if (first) onShrinking?.(schedule, first)
    return first === undefined
  })
  const numRuns = expectsCounterexample ? Math.max(runs, SEARCH_RUNS_MIN) : runs
  const { counterexample, counterexamplePath } = await runDetailsOf(holds, { seed, numRuns })
  if (counterexample === null) {
    const report = expectsCounterexample
      ? `FAILED; none of ${numRuns} schedules is an example`
      : `${counts.played} schedules passed; ${counts.onBothSides} of them write on both sides of a split`
    return { ...counts, passed: !expectsCounterexample, counterexample, report }
  }
  const [shrunk] = counterexample
  return { ...counts, counterexample: shrunk, ...(await replay(property, shrunk, seed, counterexamplePath)) }
}

/** Plays the schedule that `seed` and `path` lead to. */
export async function replay(
  property: Property,
  schedule: Schedule,
  seed: number,
  path: string,
): Promise<Pick<Verdict, 'passed' | 'report'>> {
  const result = await simulate(property, schedule)
  const story = `${formatSchedule(schedule)}\n\n${formatResult(result)}`
  const [violation] = result.violations
  if (!violation) return { passed: true, report: `no violation in this schedule:\n\n${story}` }
  const passed = property.expectsCounterexample === true && violation.guarantee === property.name
  const options = [...MUTANT_FLAGS, '--property', property.name, '--seed', seed, '--path', path]
  const command = `${passed ? 'see it again' : 'replay'}: npm run test:partitions -- ${options.join(' ')}`
  return {
    passed,
    report: `${passed ? 'found, as expected' : 'FAILED'}; the shrunk schedule:\n\n${story}\n\n${command}`,
  }
}

/** A path is the index of a schedule, followed by the choices that shrank it. */
export async function scheduleAt({ schedules }: Property, seed: number, path: string): Promise<Schedule | undefined> {
  try {
    const [schedule] = await fc.sample(schedules, { seed, path, numRuns: 1 })
    return schedule
  } catch {
    // fast-check throws if the path ends before its last step.
    return undefined
  }
}

function formatResult({ log, violations }: Result): string {
  return [...log, ...violations.map(({ guarantee, what }) => `violation of ${guarantee}: ${what}`)].join('\n')
}
