// Decides how much garbage the process may hold between two major collections while it stores large values.
//
// Requests, send queues and the WAL share the buffer of a large value, and the largest values also stay in it
// (`memtable/value-tails.ts`), so only the garbage collector knows when it is free. V8 counts every buffer towards the
// growth of the old generation, and sizes that growth by the JavaScript heap, which here is small. It would therefore
// mark the whole heap after every 8 MiB of values. The allowance trades memory for fewer collections.
//
// Invariant: the allowance is only memory that the budget can spare, and a node without large writes has none.

/** The rate of large writes from which the allowance applies. A lower rate causes too few collections to matter. */
const BUSY_BYTES_PER_SECOND = 1 << 20
/** How long the allowance outlasts the writes. */
const LINGER_MS = 10_000
/** Garbage may fill the process up to this share of the budget, which is well below where eviction and refusals begin. */
const RESIDENT_SHARE_MAX = 0.75
/** A fuller process may still use half of the margin that data leaves free (`memory-budget.ts`). */
const MARGIN_SHARE = 0.025

export class GarbageAllowance {
  readonly #bytesMax: number
  #last: { readonly at: number; readonly storedBytes: number } | null = null
  #busyAt = -Infinity

  /** `bytesMax` is the memory budget. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Returns the allowance in bytes. `storedBytes` is the size of all large values that have ever been stored. */
  next(now: number, storedBytes: number, residentBytes: number): number {
    const last = this.#last
    this.#last = { at: now, storedBytes }
    if (last !== null) {
      const busyBytes = (BUSY_BYTES_PER_SECOND * (now - last.at)) / 1000
      if (storedBytes - last.storedBytes >= busyBytes) this.#busyAt = now
    }
    if (now - this.#busyAt > LINGER_MS) return 0
    const unusedBytes = this.#bytesMax - residentBytes
    const marginBytes = Math.min(this.#bytesMax * MARGIN_SHARE, unusedBytes)
    return Math.max(0, marginBytes, this.#bytesMax * RESIDENT_SHARE_MAX - residentBytes)
  }
}
