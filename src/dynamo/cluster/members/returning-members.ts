// Notices when a member that was taken for dead is up again, so that its replacement becomes a handover
// (core/removal/replacements.ts) and loses its force. An open link does not prove that, because a dead member's link
// stays open until it times out. So the member must answer a probe that was sent after this node knew of the request.

import { forcedReplacements } from '../../../core/removal/check.ts'
import { membersTakenForDead, withoutLeftoverRemovals, withReturns } from '../../../core/removal/replacements.ts'
import { askPeer, type Peers } from '../../link/peers.ts'
import type { Membership } from './membership.ts'

export interface ReturnsDeps {
  readonly self: string
  readonly peers: Peers
  readonly membership: Membership
  readonly background: (work: Promise<void>) => void
  readonly onReturn: (member: string) => void
  readonly budgetMs: number
}

export class ReturningMembers {
  readonly #deps: ReturnsDeps
  readonly #probing = new Set<string>()

  constructor(deps: ReturnsDeps) {
    this.#deps = deps
  }

  /** Call when the member table changes or a link comes up, and periodically. */
  check(): void {
    const { membership, background } = this.#deps
    const { table } = membership
    if (!table) return
    const members = membersTakenForDead(table)
    for (const member of [...members, ...forcedReplacements(table).map(({ name }) => name)])
      background(this.#probe(member))
    if (members.length > 0) background(membership.update(withoutLeftoverRemovals))
  }

  async #probe(member: string): Promise<void> {
    if (this.#probing.has(member)) return
    this.#probing.add(member)
    try {
      if (!(await this.#answers(member))) return
      this.#deps.onReturn(member)
      await this.#deps.membership.update((table, by) => withReturns(table, by, [member]))
    } finally {
      this.#probing.delete(member)
    }
  }

  async #answers(member: string): Promise<boolean> {
    const { self, peers, budgetMs } = this.#deps
    if (member === self) return true
    if (!peers.reachable(member)) return false
    const answer = await askPeer(peers, member, { type: 'probe', member }, budgetMs)
    return answer !== null
  }
}
