// Counts the results of a vitest run from its JSON report. A report that is missing, unreadable or better than the exit
// status counts as a failure.

import { relative } from 'node:path'
import type { JsonTestResult, JsonTestResults } from 'vitest/node'

export interface Tally {
  readonly passed: number
  readonly failed: number
  /** Why `failed` is greater than the count of failed tests. */
  readonly remarks: readonly string[]
}

/**
 * `report` is the JSON text, or null when there is none; `status` the exit status, null when a signal ended the run.
 */
export function tally(report: string | null, status: number | null): Tally {
  const files = testFiles(report)
  if (files === undefined) return { passed: 0, failed: 1, remarks: ['vitest left no readable report'] }
  // A file that failed as a whole (an import, a hook) may have no failed test of its own.
  const remarks = files
    .filter((file) => file.status === 'failed' && count([file], 'failed') === 0)
    .map((file) => `${file.name} failed outside its tests: ${file.message}`)
  const passed = count(files, 'passed')
  const failed = count(files, 'failed')
  if (failed + remarks.length === 0) {
    if (status !== 0) remarks.push(`vitest ended with ${status ?? 'a signal'} although no test failed`)
    else if (passed === 0) remarks.push('no test passed')
  }
  return { passed, failed: failed + remarks.length, remarks }
}

/** One line for each of the files whose tests took longest, the slowest first. */
export function slowestFiles(report: string | null, limit: number): string[] {
  return (testFiles(report) ?? [])
    .map(({ name, startTime, endTime }) => ({ name, seconds: (endTime - startTime) / 1000 }))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, limit)
    .map(({ name, seconds }) => `${seconds.toFixed(0).padStart(5)} s  ${relative('.', name)}`)
}

function count(files: readonly JsonTestResult[], status: 'passed' | 'failed'): number {
  return files.flatMap((file) => file.assertionResults).filter((test) => test.status === status).length
}

function testFiles(report: string | null): JsonTestResult[] | undefined {
  try {
    return (JSON.parse(report ?? '') as Partial<JsonTestResults>).testResults
  } catch {
    return undefined
  }
}
