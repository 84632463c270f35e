// Notices the keys that take a large share of this client's calls of one kind. A key's requests normally go to its
// primary replicas, which saves a hop but lets one hot key overload them, so the reads of such a key go to all nodes in
// turn. The increments of a hot counter all go to its first primary replica, where those of many clients share a write.
//
// The measure is a share and not a rate, because many slow clients overload a node as one fast client does.

import { keyId } from '../operations.ts'

const WINDOW_CALLS = 512
/** A key is hot from this many calls in one window until the end of the next. */
const HOT_CALLS = 32

export class FrequentKeys {
  #counts = new Map<string, number>()
  #previous = new Map<string, number>()
  #calls = 0

  /** Counts a call, and returns whether its key is hot. */
  note(bucket: string, key: string): boolean {
    if (this.#calls++ % WINDOW_CALLS === 0) {
      this.#previous = this.#counts
      this.#counts = new Map()
    }
    const id = keyId(bucket, key)
    const count = (this.#counts.get(id) ?? 0) + 1
    this.#counts.set(id, count)
    return count >= HOT_CALLS || (this.#previous.get(id) ?? 0) >= HOT_CALLS
  }
}
