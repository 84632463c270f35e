// `npm run simulate -- --crash-points`: crashes fixed workloads at every disk operation, in worker processes, and
// prints a table and a replay command for each failure. The exit status is 0 only if every point was checked and none
// failed.

import { type CrashPoint, pointNamed } from '../simulator/crash-points/points.ts'
import {
  Judge,
  type PointFailure,
  replayOf,
  tableOf,
  WORKLOADS,
  type WorkloadResult,
} from '../simulator/crash-points/sweep.ts'
import { commandOf } from './many-seeds.ts'
import { inParallel, WorkerPool } from '../support/worker-pool.ts'

export interface CrashPointsOptions {
  readonly jobs: number
  /** The maximum number of crashes per workload. */
  readonly most: number
  /** The maximum number of disk states to try at each point. */
  readonly variantsMax: number
  /** An empty list means all workloads. */
  readonly workloads: readonly string[]
  readonly json: boolean
}

export const CRASH_WORKLOADS: readonly string[] = WORKLOADS.map(({ name }) => name)
const COMMAND = commandOf('ordinary')
const judge = new Judge()

/** Runs in a worker. */
export function judgePoint(point: CrashPoint): Promise<PointFailure | null> {
  return judge.judge(point)
}

/** Returns null if the name is malformed or its workload does not exist. */
export function crashPointNamed(name: string): CrashPoint | null {
  const point = pointNamed(name)
  return point && CRASH_WORKLOADS.includes(point.workload) ? point : null
}

export async function crashOnePoint(point: CrashPoint): Promise<number> {
  const { operations, metrics } = await judge.baseline(point.workload)
  const failure = await judge.judge(point)
  const failures = failure === null ? [] : [failure]
  process.stdout.write(`${point.moment} operation ${point.operation}: ${operations[point.operation - 1] ?? 'none'}\n`)
  const result = { workload: point.workload, metrics, operations: operations.length, variants: 1, points: 1, failures }
  process.stdout.write(tableOf([result], COMMAND))
  return failures.length > 0 ? 1 : 0
}

export async function crashEverywhere(options: CrashPointsOptions): Promise<number> {
  await using pool = new WorkerPool(import.meta.url, judgePoint, options)
  const results: WorkloadResult[] = []
  for (const workload of options.workloads.length > 0 ? options.workloads : CRASH_WORKLOADS) {
    const { operations, metrics } = await judge.baseline(workload)
    const points = await judge.points(workload, options.most, options.variantsMax)
    const failures: PointFailure[] = []
    let done = 0
    await inParallel(options.jobs, points.values(), async (point) => {
      const failure = await pool.run(point)
      if (failure) failures.push(failure)
      if (options.json) return
      // Details follow at the end. Print the replay command now, in case the run is interrupted.
      if (failure) process.stdout.write(`FAILED ${replayOf(point, COMMAND)}\n`)
      printProgress(workload, ++done, points.length)
    })
    const variants = new Set(points.map(({ variant }) => variant)).size
    const result = { workload, metrics, operations: operations.length, variants, points: points.length, failures }
    results.push(result)
    // The JSON field is named `figures`.
    if (options.json) process.stdout.write(`${JSON.stringify({ ...result, metrics: undefined, figures: metrics })}\n`)
  }
  if (!options.json) process.stdout.write(tableOf(results, COMMAND))
  return results.some(({ failures }) => failures.length > 0) ? 1 : 0
}

function printProgress(workload: string, done: number, all: number): void {
  const line = `${workload} ${done}/${all} crashes`
  if (process.stderr.isTTY) process.stderr.write(`\r${line}${done === all ? '\n' : ' '}`)
  else if (done % 1000 === 0) process.stderr.write(`${line}\n`)
}
