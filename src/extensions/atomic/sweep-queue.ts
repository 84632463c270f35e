// The keys that wait for the sweeper. Each worker takes those that have arrived, up to a limit, as one batch.

import { idOf, type KeyName } from '../../core/ring/partition.ts'

interface SweepQueueDeps {
  readonly background: (work: Promise<void>) => void
  readonly isServing: () => boolean
}

interface SweepLimits {
  readonly workersMax: number
  /** The most keys in one batch. */
  readonly keysMax: number
}

type Sweep = (names: readonly KeyName[]) => Promise<void>

/** Further keys wait for the next pass of tombstone GC. */
const WAITING_MAX = 65_536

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
      while (this.#waiting.size > 0) {
        const batch = new Map(this.#waiting.entries().take(this.#limits.keysMax))
        for (const id of batch.keys()) this.#waiting.delete(id)
        if (this.#deps.isServing()) await this.#sweep([...batch.values()])
      }
    } finally {
      this.#workers--
    }
  }
}
