// The load that both stores get. Calls are due at a fixed rate, or a stall would hide the calls that it delays.

import { setTimeout as sleep } from 'node:timers/promises'
import { runLoad } from '../../harness/load/loop.ts'
import { warmUntilSteady } from '../parts/rounds.ts'

export const KEYS: readonly string[] = Array.from({ length: 1000 }, (_, at) => `key-${at}`)
export const VALUE: string = 'x'.repeat(100)
const WRITE_SHARE = 0.2
const WARM_UP_CALLERS = 4
const WARM_UP_STEP_SHARE = 1 / 20

export interface Load {
  /** Calls a second. */
  readonly rate: number
  readonly seconds: number
}

export interface Plan extends Load {
  readonly rounds: number
  readonly warmUpSeconds: number
}

export interface Store {
  get(key: string): Promise<unknown>
  set(key: string, value: string): Promise<unknown>
}

export interface Tail {
  readonly p99Ms: number
  readonly maxMs: number
  readonly failed: number
}

export type State = 'At rest' | 'Killed' | 'Frozen'

/** Takes one round's result for a row of the table. */
export type Recorder = (row: string, state: State, tail: Tail) => void

/** A call counts from the time at which it was due, also if it fails. A wrong value ends the benchmark. */
export async function measure(store: Store, { rate, seconds }: Load): Promise<Tail> {
  let failed = 0
  let wrong = 0
  const call = async (dueAt: number): Promise<number> => {
    const key = KEYS[Math.floor(Math.random() * KEYS.length)] ?? ''
    try {
      if (Math.random() < WRITE_SHARE) await store.set(key, VALUE)
      else if ((await store.get(key)) !== VALUE) wrong++
    } catch {
      failed++
    }
    return performance.now() - dueAt
  }
  const calls: Promise<number>[] = []
  const startedAt = performance.now()
  while (calls.length < rate * seconds) {
    const dueAt = startedAt + (1000 * calls.length) / rate
    while (performance.now() < dueAt) await sleep(Math.max(1, dueAt - performance.now()))
    calls.push(call(dueAt))
  }
  const times = await Promise.all(calls)
  if (wrong > 0) throw new Error(`${wrong} reads returned a wrong value`)
  return tailOf(times, failed)
}

/**
 * Calls as fast as it can, because V8 optimizes a function by the number of its calls: for a third of `seconds`, and
 * then until the time of a call has settled. Another third is at `rate` for each store, so that the work which those
 * calls leave behind is over before the measurement.
 */
export async function warmUp(stores: readonly Store[], seconds: number, rate: number): Promise<void> {
  const secondsPerCall = async (stepSeconds: number): Promise<number> => {
    let calls = 0
    await runLoad(WARM_UP_CALLERS * stores.length, { seconds: stepSeconds }, async () => {
      const store = stores[calls++ % stores.length] as Store
      const key = KEYS[calls % KEYS.length] ?? ''
      await (Math.random() < WRITE_SHARE ? store.set(key, VALUE) : store.get(key))
    })
    return stepSeconds / calls
  }
  await secondsPerCall(seconds / 3)
  await warmUntilSteady(() => secondsPerCall(WARM_UP_STEP_SHARE * seconds))
  await Promise.all(stores.map((store) => measure(store, { rate, seconds: seconds / 3 })))
}

/** Starts another attempt after each interval, without cancelling the earlier ones. The first success counts. */
export function withFurtherAttempts<T>(
  attempt: () => Promise<T>,
  { intervalMs, timeoutMs }: { readonly intervalMs: number; readonly timeoutMs: number },
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>()
  let cause: unknown
  const start = (): void => void attempt().then(resolve, (error: unknown) => (cause = error))
  start()
  const interval = setInterval(start, intervalMs)
  const timeout = setTimeout(() => reject(new Error(`no attempt succeeded in ${timeoutMs} ms`, { cause })), timeoutMs)
  return promise.finally(() => {
    clearInterval(interval)
    clearTimeout(timeout)
  })
}

function tailOf(times: number[], failed: number): Tail {
  times.sort((a, b) => a - b)
  return { p99Ms: times[Math.ceil(0.99 * times.length) - 1] ?? Number.NaN, maxMs: times.at(-1) ?? Number.NaN, failed }
}
