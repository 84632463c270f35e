// The changes that no operator requests: joins, and the weight or zone of a restarted node. Any change sets off the
// removals that wait for a replacement (core/membership/changes.ts), so while there is one, these changes are held here
// until the guard has approved them (node/membership/held-change-review.ts).

import type { Change } from '../../core/membership/changes.ts'

export interface HeldChange {
  readonly change: Change
  /** Proposes the change, provided that the member table still has the digest for which it was approved. */
  readonly propose: (approvedDigest: string) => Promise<void>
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

  /** Returns the latest change that was held for this member, if any. */
  take(name: string): HeldChange | undefined {
    const held = this.#held.get(name)
    this.#held.delete(name)
    this.#refusedAt.delete(name)
    return held
  }
}
