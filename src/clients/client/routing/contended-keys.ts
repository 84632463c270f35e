// The keys on which a conditional write of this client has lately met another write. Their conditional writes go to the
// key's first primary replica, where the rivals wait for each other. From different nodes they would compete for its turn.

import { keyId, type Operation } from '../operations.ts'

const CONTENDED_MS = 2000
const KEYS_MAX = 10_000

export class ContendedKeys {
  /** By key, the monotonic time until which it counts as contended. */
  readonly #until = new Map<string, number>()
  #latestUntil = -Infinity

  note({ bucket, key }: Operation, now: number): void {
    if (now >= this.#latestUntil || this.#until.size >= KEYS_MAX) this.#until.clear()
    this.#latestUntil = now + CONTENDED_MS
    this.#until.set(keyId(bucket, key), this.#latestUntil)
  }

  has({ bucket, key }: Operation, now: number): boolean {
    return now < this.#latestUntil && now < (this.#until.get(keyId(bucket, key)) ?? 0)
  }
}
