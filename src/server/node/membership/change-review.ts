// Passes the membership changes that no operator requests through the same guard as an operator's (`change-guard.ts`).
// There are two kinds: the held joins and attribute changes (cluster/members/held-changes.ts), and the removals that a
// running transition needs but does not include, because its proposer did not know that the member was written off. A
// refused change is reviewed again only after a pause, because each review polls all members.

import { isHeard } from '../../../core/membership/proposals.ts'
import { dueRemovals, pendingRemovals } from '../../../core/removal/replacements.ts'
import { guardedChange } from './change-guard.ts'
import type { Components } from '../components.ts'
import type { Decision } from '../../../core/removal/decision.ts'

export class ChangeReview {
  readonly #parts: Components
  #removalsRefusedAt = -Infinity

  constructor(parts: Components) {
    this.#parts = parts
  }

  async pass(): Promise<void> {
    await this.#reviewHeldChanges()
    await this.#reviewDueRemovals()
  }

  async #reviewHeldChanges(): Promise<void> {
    const { membership, links } = this.#parts
    const { held } = membership
    for (const { change } of held.all) {
      const { table } = membership
      if (!table) return
      // A node that still wants to join keeps asking.
      if (change.type === 'join' && (table.member(change.name) || !links.reachable(change.name))) {
        held.take(change.name)
        continue
      }
      if (this.#isPausingSince(held.refusedAt(change.name)) && pendingRemovals(table).length > 0) continue
      const propose = async ({ apply }: Decision): Promise<void> =>
        held.take(change.name)?.propose({ digest: table.digest, apply })
      const outcome = await guardedChange(this.#parts, table, [change], true, { propose })
      if (outcome?.type === 'quorum-at-risk') held.noteRefusal(change.name, this.#parts.options.clock.monotonic())
    }
  }

  async #reviewDueRemovals(): Promise<void> {
    const { table } = this.#parts.membership
    if (!table || table.transitions.step === 'committed' || dueRemovals(table).length === 0) return
    if (!isHeard(table, this.#parts.options.name) || this.#isPausingSince(this.#removalsRefusedAt)) return
    const outcome = await guardedChange(this.#parts, table, [], true)
    if (outcome?.type === 'quorum-at-risk') this.#removalsRefusedAt = this.#parts.options.clock.monotonic()
  }

  #isPausingSince(refusedAt: number): boolean {
    const { clock, timings } = this.#parts.options
    return clock.monotonic() - refusedAt < timings.repairBudgetMs
  }
}
