// The keys that wait for the sweeper. Each worker takes those that have arrived, up to a limit, as one batch.
//
// Every replica handles a batch in one turn of its event loop, and clients wait behind it. A queue with a throttle
// therefore takes small batches and pauses between them. Large batches cost less, so it uses them when it falls behind.

import { idOf, type KeyName } from '../../core/ring/partition.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'

/** Paces a worker until the queue is empty (`repair/cleanup-throttle.ts`). */
export interface SweepThrottle {
  readonly isUrgent: boolean
  afterRequests(ms: number): Promise<void>
}

interface SweepQueueDeps {
  readonly clock: Clock
  readonly background: (work: Promise<void>) => void
  readonly isServing: () => boolean
}

interface SweepLimits {
  readonly workersMax: number
  /** The most keys in one batch. */
  readonly keysMax: number
  readonly newThrottle?: () => SweepThrottle
}

type Sweep = (names: readonly KeyName[]) => Promise<void>

/** The most keys in the queue. Further keys wait for the next pass of tombstone GC. */
const WAITING_MAX = 65_536
const SMALL_BATCH_KEYS = 32
/** Tombstone GC offers a few keys at a time, so a small batch waits this long to fill up. */
const GATHER_MS = 25
/** The approximate time that removing one key costs all its replicas together. */
const KEY_MS = 0.3

export class SweepQueue {
  readonly #deps: SweepQueueDeps
  readonly #limits: SweepLimits
  readonly #sweep: Sweep
  readonly #waiting = new Map<string, KeyName>()
  #workers = 0

  constructor(deps: SweepQueueDeps, limits: SweepLimits, sweep: Sweep) {
    this.#deps = deps
    this.#limits = limits
    this.#sweep = sweep
  }

  add(name: KeyName): void {
    if (this.#waiting.size >= WAITING_MAX) return
    this.#waiting.set(idOf(name), name)
    if (this.#workers < this.#limits.workersMax) this.#deps.background(this.#work())
  }

  async #work(): Promise<void> {
    this.#workers++
    try {
      // Yield first, because the caller is in the middle of a memtable scan.
      await Promise.resolve()
      const throttle = this.#limits.newThrottle?.()
      while (this.#waiting.size > 0) {
        const mayThrottle = throttle !== undefined && !throttle.isUrgent && this.#waiting.size <= WAITING_MAX / 2
        if (mayThrottle) await this.#sweepSmallBatch(throttle)
        else await this.#sweepBatch(this.#limits.keysMax)
      }
    } finally {
      this.#workers--
    }
  }

  async #sweepSmallBatch(throttle: SweepThrottle): Promise<void> {
    if (this.#waiting.size < SMALL_BATCH_KEYS) await sleep(this.#deps.clock, GATHER_MS)
    const keys = await this.#sweepBatch(SMALL_BATCH_KEYS)
    await throttle.afterRequests(keys * KEY_MS)
  }

  /** Resolves with the number of keys swept. A node that is not serving drops them instead. */
  async #sweepBatch(keysMax: number): Promise<number> {
    const batch = new Map(this.#waiting.entries().take(keysMax))
    for (const id of batch.keys()) this.#waiting.delete(id)
    if (!this.#deps.isServing()) return 0
    await this.#sweep([...batch.values()])
    return batch.size
  }
}
