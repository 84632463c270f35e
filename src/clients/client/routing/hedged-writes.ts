// Makes it safe to hedge a write, that is, to send it to a second node while a silent one still has its
// first attempt.
//
// An ordinary retry starts after the first attempt's deadline, which keeps that attempt from applying. A hedged write
// starts earlier, so that attempt must be made harmless in another way. In `siblings` and `lww`, a fence does that
// (`fences.ts`). An atomic key decides all attempts in one order, and remembers the result under the idempotency key. Two
// rules cover the cases in which it has no result:
//
// - A busy key forgets results, and so does a bucket that is cleared or deleted. So the first attempt claims the greatest
//   age at which a node would still accept it, and names the bucket's generation. It is refused if the key does not
//   remember that far back, or in another generation. If no retry has been sent, the write starts again, and is not hedged.
// - A write that ends in doubt has left no result, so it keeps its place in the key's queue until the first attempt ends.

import { DATE_PRECISION_MS } from '../requests/node-clock.ts'
import { clock } from '../time.ts'

interface KeyName {
  readonly bucket: string
  readonly key: string
}

/** The smallest N for which writes are hedged. With fewer replicas, every quorum includes the silent one. */
export const REPLICAS_MIN = 3
const BUSY_MS = 60_000
const BUSY_KEYS_MAX = 1000

export class HedgedWrites {
  /** The keys that have refused a claimed age, each with the time until which its writes are not hedged. */
  readonly #busyUntil = new Map<string, number>()

  /** The age that a first attempt with this timeout must claim. Undefined if the write is not to be hedged. */
  ageMsFor(route: KeyName, timeoutMs: number): number | undefined {
    const isBusy = this.#busyUntil.size > 0 && clock.now() < (this.#busyUntil.get(idOf(route)) ?? 0)
    if (isBusy) return undefined
    // A request may take longer than an attempt's timeout, in a batch or on a slow link, but at most twice as long.
    return 2 * timeoutMs + DATE_PRECISION_MS
  }

  noteBusy(route: KeyName): void {
    if (this.#busyUntil.size >= BUSY_KEYS_MAX) this.#busyUntil.clear()
    this.#busyUntil.set(idOf(route), clock.now() + BUSY_MS)
  }
}

function idOf({ bucket, key }: KeyName): string {
  return `${bucket}/${key}`
}
