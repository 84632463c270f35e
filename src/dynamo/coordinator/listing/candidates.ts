// Merges the keys that the replicas list in one round, and compares their digests.
//
// Invariant: a key has a known liveness or a line only if every replica that answered for its partition holds the same
// versions. A quorum read of those replicas would then return exactly these versions.

import type { ExportLine } from '../../../support/export-record.ts'
import type { ListedKey, ListPosition } from '../../../support/protocol/listing-messages.ts'
import type { Order } from './scan-order.ts'

export interface Candidate extends ListPosition {
  /** Whether the key has a live value. Null if the replicas disagree. */
  isLive: boolean | null
  /** The digest of the key's versions on the first replica that has listed it. */
  readonly digest: string
  /** Whether some replica holds a live value. */
  isLiveAnywhere: boolean
  /** The key's values, if the replicas agree and one has sent them. */
  line: ExportLine | null
}

interface FoundKey extends Candidate {
  /** The number of replies that listed the key with this digest and liveness. */
  votes: number
  needsRead: boolean
}

export class Candidates {
  readonly #compare: Order
  /** The keys found so far, in listing order. */
  #found: readonly FoundKey[] = []

  constructor(compare: Order) {
    this.#compare = compare
  }

  get size(): number {
    return this.#found.length
  }

  /** Adds the sorted keys of one reply. */
  merge(keys: readonly ListedKey[]): void {
    const earlier = this.#found
    const merged: FoundKey[] = []
    let next = 0
    for (const listed of keys) {
      let known = earlier[next]
      while (known !== undefined && known.key !== listed.key && this.#compare(known, listed) < 0) {
        merged.push(known)
        known = earlier[++next]
      }
      if (known?.key === listed.key) {
        addVote(known, listed)
        merged.push(known)
        next++
      } else merged.push(firstVote(listed))
    }
    this.#found = merged.concat(earlier.slice(next))
  }

  countLiveUpTo(end: ListPosition): number {
    return this.#upTo(end).filter(({ isLive }) => isLive).length
  }

  /** The round's result, in order. `end` is null at the end of the bucket. `answersFor` counts a key's replies. */
  finish(end: ListPosition | null, answersFor: (key: ListPosition) => number): readonly Candidate[] {
    const candidates = end === null ? this.#found : this.#upTo(end)
    for (const found of candidates) {
      if (found.votes < answersFor(found)) found.isLive = null
      if (found.isLive === null || found.needsRead) found.line = null
    }
    return candidates
  }

  #upTo(end: ListPosition): readonly FoundKey[] {
    return this.#found.slice(0, this.#found.findLastIndex((found) => this.#compare(found, end) <= 0) + 1)
  }
}

function firstVote({ hash, key, digest, live, line, needsRead = false }: ListedKey): FoundKey {
  const isLiveAnywhere = live === true
  return { hash, key, isLive: live, isLiveAnywhere, line: line ?? null, digest, votes: 1, needsRead }
}

function addVote(known: FoundKey, { digest, live, line, needsRead }: ListedKey): void {
  if (known.digest === digest && known.isLive === live) known.votes++
  else known.isLive = null
  if (live === true) known.isLiveAnywhere = true
  if (needsRead === true) known.needsRead = true
  known.line ??= line ?? null
}
