// Chooses which key of a bucket to evict: S3-FIFO (Yang, Zhang, Qiu, Yue, Vinayak, "FIFO queues are all you need for
// cache eviction", SOSP 2023). A new key waits in a small queue, and moves to the main queue only if it is used there,
// so a scan cannot flush the keys that are in demand. The main queue gives a key one more pass for each of its recent
// uses. A ghost table remembers evicted keys, which go straight to the main queue when they return. As in ARC (Megiddo
// and Modha, FAST 2003), those returns also shift space towards the queue that evicted them.
//
// A hit only raises a counter in the key's tag, a byte that the memtable keeps with the record. Keys are named by the
// upper half of their hash, so the few keys that share it are treated as one.
//
// A key can also leave by expiry or with its partition, and its queue entry then stays behind. An entry therefore
// carries a ticket, and counts only while the key's tag has the same one.
//
// Invariant: every key has a queue entry with the ticket of its tag.

import { Ghosts } from './ghosts.ts'
import { HashQueue } from './hash-queue.ts'

export interface Tags {
  /** Returns the tag of the key with this hash, or −1 if there is no such key. */
  get(hash: number): number
  set(hash: number, tag: number): void
}

/** A tag is the ticket, followed by this many bits that count uses. */
const USE_BITS = 2
const USES_MAX = (1 << USE_BITS) - 1
const TICKETS = 1 << (8 - USE_BITS)

/** The small queue's share of the keys. */
const SMALL_SHARE = { first: 0.1, min: 0.05, max: 0.9 }
/** If a key returns within about this share of a queue's evictions, that queue is too short. */
const NEAR_MISS_SHARE = 0.1
/**
 * The most keys that one `nextVictim` call may requeue because they were used. It bounds the work when nearly all keys
 * are in use.
 */
const REQUEUED_MAX = 256
/** The most entries that one `nextVictim` call may visit, including those of removed keys. */
const VISITED_MAX = 4096
/** Stale entries are removed while the queues are this much longer than the number of keys. */
const SLACK = { share: 1.25, entries: 64 }
const CHECKED_PER_STEP = 8

export class S3Fifo {
  readonly #tags: Tags
  readonly #small = new HashQueue()
  readonly #main = new HashQueue()
  readonly #ghosts = new Ghosts()
  readonly #justLeftSmall = new Ghosts()
  readonly #justLeftMain = new Ghosts()
  #smallShare = SMALL_SHARE.first
  #ticket = 0
  /** How many entries of each queue the current pass of `dropStale` still has to visit. */
  readonly #toCheck = { small: 0, main: 0 }

  constructor(tags: Tags) {
    this.#tags = tags
  }

  /** The number of queue entries. */
  get length(): number {
    return this.#small.length + this.#main.length
  }

  /** Admits a key that has just been stored. */
  add(hash: number): void {
    const shift = Number(this.#justLeftSmall.take(hash)) - Number(this.#justLeftMain.take(hash))
    const share = this.#smallShare + shift / (this.length + 1)
    this.#smallShare = Math.max(SMALL_SHARE.min, Math.min(SMALL_SHARE.max, share))
    this.#ticket = (this.#ticket + 1) % TICKETS
    this.#tags.set(hash, this.#ticket << USE_BITS)
    const queue = this.#ghosts.take(hash) ? this.#main : this.#small
    queue.push(hash, this.#ticket)
  }

  /** Counts a use of the key. Returns the new count, or 0 if it is at its maximum already. */
  use(hash: number): number {
    const tag = this.#tags.get(hash)
    if (tag < 0 || (tag & USES_MAX) === USES_MAX) return 0
    this.#tags.set(hash, tag + 1)
    return (tag & USES_MAX) + 1
  }

  /** Raises the key's count to that of another replica. */
  raise(hash: number, uses: number): void {
    const tag = this.#tags.get(hash)
    if (tag >= 0 && (tag & USES_MAX) < uses) this.#tags.set(hash, (tag & ~USES_MAX) | Math.min(USES_MAX, uses))
  }

  /** Returns the hash of a key that the caller must evict, or −1 if this call found none. */
  nextVictim(): number {
    for (let visited = 0, requeued = 0; visited < VISITED_MAX && this.length > 0; visited++) {
      const { length } = this
      const isSmall = this.#main.length === 0 || this.#small.length > Math.max(1, this.#smallShare * length)
      const queue = isSmall ? this.#small : this.#main
      const { hash, ticket } = queue
      queue.shift()
      const tag = this.#tags.get(hash)
      if (tag >> USE_BITS !== ticket) continue
      if ((tag & USES_MAX) === 0 || requeued++ === REQUEUED_MAX) {
        if (isSmall) this.#ghosts.add(hash, length)
        const justLeft = isSmall ? this.#justLeftSmall : this.#justLeftMain
        justLeft.add(hash, NEAR_MISS_SHARE * length)
        return hash
      }
      this.#tags.set(hash, isSmall ? tag & ~USES_MAX : tag - 1)
      this.#main.push(hash, ticket)
    }
    return -1
  }

  /**
   * Drops a few queue entries whose key was removed, given the number of `keys` that exist. A whole pass rotates each
   * queue once, which restores its order. Returns false if there is nothing to do.
   */
  dropStale(keys: number): boolean {
    const toCheck = this.#toCheck
    if (toCheck.small + toCheck.main === 0) {
      if (this.length <= SLACK.share * keys + SLACK.entries) return false
      toCheck.small = this.#small.length
      toCheck.main = this.#main.length
    }
    toCheck.small = this.#rotate(this.#small, toCheck.small)
    toCheck.main = this.#rotate(this.#main, toCheck.main)
    return true
  }

  /**
   * Moves a few entries to the back of the queue, and drops the stale ones. Returns how many of `left` remain to be
   * visited.
   */
  #rotate(queue: HashQueue, left: number): number {
    const count = Math.min(left, queue.length, CHECKED_PER_STEP)
    for (let i = 0; i < count; i++) {
      const { hash, ticket } = queue
      queue.shift()
      if (this.#tags.get(hash) >> USE_BITS === ticket) queue.push(hash, ticket)
    }
    return Math.min(left - count, queue.length)
  }
}
