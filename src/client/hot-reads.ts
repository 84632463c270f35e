// Notices the keys that this client reads very often. A key's requests normally go to its first primary replica, which
// saves a hop but lets one hot key overload that node, so the reads of such a key go to all nodes in turn.

const WINDOW_MS = 1000
/** A key is hot from this many reads in one window until the end of the next. */
const HOT_READS = 20
/** A window ends early when it has counted this many keys. */
const KEYS_MAX = 4096

export class HotReads {
  #counts = new Map<string, number>()
  #previous = new Map<string, number>()
  #endsAt = 0

  /** Counts a read, and returns whether its key is hot. */
  note(bucket: string, key: string, now: number): boolean {
    if (now >= this.#endsAt || this.#counts.size >= KEYS_MAX) {
      this.#previous = now < this.#endsAt + WINDOW_MS ? this.#counts : new Map<string, number>()
      this.#counts = new Map()
      this.#endsAt = now + WINDOW_MS
    }
    const id = `${bucket.length}:${bucket}${key}`
    const count = (this.#counts.get(id) ?? 0) + 1
    this.#counts.set(id, count)
    return count >= HOT_READS || (this.#previous.get(id) ?? 0) >= HOT_READS
  }
}
