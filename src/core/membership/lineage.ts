// What has come of the founders by the transitions that are settled. Every member table holds all of that history, and tables are made at every
// word that anybody says: so each step is worked out once, and shared. Invariant: equal histories give equal rosters and digests.

import { hashOfFields, hexOf, seedOf } from '../hash64.ts'
import { memoByIdentity, memoByText } from '../memo.ts'
import type { Roster } from '../ring/placement.ts'
import { areSame, type Change, rosterAfter, textOf } from './changes.ts'

export class Lineage {
  readonly roster: Roster
  /** By which it came of the one before. */
  readonly #changes: readonly Change[]
  /** The hash of all changes so far. */
  readonly #seed: bigint
  /** The one that was last asked for: for ever the same, once that is settled. */
  #next: Lineage | null = null

  private constructor(roster: Roster, changes: readonly Change[], seed: bigint) {
    this.roster = roster
    this.#changes = changes
    this.#seed = seed
  }

  /** A node is of one cluster. */
  static readonly #founded = memoByText(
    1,
    (text) => new Lineage({ holders: JSON.parse(text) as Roster['holders'] }, [], 0n),
  )
  static readonly #textOf = memoByIdentity(({ holders }: Roster) => JSON.stringify(holders))

  static of(founders: Roster): Lineage {
    return Lineage.#founded(Lineage.#textOf(founders))
  }

  /** Once these are settled. */
  after(changes: readonly Change[]): Lineage {
    if (this.#next !== null && areSame(this.#next.#changes, changes)) return this.#next
    const seed = ['settled', ...changes.map(textOf)].reduce((before, field) => seedOf(field, before), this.#seed)
    return (this.#next = new Lineage(rosterAfter(this.roster, changes), changes, seed))
  }

  /** 16 hex digits for this history, and these changes at this step behind it. */
  digestWith(step: string, changes: readonly Change[]): string {
    return hexOf(hashOfFields([step, ...changes.map(textOf)], this.#seed))
  }
}
