// The two loads. In the one that both stores get, calls are due at a fixed rate, or a stall would hide the calls that it
// delays. In a pool of writers, each waits for its last write, so a few stalled writes stop them all.

import { setTimeout as sleep } from 'node:timers/promises'
import { runLoad } from '../../harness/load/loop.ts'

export const KEYS: readonly string[] = Array.from({ length: 1000 }, (_, at) => `key-${at}`)
export const VALUE: string = 'x'.repeat(100)
const WRITE_SHARE = 0.2
export const WRITERS = 16

export interface Load {
  /** Calls a second. */
  readonly rate: number
  readonly seconds: number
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

export type State = 'At rest' | 'Killed' | 'Frozen' | 'Stalling'

/** Takes one round's result for a row of the tables. */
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

export async function measurePool(write: (key: string) => Promise<unknown>, seconds: number): Promise<Tail> {
  const times: number[] = []
  let failed = 0
  await runLoad(WRITERS, { seconds }, async ({ index, dueAt }) => {
    await write(KEYS[index % KEYS.length] ?? '').catch(() => failed++)
    times.push(performance.now() - dueAt)
  })
  return tailOf(times, failed)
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
