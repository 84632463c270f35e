// When a node that leaves may end. Its word was perhaps the last that the others waited for, so it stays until all whom it hears know that it
// has left. Those who are away hear of it from them. Invariant: never from one alone, who may lose it, where there are more.

import type { MemberTable } from '../core/membership/member-table.ts'
import type { PeerPresence } from './admission.ts'

/** Of members who know that this node has left, where there are so many. */
const INFORMED_MIN = 2

export class Departure {
  readonly #self: string
  readonly #heard: PeerPresence['heard']
  readonly #knowing = new Set<string>()

  constructor(self: string, heard: PeerPresence['heard']) {
    this.#self = self
    this.#heard = heard
  }

  /** Others may settle its leaving at any moment, and have no link with it from then on. */
  hasSentFinalAck({ transitions }: MemberTable): boolean {
    const self = this.#self
    return (
      transitions.isLeaving(self) && transitions.participants.includes(self) && !transitions.waitingFor.includes(self)
    )
  }

  /** This member knows that this node has left. True: enough others know it, too. */
  noteKnowing(member: string, table: MemberTable): boolean {
    const isListed = table.member(this.#self) !== undefined
    const staying = table.names.filter((name) => !(isListed && table.transitions.isLeaving(name)))
    this.#knowing.add(member)
    const reported = staying.filter((name) => this.#knowing.has(name)).length
    const isReportedOrAway = (name: string): boolean => this.#knowing.has(name) || this.#heard(name) === null
    return reported >= Math.min(INFORMED_MIN, staying.length) && staying.every(isReportedOrAway)
  }
}
