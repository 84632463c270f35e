// Runs the operations of batches, and the reads of listings with values: those on one key in order, the others
// concurrently.
//
// A running read may hold a large value, so concurrency is what bounds memory. Every batch may always run one
// operation, as its connection could with a single request. Each further one needs a slot of a pool that all batches
// share. No batch waits for a slot, so slow operations in one batch can reduce the concurrency of another, but never
// stop it. Within a batch, a window grows with small results and halves with large ones. So does the window that new
// batches start with, because a batch knows nothing about its values until the first have arrived.

const WINDOW_INITIAL = 64
const WINDOW_MIN = 4
const WINDOW_MAX = 128
const LARGE_BYTES = 64 * 1024

/** The pool has as many slots as this holds values of the largest size, up to `SLOTS_MAX`. */
const RUNNING_BYTES = 256 * 1024 * 1024
const SLOTS_MAX = 256

export interface Job<Item> {
  /** The items of each key, in order. */
  readonly chains: readonly (readonly Item[])[]
  readonly run: (item: Item) => Promise<void>
  /** The bytes of all values that the batch has read so far. */
  readonly bytesRead: () => number
  readonly windowInitial?: number
}

export class BatchScheduler {
  #slots: number
  #windowInitial = WINDOW_INITIAL

  constructor(valueBytesMax: number) {
    this.#slots = Math.min(SLOTS_MAX, Math.floor(RUNNING_BYTES / valueBytesMax))
  }

  /** Resolves when every item has run. */
  run<Item>({ chains, run, bytesRead, windowInitial = this.#windowInitial }: Job<Item>): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    let next = 0
    let running = 0
    let window = windowInitial
    let bytesBefore = 0
    const runChain = async (chain: readonly Item[]): Promise<void> => {
      try {
        for (const item of chain) await run(item)
      } catch (error) {
        next = chains.length
        reject(error)
      }
      const bytes = bytesRead() - bytesBefore
      bytesBefore += bytes
      window = adjusted(window, bytes, WINDOW_MAX)
      this.#windowInitial = adjusted(this.#windowInitial, bytes, WINDOW_INITIAL)
      if (--running > 0) this.#slots++
      fill()
    }
    const fill = (): void => {
      while (running === 0 || (running < window && this.#slots > 0)) {
        const chain = chains[next]
        if (chain === undefined) break
        next++
        if (running++ > 0) this.#slots--
        void runChain(chain)
      }
      if (running === 0) resolve()
    }
    fill()
    return promise
  }
}

function adjusted(window: number, bytesRead: number, max: number): number {
  return bytesRead > LARGE_BYTES ? Math.max(WINDOW_MIN, window >> 1) : Math.min(max, window + 1)
}
