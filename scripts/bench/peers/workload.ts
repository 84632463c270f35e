// The keys and the closed loop that every store is measured with. Each caller has keys of its own and visits them in
// turn, so no two operations contend and every read has exactly one correct result.

import { within } from '../../torture/waiting.ts'
import { keyOf, valueOf } from '../parts/key-space.ts'
import { cpuSeconds } from '../quorum/processes.ts'

export const OPERATIONS = ['get', 'put'] as const
export type Operation = (typeof OPERATIONS)[number]

export interface Item {
  readonly key: string
  readonly value: Buffer
}

export type Items = readonly [Item, ...Item[]]

/** One round trip. It rejects unless every reply is right, so that no error or miss counts as an operation. */
export type Call = () => Promise<void>

/** One client with one call in flight. It prepares its calls ahead of the run, which keeps the load generator cheap. */
export type Caller = (operation: Operation, items: Items) => Call

export interface Store {
  /** All server processes. */
  readonly pids: readonly number[]
  /** The number of operations in one call, which must divide `KEYS_PER_CALLER`. */
  readonly depth: number
  readonly callers: readonly Caller[]
}

export interface Rate {
  readonly perSecond: number
  readonly perCpuSecond: number
}

export const KEYS_PER_CALLER = 160
/** A run fails if its last calls take longer than this. */
const LATE_MS_MAX = 120_000
/** The time allowed for each call, on average, in a run of a fixed number of calls. */
const CALL_SECONDS_MAX = 1

export class Workload {
  readonly #store: Store
  readonly #cycles: readonly Record<Operation, Call>[]

  private constructor(store: Store) {
    this.#store = store
    this.#cycles = store.callers.map((caller, at) => cycleOf(caller, at * KEYS_PER_CALLER, store.depth))
  }

  /** Writes every key once. */
  static async load(store: Store): Promise<Workload> {
    const workload = new Workload(store)
    await workload.repeat('put', KEYS_PER_CALLER * store.callers.length)
    return workload
  }

  run(operation: Operation, seconds: number): Promise<Rate> {
    const calls = this.#cycles.map((cycle) => cycle[operation])
    return measure(this.#store, calls, seconds)
  }

  /** Runs at least this many operations. */
  repeat(operation: Operation, operations: number): Promise<void> {
    const calls = Math.ceil(operations / this.#cycles.length / this.#store.depth)
    return inTime(
      calls * CALL_SECONDS_MAX,
      this.#cycles.map(async (cycle) => {
        for (let done = 0; done < calls; done++) await cycle[operation]()
      }),
    )
  }
}

/** Repeats each call for `seconds`, all of them concurrently. */
export async function measure(
  { pids, depth }: Pick<Store, 'pids' | 'depth'>,
  calls: readonly Call[],
  seconds: number,
): Promise<Rate> {
  const [cpuBefore, startedAt] = [cpuSeconds(pids), performance.now()]
  const endAt = startedAt + seconds * 1000
  let operations = 0
  await inTime(
    seconds,
    calls.map(async (call) => {
      for (; performance.now() < endAt; operations += depth) await call()
    }),
  )
  return {
    perSecond: (operations * 1000) / (performance.now() - startedAt),
    perCpuSecond: operations / (cpuSeconds(pids) - cpuBefore),
  }
}

async function inTime(seconds: number, loops: readonly Promise<void>[]): Promise<void> {
  if ((await within(seconds * 1000 + LATE_MS_MAX, Promise.all(loops))) === null)
    throw new Error(`calls were still unanswered ${LATE_MS_MAX / 1000} s after the run should have ended`)
}

/** A key alternates between two values, so every write changes it, and a read notices if the last write was lost. */
function cycleOf(caller: Caller, firstKey: number, depth: number): Record<Operation, Call> {
  const groups = Array.from({ length: KEYS_PER_CALLER / depth }, (_, group) => {
    const callsFor = (version: number): Record<Operation, Call> => {
      const itemAt = (at: number): Item => {
        const index = firstKey + group * depth + at
        return { key: keyOf(index), value: valueOf(index, version) }
      }
      const items: Items = [itemAt(0), ...Array.from({ length: depth - 1 }, (_, at) => itemAt(at + 1))]
      return { get: caller('get', items), put: caller('put', items) }
    }
    return { stored: callsFor(0), other: callsFor(1) }
  })
  let calls = 0
  const next = (): (typeof groups)[number] => groups[calls++ % groups.length] as (typeof groups)[number]
  return {
    get: () => next().stored.get(),
    put() {
      const group = next()
      ;[group.stored, group.other] = [group.other, group.stored]
      return group.stored.put()
    },
  }
}
