// The load that both stores get. Calls are due at a fixed rate, or a stall would hide the calls that it delays.

import { setTimeout as sleep } from 'node:timers/promises'
import { runLoad } from '../../harness/load/loop.ts'

export const KEYS: readonly string[] = Array.from({ length: 1000 }, (_, at) => `key-${at}`)
export const VALUE: string = 'x'.repeat(100)
const WRITE_SHARE = 0.2
const WARM_UP_CALLERS = 12

export interface Load {
  /** Calls a second. */
  readonly rate: number
  readonly seconds: number
}

export interface Store {
  get(key: string): Promise<unknown>
  set(key: string, value: string): Promise<unknown>
}

export interface Timings {
  /** The milliseconds of each call. */
  readonly times: readonly number[]
  readonly failed: number
}

/** A call counts from the time at which it was due, also if it fails. A wrong value ends the benchmark. */
export async function measure(store: Store, { rate, seconds }: Load): Promise<Timings> {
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
  return { times, failed }
}

/** Calls the stores in turn as fast as it can, because V8 optimizes a function by the number of its calls. */
export function warmUp(stores: readonly Store[], seconds: number): Promise<void> {
  return runLoad(WARM_UP_CALLERS, { seconds }, async ({ index }) => {
    const store = stores[index % stores.length] as Store
    const key = KEYS[index % KEYS.length] ?? ''
    await (Math.random() < WRITE_SHARE ? store.set(key, VALUE) : store.get(key))
  })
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
