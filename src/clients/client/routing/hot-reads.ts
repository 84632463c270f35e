// Notices the keys that take a large share of this client's reads. A key's requests normally go to its primary
// replicas, which saves a hop but lets one hot key overload them, so the reads of such a key go to all nodes in turn.
//
// The measure is a share and not a rate, because many slow clients overload a node as one fast client does.

import { keyId } from '../operations.ts'

const WINDOW_READS = 512
/** A key is hot from this many reads in one window until the end of the next. */
const HOT_READS = 32

export class HotReads {
  #counts = new Map<string, number>()
  #previous = new Map<string, number>()
  #reads = 0

  /** Counts a read, and returns whether its key is hot. */
  note(bucket: string, key: string): boolean {
    if (this.#reads++ % WINDOW_READS === 0) {
      this.#previous = this.#counts
      this.#counts = new Map()
    }
    const id = keyId(bucket, key)
    const count = (this.#counts.get(id) ?? 0) + 1
    this.#counts.set(id, count)
    return count >= HOT_READS || (this.#previous.get(id) ?? 0) >= HOT_READS
  }
}
