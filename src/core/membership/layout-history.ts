// What has come of the founders by the transitions that are settled. Every member table holds all of that history, and tables are made at every
// word that anybody says: so each step is worked out once, and shared. Invariant: equal histories give equal rosters and digests.

import { hashOfFields, hexOf, seedOf } from '../hash64.ts'
import { memoByIdentity, memoByText } from '../memo.ts'
import type { RingLayout } from '../ring/placement.ts'
import { areSame, type Change, layoutAfter, textOf } from './changes.ts'

export class LayoutHistory {
  readonly layout: RingLayout
  /** By which it came of the one before. */
  readonly #changes: readonly Change[]
  /** The hash of all changes so far. */
  readonly #seed: bigint
  /** The one that was last asked for: for ever the same, once that is settled. */
  #next: LayoutHistory | null = null

  private constructor(layout: RingLayout, changes: readonly Change[], seed: bigint) {
    this.layout = layout
    this.#changes = changes
    this.#seed = seed
  }

  /** A node is of one cluster. */
  static readonly #formed = memoByText(
    1,
    (text) => new LayoutHistory({ ringMembers: JSON.parse(text) as RingLayout['ringMembers'] }, [], 0n),
  )
  static readonly #textOf = memoByIdentity(({ ringMembers }: RingLayout) => JSON.stringify(ringMembers))

  static of(initialMembers: RingLayout): LayoutHistory {
    return LayoutHistory.#formed(LayoutHistory.#textOf(initialMembers))
  }

  /** Once these are settled. */
  after(changes: readonly Change[]): LayoutHistory {
    if (this.#next !== null && areSame(this.#next.#changes, changes)) return this.#next
    const seed = ['settled', ...changes.map(textOf)].reduce((before, field) => seedOf(field, before), this.#seed)
    return (this.#next = new LayoutHistory(layoutAfter(this.layout, changes), changes, seed))
  }

  /** 16 hex digits for this history, and these changes at this step behind it. */
  digestWith(step: string, changes: readonly Change[]): string {
    return hexOf(hashOfFields([step, ...changes.map(textOf)], this.#seed))
  }
}
