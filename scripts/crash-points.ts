// `npm run simulate -- --crash-points`: crashes fixed workloads at every disk operation, in worker processes, and
// prints a table and a replay command for each failure. The exit status is 0 only if every point was checked and none
// failed.

import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type CrashPoint, nameOf, pointNamed } from '../src/simulator/crash-points/points.ts'
import {
  Judge,
  type PointFailure,
  replayOf,
  tableOf,
  WORKLOADS,
  type WorkloadResult,
} from '../src/simulator/crash-points/sweep.ts'
import { SIMULATE_THESE } from './mutants/copy.ts'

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

/** The number of points that a worker checks before it reports. */
const BATCH_POINTS = 20

interface Judged {
  readonly count: number
  readonly failures: readonly PointFailure[]
}

export const CRASH_WORKLOADS: readonly string[] = WORKLOADS.map(({ name }) => name)

if (import.meta.main && process.argv[2] === '--worker') work()

function work(): void {
  const judge = new Judge()
  const take = async (names: readonly string[]): Promise<Judged> => {
    const failures: PointFailure[] = []
    for (const name of names) {
      const point = pointNamed(name)
      const failure = point && (await judge.judge(point))
      if (failure) failures.push(failure)
    }
    return { count: names.length, failures }
  }
  process.on('message', (names: readonly string[]) => {
    void take(names).then((judged) => process.send?.(judged))
  })
  process.on('disconnect', () => process.exit(0))
}

/** Returns null if the name is malformed or its workload does not exist. */
export function crashPointNamed(name: string): CrashPoint | null {
  const point = pointNamed(name)
  return point && CRASH_WORKLOADS.includes(point.workload) ? point : null
}

export async function crashOnePoint(point: CrashPoint): Promise<number> {
  const judge = new Judge()
  const { operations, metrics } = await judge.baseline(point.workload)
  const failure = await judge.judge(point)
  const failures = failure === null ? [] : [failure]
  process.stdout.write(`${point.moment} operation ${point.operation}: ${operations[point.operation - 1] ?? 'none'}\n`)
  const result = { workload: point.workload, metrics, operations: operations.length, variants: 1, points: 1, failures }
  process.stdout.write(tableOf([result], SIMULATE_THESE))
  return failures.length > 0 ? 1 : 0
}

export async function crashEverywhere(options: CrashPointsOptions): Promise<number> {
  const judge = new Judge()
  const results: WorkloadResult[] = []
  for (const workload of options.workloads.length > 0 ? options.workloads : CRASH_WORKLOADS) {
    const { operations, metrics } = await judge.baseline(workload)
    const points = await judge.points(workload, options.most, options.variantsMax)
    const failures = await judged(workload, points.map(nameOf), options)
    const variants = new Set(points.map(({ variant }) => variant)).size
    const result = { workload, metrics, operations: operations.length, variants, points: points.length, failures }
    results.push(result)
    // The JSON field is named `figures`.
    if (options.json) process.stdout.write(`${JSON.stringify({ ...result, metrics: undefined, figures: metrics })}\n`)
  }
  if (!options.json) process.stdout.write(tableOf(results, SIMULATE_THESE))
  return results.some(({ failures }) => failures.length > 0) ? 1 : 0
}

async function judged(
  workload: string,
  names: readonly string[],
  options: CrashPointsOptions,
): Promise<PointFailure[]> {
  const failures: PointFailure[] = []
  const { isTTY } = process.stderr
  let next = 0
  let done = 0
  let reportedAt = 0
  const take = (part: Judged): void => {
    done += part.count
    failures.push(...part.failures)
    if (options.json) return
    // Details follow at the end. Print the replay command now, in case the run is interrupted.
    for (const { point } of part.failures) process.stdout.write(`FAILED ${replayOf(point, SIMULATE_THESE)}\n`)
    if (isTTY) process.stderr.write(`\r${workload} ${done}/${names.length} crashes `)
    else if (done - reportedAt >= 1000)
      process.stderr.write(`${workload} ${(reportedAt = done)}/${names.length} crashes\n`)
  }
  const more = (): readonly string[] => names.slice(next, (next += BATCH_POINTS))
  await Promise.all(Array.from({ length: options.jobs }, () => worker(more, take)))
  if (isTTY && !options.json) process.stderr.write('\n')
  return failures
}

function worker(more: () => readonly string[], take: (judged: Judged) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = fork(fileURLToPath(import.meta.url), ['--worker'], { serialization: 'json' })
    const send = (): void => {
      const names = more()
      if (names.length === 0) child.disconnect()
      else child.send(names)
    }
    child.on('message', (judged: Judged) => {
      take(judged)
      send()
    })
    child.on('exit', (status) => (status === 0 ? resolve() : reject(new Error(`a worker ended with status ${status}`))))
    send()
  })
}
