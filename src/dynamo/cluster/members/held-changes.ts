// The changes that no operator requests: joins, and the weight or zone of a restarted node. Any change triggers the
// pending removals (core/removal/replacements.ts), so while there is one, these changes are held here until the removal
// guard has approved them (node/membership/change-review.ts).

import type { Change } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'

export interface Approval {
  /** The digest of the member table for which the approval is valid. */
  readonly digest: string
  /** Adds the change, and the removals that the guard has approved together with it. */
  readonly apply: (table: MemberTable, withChange: (table: MemberTable) => MemberTable) => MemberTable
}

export interface HeldChange {
  readonly change: Change
  readonly propose: (approval: Approval) => Promise<void>
}

export class HeldChanges {
  /** By member name. */
  readonly #held = new Map<string, HeldChange>()
  /** By member name, the monotonic time of the last refusal. */
  readonly #refusedAt = new Map<string, number>()

  get all(): readonly HeldChange[] {
    return [...this.#held.values()]
  }

  /** The changes that the guard has refused at its last review. */
  get refused(): readonly Change[] {
    return this.all.map(({ change }) => change).filter(({ name }) => this.#refusedAt.has(name))
  }

  hold(held: HeldChange): void {
    this.#held.set(held.change.name, held)
  }

  noteRefusal(name: string, at: number): void {
    this.#refusedAt.set(name, at)
  }

  refusedAt(name: string): number {
    return this.#refusedAt.get(name) ?? -Infinity
  }

  /** Removes and returns the change that is held for this member, if any. */
  take(name: string): HeldChange | undefined {
    const held = this.#held.get(name)
    this.#held.delete(name)
    this.#refusedAt.delete(name)
    return held
  }
}
