// The chain of ring layouts, from the initial members through each committed transition. Every member table contains
// the whole history, and every acknowledgement creates a new table, so each step is computed once and shared.
// Invariant: equal histories give equal layouts and digests.

import { hashOfFields, hexOf, seedOf } from '../hash64.ts'
import { memoByIdentity, memoByText } from '../memo.ts'
import type { RingLayout } from '../ring/placement.ts'
import { areSame, type Change, layoutAfter, textOf } from './changes.ts'

export type TransitionStep = 'streaming' | 'cutover' | 'committed'

/** The names of the steps in the public API and in digests, which members of different releases compare. */
export const LEGACY_STEP_NAMES = { streaming: 'gathering', cutover: 'switching', committed: 'settled' } as const

export class LayoutHistory {
  readonly layout: RingLayout
  /** The changes that produced this layout from the previous one. */
  readonly #changes: readonly Change[]
  /** The hash of all changes so far. */
  readonly #seed: bigint
  /** The most recently requested successor. It no longer changes once that transition is committed. */
  #next: LayoutHistory | null = null

  private constructor(layout: RingLayout, changes: readonly Change[], seed: bigint) {
    this.layout = layout
    this.#changes = changes
    this.#seed = seed
  }

  /** One cache entry is enough, because a node belongs to one cluster. */
  static readonly #formed = memoByText(
    1,
    (text) => new LayoutHistory({ ringMembers: JSON.parse(text) as RingLayout['ringMembers'] }, [], 0n),
  )
  static readonly #textOf = memoByIdentity(({ ringMembers }: RingLayout) => JSON.stringify(ringMembers))

  static of(initialMembers: RingLayout): LayoutHistory {
    return LayoutHistory.#formed(LayoutHistory.#textOf(initialMembers))
  }

  /** The history after `changes` are committed. */
  after(changes: readonly Change[]): LayoutHistory {
    if (this.#next !== null && areSame(this.#next.#changes, changes)) return this.#next
    const seed = [LEGACY_STEP_NAMES.committed, ...changes.map(textOf)].reduce(
      (before, field) => seedOf(field, before),
      this.#seed,
    )
    return (this.#next = new LayoutHistory(layoutAfter(this.layout, changes), changes, seed))
  }

  /** A digest (16 hex digits) of this history, followed by a transition with `changes` at `step`. */
  digestWith(step: TransitionStep, changes: readonly Change[]): string {
    return hexOf(hashOfFields([LEGACY_STEP_NAMES[step], ...changes.map(textOf)], this.#seed))
  }
}
