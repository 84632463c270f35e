// Tells the caller of a listing how much memory its page takes while it is being filled.
//
// A page's size is known only when the replicas have answered. If it kept room for the largest possible size until
// then, small pages would queue behind each other for a round trip each. But this node's own replica answers without
// one, and keys are spread evenly, so its reply shows how large the others will be. The caller's reservation thus lasts
// only until that reply, and from then on follows the replies.

import type { ListOptions } from '../operations.ts'

/** What a listed key takes besides its characters: its hash, its digest and the objects around them. */
const KEY_OVERHEAD_BYTES = 200
/** The most that is reserved for replies that have not arrived. Members often send only digests. */
const EXPECTED_BYTES_MAX = 3 * 2 ** 20

export function listedBytes(key: string, valueBytes = 0): number {
  return KEY_OVERHEAD_BYTES + key.length + valueBytes
}

export class PageMemory {
  readonly #resizeRoom: ListOptions['resizeRoom']
  readonly #self: string
  /** The size of the keys and values on the page. */
  #keptBytes = 0
  /** What earlier rounds have added to the page, and the replies of this round. */
  #bytes = 0
  #largestReplyBytes = 0

  constructor({ resizeRoom }: ListOptions, self: string) {
    this.#resizeRoom = resizeRoom
    this.#self = self
  }

  /** Forgets the replies of the round before, except for what the page has kept of them. */
  beginRound(): void {
    this.#bytes = this.#keptBytes
    this.#largestReplyBytes = 0
  }

  addReply(bytes: number): void {
    this.#bytes += bytes
    this.#largestReplyBytes = Math.max(this.#largestReplyBytes, bytes)
  }

  /** Notes a part of a reply that has become part of the page. */
  keep(bytes: number): void {
    this.#keptBytes += bytes
  }

  /** Reserves room for what has arrived and for the replies of `awaited`. Returns false if the page must give up. */
  reserve(awaited: readonly string[]): boolean {
    if (this.#resizeRoom === undefined || awaited.includes(this.#self)) return true
    return this.#resizeRoom(this.#bytes + Math.min(EXPECTED_BYTES_MAX, awaited.length * this.#largestReplyBytes))
  }
}
