// A crash point names a workload, one of its disk operations, whether the crash comes before or after that operation
// takes effect, and the state in which it leaves the disk. The point's name is enough to replay it.

import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

export type Moment = 'before' | 'after'

export interface CrashPoint {
  readonly workload: string
  /** Counted from 1. */
  readonly operation: number
  readonly moment: Moment
  readonly variant: string
}

/** A workload that has been run once without a crash. */
export interface Baseline {
  /** Every disk operation, in order. */
  readonly operations: readonly string[]
  /** Counts that show that the workload exercises what it is meant to. */
  readonly metrics: Readonly<Record<string, number>>
  /** The variants that apply at this point. */
  variantsAt(operation: number, moment: Moment): readonly string[]
  /**
   * Reruns the workload, crashes it at the point and checks recovery. Returns a description of the failure, or null.
   */
  judge(point: CrashPoint): Promise<string | null>
}

export interface Workload {
  readonly name: string
  baseline(): Promise<Baseline>
}

/**
 * The points before and after every operation, each with at most `variantsMax` variants, which are chosen
 * deterministically.
 */
export function pointsOf(workload: string, baseline: Baseline, variantsMax: number = Infinity): CrashPoint[] {
  const random = new SeededRandom(`variants of ${workload}`)
  const some = (all: readonly string[]): readonly string[] =>
    all.length <= variantsMax ? all : random.shuffle(all).slice(0, variantsMax)
  return baseline.operations.flatMap((_, index) =>
    (['before', 'after'] as const).flatMap((moment) =>
      some(baseline.variantsAt(index + 1, moment)).map((variant): CrashPoint => ({
        workload,
        operation: index + 1,
        moment,
        variant,
      })),
    ),
  )
}

export function nameOf({ workload, operation, moment, variant }: CrashPoint): string {
  return `${workload}:${operation}:${moment}:${variant}`
}

/** Returns null if the name is malformed. */
export function pointNamed(name: string): CrashPoint | null {
  const [, workload = '', operation = '', moment = '', variant = ''] =
    /^([a-z-]+):(\d{1,6}):(before|after):([a-z0-9-]+)$/.exec(name) ?? []
  if (moment !== 'before' && moment !== 'after') return null
  return { workload, operation: Number(operation), moment, variant }
}
