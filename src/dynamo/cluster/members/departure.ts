// Decides when a leaving node may exit. Its acknowledgement may be the last one that the others need, so it stays until
// every reachable member knows that it has left. Unreachable members learn it from them.
// Invariant: while two or more members remain, the node never relies on only one of them, which could lose the
// information.

import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { PeerPresence } from './admission.ts'

/** How many members must know that this node has left, if that many remain. */
const INFORMED_MIN = 2

export class Departure {
  readonly #self: string
  readonly #linkedStorageOf: PeerPresence['linkedStorageOf']
  readonly #informed = new Set<string>()

  constructor(self: string, linkedStorageOf: PeerPresence['linkedStorageOf']) {
    this.#self = self
    this.#linkedStorageOf = linkedStorageOf
  }

  /**
   * Whether this leaving node may have sent its last acknowledgement. Once this is true, the others may commit the
   * departure at any moment and then refuse this node's links.
   */
  hasSentFinalAck({ transitions }: MemberTable): boolean {
    const self = this.#self
    // A vote to reopen hides the acknowledgement that it replaces.
    const mayHaveAcknowledged = transitions.isReopening || !transitions.waitingFor.includes(self)
    return transitions.isLeaving(self) && transitions.participants.includes(self) && mayHaveAcknowledged
  }

  /** Records that the member knows this node has left. Returns whether enough members know it. */
  noteInformed(member: string, table: MemberTable): boolean {
    const isListed = table.member(this.#self) !== undefined
    const staying = table.names.filter((name) => !(isListed && table.transitions.isLeaving(name)))
    this.#informed.add(member)
    const informedCount = staying.filter((name) => this.#informed.has(name)).length
    const isInformedOrDown = (name: string): boolean => this.#informed.has(name) || this.#linkedStorageOf(name) === null
    return informedCount >= Math.min(INFORMED_MIN, staying.length) && staying.every(isInformedOrDown)
  }
}
