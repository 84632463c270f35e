// The periods in which background work runs, on a clock that the nodes and the benchmark share.

export const WORKS = ['tombstone GC', 'anti-entropy', 'checkpoints', 'WAL rotation'] as const
export type Work = (typeof WORKS)[number]

export interface Interval {
  readonly from: number
  readonly to: number
}

export interface Period extends Interval {
  readonly work: Work
}

/** The machine's monotonic clock. Unlike `performance.now()`, it has the same origin in every process. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

export function overlaps(interval: Interval, others: readonly Interval[]): boolean {
  return others.some(({ from, to }) => from < interval.to && interval.from < to)
}
