// A FIFO queue that tells a burst from overload, as CoDel does (Nichols and Jacobson, "Controlling Queue Delay"): a
// queue that drains is harmless however long it was, and only a delay that persists for a whole interval is overload.
//
// CoDel then drops a few packets and relies on TCP to slow down. Callers need not slow down, so an overloaded queue
// refuses every arrival that would make it longer than a modest load can, until it has refused none for an interval.

const QUEUE_DELAY_TARGET_MS = 100
export const QUEUE_INTERVAL_MS = 1000
/** A queue that shrinks to this share of its length within an interval is draining, as it does after a pause. */
const DRAINING_SHARE = 0.97

/** `runningMs` is monotonic time without the pauses of the process. */
export interface Times {
  readonly monotonicMs: number
  readonly runningMs: number
}

export class WaitQueue<Item extends { readonly queuedAtMs: number }> {
  #items: (Item | undefined)[] = []
  #head = 0
  /** The running time since which the oldest item's delay has stayed above the target, and the length at that time. */
  #lateSinceMs: number | null = null
  #lengthWhenLate = 0
  /** In monotonic time, so that it also passes while the node is idle. */
  #overloadedUntilMs = -Infinity

  get length(): number {
    return this.#items.length - this.#head
  }

  get oldest(): Item | undefined {
    return this.#items[this.#head]
  }

  push(item: Item): void {
    this.#items.push(item)
  }

  shift(): Item | undefined {
    const item = this.oldest
    if (item === undefined) return undefined
    this.#items[this.#head++] = undefined
    if (2 * this.#head >= this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    if (this.length === 0) this.#lateSinceMs = null
    return item
  }

  /** Removes the items for which `take` returns true. */
  remove(take: (item: Item) => boolean): void {
    this.#items = this.#items.filter((item) => item !== undefined && !take(item))
    this.#head = 0
    if (this.length === 0) this.#lateSinceMs = null
  }

  isOverloaded({ monotonicMs }: Times): boolean {
    return monotonicMs < this.#overloadedUntilMs
  }

  /** Call for every arrival that would have to wait. Under a modest load, delay alone refuses nothing. */
  refuses(now: Times, isModest: boolean): boolean {
    const { oldest } = this
    if (isModest || oldest === undefined) {
      this.#lateSinceMs = null
      return false
    }
    if (!this.isOverloaded(now) && !this.#isStanding(now.runningMs, oldest)) return false
    this.#overloadedUntilMs = now.monotonicMs + QUEUE_INTERVAL_MS
    return true
  }

  #isStanding(nowMs: number, oldest: Item): boolean {
    if (nowMs - oldest.queuedAtMs <= QUEUE_DELAY_TARGET_MS) this.#lateSinceMs = null
    else if (this.#lateSinceMs === null || this.length < DRAINING_SHARE * this.#lengthWhenLate) {
      this.#lateSinceMs = nowMs
      this.#lengthWhenLate = this.length
    }
    return this.#lateSinceMs !== null && nowMs - this.#lateSinceMs >= QUEUE_INTERVAL_MS
  }
}
