// Runs the operations of batches, and the reads of listings with values: those on one key in order, the others
// concurrently.
//
// A running read may hold a large value, so concurrency is what bounds memory. Every batch may always run one
// operation, as its connection could with a single request. Each further operation needs a slot in a pool that all
// batches share. No batch waits for a slot, so slow operations in one batch can reduce the concurrency of another, but
// never stop it. A batch also has a window, which limits how many of its operations run at once. The window grows with
// small results and halves with large ones. A batch knows nothing about its values until the first have arrived, so
// after a large result the next batches start with a small window.

const WINDOW_INITIAL = 64
const WINDOW_MIN = 4
const WINDOW_MAX = 128
const LARGE_BYTES = 64 * 1024

/** The pool has one slot per value of the largest size that fits in this many bytes, up to `SLOTS_MAX`. */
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
    let bytesBefore = bytesRead()
    let hasLarge = false
    const runChain = async (chain: readonly Item[]): Promise<void> => {
      try {
        for (const item of chain) await run(item)
      } catch (error) {
        next = chains.length
        reject(error)
      }
      const bytes = bytesRead() - bytesBefore
      bytesBefore += bytes
      if (bytes <= LARGE_BYTES) window = Math.min(WINDOW_MAX, window + 1)
      else {
        window = Math.max(WINDOW_MIN, window >> 1)
        this.#windowInitial = WINDOW_MIN
        hasLarge = true
      }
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
      if (running > 0) return
      if (!hasLarge) this.#windowInitial = Math.min(WINDOW_INITIAL, 4 * this.#windowInitial)
      resolve()
    }
    fill()
    return promise
  }
}
