// Measures a server's event-loop delay under a constant rate of random reads and overwrites.

import { watchEventLoop } from '../../../src/http/event-loop-watch.ts'
import type { LatencyHistogram } from '../../../src/telemetry/latency.ts'
import type { Task } from '../parts/dialects.ts'
import { checked, type Driver, type RunResult } from '../parts/driver.ts'
import { percentileOf, windowOf } from '../parts/metrics.ts'
import type { Versions } from '../parts/versions.ts'

export interface Steady {
  readonly p999Ms: number
  /** The upper bound of the highest non-empty histogram bucket. */
  readonly maxMs: number
  readonly samples: number
  /** The delay of this process. It has little to do, so any delay here points to a busy machine. */
  readonly ownP999Ms: number
  readonly ownMaxMs: number
  readonly answers: RunResult
}

export interface Mix {
  readonly ratePerSecond: number
  readonly seconds: number
  /** Unmeasured load beforehand, for JIT compilation and to collect the garbage from loading the keys. */
  readonly warmUpSeconds: number
}

/** Runs a load of half reads and half overwrites. `delays` fetches the server's cumulative histogram. */
export async function steadyDelay(
  what: string,
  driver: Driver,
  versions: Versions,
  keys: number,
  mix: Mix,
  delays: () => Promise<LatencyHistogram>,
): Promise<Steady> {
  const { ratePerSecond } = mix
  const run = async (seconds: number): Promise<RunResult> => {
    let left = ratePerSecond * seconds
    const next = (): Task | null => (left-- > 0 ? versions.take(keys, left % 2 === 0 ? 'get' : 'put') : null)
    return checked(what, await driver.run(next, { ratePerSecond, onJudged: versions.done }))
  }
  await run(mix.warmUpSeconds)
  const before = await delays()
  const watch = watchEventLoop()
  const answers = await run(mix.seconds)
  watch.stop()
  const window = windowOf(before, await delays())
  const own = watch.metrics().eventLoopDelaySeconds
  const ms = (histogram: LatencyHistogram, percentile: number): number => percentileOf(histogram, percentile) * 1000
  return {
    ...{ p999Ms: ms(window, 99.9), maxMs: ms(window, 100), samples: window.count, answers },
    ...{ ownP999Ms: ms(own, 99.9), ownMaxMs: ms(own, 100) },
  }
}
