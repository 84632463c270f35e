// Lists all workloads and their crash points, samples them and formats the results. A point's result depends only on
// its name, so points can be checked in any order and in any process.

import { SIMULATE } from '../../../src/simulator/reports/describe.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { CLUSTER_SCENARIOS } from './cluster-scenarios.ts'
import { ClusterWorkload } from './cluster-workload.ts'
import { type CrashPoint, nameOf, pointsOf, type Baseline, type Workload } from './points.ts'
import { STORAGE_SCRIPTS } from './storage-scripts.ts'
import { StorageWorkload } from './storage-workload.ts'

export const WORKLOADS: readonly Workload[] = [
  ...STORAGE_SCRIPTS.map((script) => new StorageWorkload(script)),
  ...CLUSTER_SCENARIOS.map((scenario) => new ClusterWorkload(scenario)),
]

export interface PointFailure {
  readonly point: CrashPoint
  readonly operation: string
  readonly what: string
}

export interface WorkloadResult {
  readonly workload: string
  readonly metrics: Readonly<Record<string, number>>
  readonly operations: number
  readonly variants: number
  readonly points: number
  readonly failures: readonly PointFailure[]
}

const SHOWN_MAX = 5
const WORDS_MAX = 300

/** Checks points of any workload, and caches each workload's baseline run. */
export class Judge {
  readonly #baselines = new Map<string, Promise<Baseline>>()

  baseline(name: string): Promise<Baseline> {
    let baseline = this.#baselines.get(name)
    if (!baseline) {
      const workload = WORKLOADS.find((candidate) => candidate.name === name)
      if (!workload)
        throw new RangeError(`no workload ${name}; there are: ${WORKLOADS.map((known) => known.name).join(', ')}`)
      this.#baselines.set(name, (baseline = workload.baseline()))
    }
    return baseline
  }

  /** All points of a workload, or a deterministic uniform sample of `most` points. */
  async points(name: string, most: number = Infinity, variantsMax: number = Infinity): Promise<readonly CrashPoint[]> {
    const all = pointsOf(name, await this.baseline(name), variantsMax)
    return all.length <= most ? all : new SeededRandom(`sample of ${name}`).shuffle(all).slice(0, most)
  }

  async judge(point: CrashPoint): Promise<PointFailure | null> {
    const baseline = await this.baseline(point.workload)
    const what = await baseline.judge(point)
    return what === null
      ? null
      : { point, operation: baseline.operations[point.operation - 1] ?? 'none', what: what.slice(0, WORDS_MAX) }
  }
}

export function replayOf(point: CrashPoint, command: string = SIMULATE): string {
  return `${command} --crash-points --point ${nameOf(point)}`
}

export function tableOf(results: readonly WorkloadResult[], command: string = SIMULATE): string {
  const head = ['workload', 'I/O points', 'variants', 'crashes', 'failures']
  const row = (name: string, of: readonly WorkloadResult[]): string[] => {
    const sum = (metric: (result: WorkloadResult) => number): number => of.reduce((all, one) => all + metric(one), 0)
    const variants = Math.max(0, ...of.map((result) => result.variants))
    return [
      name,
      ...[sum((r) => r.operations), variants, sum((r) => r.points), sum((r) => r.failures.length)].map(String),
    ]
  }
  const rows = [head, ...results.map((result) => row(result.workload, [result]))]
  if (results.length > 1) rows.push(row('all', results))
  const widths = head.map((_, column) => Math.max(...rows.map((cells) => (cells[column] ?? '').length)))
  const lines = rows.map((cells) =>
    cells.map((cell, i) => (i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0))).join('  '),
  )
  for (const { workload, metrics } of results) {
    const metricTexts = Object.entries(metrics).map(([metric, count]) => `${count} ${metric}`)
    lines.push(`${workload}: ${metricTexts.join(', ')}`)
  }
  for (const { failures } of results) {
    for (const { point, operation, what } of failures.slice(0, SHOWN_MAX))
      lines.push(
        `FAILED ${point.moment} ${operation}, ${point.variant}: ${what}`,
        `  replay: ${replayOf(point, command)}`,
      )
    if (failures.length > SHOWN_MAX)
      lines.push(`  and ${failures.length - SHOWN_MAX} more of ${failures[0]?.point.workload}`)
  }
  return `${lines.join('\n')}\n`
}
