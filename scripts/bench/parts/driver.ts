// The load generator of all benchmarks. It hands tasks to callers, each of which has one call in flight, at full speed or
// at a constant rate. A task counts as an operation only if its response was right.

import { createHistogram } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import type { Task } from './dialects.ts'

/** One client. A call is one round trip: a single request, or a pipeline. */
export interface Caller {
  /** The most tasks in one call. */
  readonly depth: number
  /** Resolves with an entry for each task: null if its response was right, and otherwise the response. */
  call(tasks: readonly Task[]): Promise<readonly (string | null)[]>
  /** The bytes sent and received, if the caller can count them. */
  readonly bytes?: number
}

export interface RunOptions {
  /**
   * Tasks per second; by default, full speed. At a constant rate, latency counts from the time at which a call was due,
   * which avoids coordinated omission (Tene).
   */
  readonly ratePerSecond?: number | undefined
  readonly onJudged?: (task: Task, isRight: boolean) => void
}

export interface RunResult {
  readonly operations: number
  /** The tasks that were refused, failed or got a wrong response. */
  readonly failed: number
  readonly firstFailure: string | null
  readonly seconds: number
  /** The latency of calls, or NaN if it is not known. */
  readonly p99Ms: number
}

/** A run fails if no call ends for this long. */
const SILENCE_MS_MAX = 60_000
/** Keeps a caller from spinning on a closed port. */
const FAILURE_PAUSE_MS = 50

/** Sends tasks until `next` returns null, and waits for all responses. */
export async function drive(
  callers: readonly Caller[],
  next: () => Task | null,
  { ratePerSecond, onJudged }: RunOptions = {},
): Promise<RunResult> {
  const from = performance.now()
  const microseconds = createHistogram()
  let [scheduled, operations, failed] = [0, 0, 0]
  let firstFailure: string | null = null
  const silence = Promise.withResolvers<never>()
  const watchdog = setTimeout(() => silence.reject(new Error(`no response for ${SILENCE_MS_MAX} ms`)), SILENCE_MS_MAX)

  const loop = async (caller: Caller): Promise<void> => {
    for (;;) {
      const dueAt = ratePerSecond === undefined ? performance.now() : from + (scheduled * 1000) / ratePerSecond
      scheduled += caller.depth
      while (performance.now() < dueAt) await delay(Math.max(1, dueAt - performance.now()))
      const tasks = take(next, caller.depth)
      if (tasks.length === 0) return
      const failures = await caller.call(tasks).catch((error: unknown) =>
        delay(
          FAILURE_PAUSE_MS,
          tasks.map(() => String(error)),
        ),
      )
      microseconds.record(Math.max(1, Math.round((performance.now() - dueAt) * 1000)))
      watchdog.refresh()
      for (const [at, task] of tasks.entries()) {
        const isRight = failures[at] === null
        if (isRight) operations++
        else if (failed++ === 0) firstFailure = `${JSON.stringify(task)}: ${failures[at]}`
        onJudged?.(task, isRight)
      }
    }
  }
  await Promise.race([Promise.all(callers.map(loop)), silence.promise]).finally(() => clearTimeout(watchdog))
  const seconds = (performance.now() - from) / 1000
  return { operations, failed, firstFailure, seconds, p99Ms: microseconds.percentile(99) / 1000 }
}

function take(next: () => Task | null, count: number): Task[] {
  const tasks: Task[] = []
  while (tasks.length < count) {
    const task = next()
    if (task === null) break
    tasks.push(task)
  }
  return tasks
}

/** Returns the result, or throws if the run was empty or a task failed. */
export function checked(what: string, result: RunResult): RunResult {
  const { operations, failed, firstFailure } = result
  if (failed > 0) throw new Error(`${what}: ${failed} of ${operations + failed} tasks failed, first ${firstFailure}`)
  if (operations === 0) throw new Error(`${what}: no requests were sent`)
  return result
}
