// The changes that no operator requests: joins, and the weight or zone of a restarted node. Any change sets off the
// removals that wait for a replacement (core/membership/changes.ts), so while there is one, these changes are held here
// until the guard has approved them (node/held-change-review.ts).

import type { Change } from '../core/membership/changes.ts'

export interface HeldChange {
  readonly change: Change
  /** Proposes the change, provided that the member table still has the digest for which it was approved. */
  readonly propose: (approvedDigest: string) => Promise<void>
}

export class HeldChanges {
  /** By member name. */
  readonly #held = new Map<string, HeldChange>()
  readonly #refused = new Set<string>()

  get all(): readonly HeldChange[] {
    return [...this.#held.values()]
  }

  /** The changes that the guard has refused at its last review. */
  get refused(): readonly Change[] {
    return this.all.map(({ change }) => change).filter(({ name }) => this.#refused.has(name))
  }

  hold(held: HeldChange): void {
    this.#held.set(held.change.name, held)
  }

  noteRefusal(name: string): void {
    this.#refused.add(name)
  }

  /** Returns the latest change that was held for this member, if any. */
  take(name: string): HeldChange | undefined {
    const held = this.#held.get(name)
    this.#held.delete(name)
    this.#refused.delete(name)
    return held
  }
}
