// The promises of one acceptor, for all keys. A promise must never be forgotten, but it is safe to promise more than
// was asked. The ballot floor is a promise for every key. Old entries are folded into it, which keeps the table small,
// and after a restart the floor alone replaces the table.
//
// Invariant: `of(key)` never decreases, except through `drop`, when the stored proposal takes over the promise.

import { invariant } from '../../../errors.ts'
import { ownedText } from '../../../owned.ts'
import { type Ballot, NO_BALLOT } from './paxos.ts'

/** The capacity of `#young`. When it is full, `#old` is folded into the floor and `#young` takes its place. */
const GENERATION_KEYS_MAX = 8192

export class Promises {
  readonly #generationKeysMax: number
  #ballotFloor: Ballot
  #highest: Ballot
  #young = new Map<string, Ballot>()
  #old = new Map<string, Ballot>()

  constructor(ballotFloor: Ballot, generationKeysMax: number = GENERATION_KEYS_MAX) {
    this.#ballotFloor = ballotFloor
    this.#highest = ballotFloor
    this.#generationKeysMax = generationKeysMax
  }

  /** No ballot that this node has promised, voted for or heard of is higher. */
  get highest(): Ballot {
    return this.#highest
  }

  get size(): number {
    return this.#young.size + this.#old.size
  }

  of(key: string): Ballot {
    if (this.size === 0) return this.#ballotFloor
    return Math.max(this.#ballotFloor, this.#young.get(key) ?? this.#old.get(key) ?? NO_BALLOT)
  }

  observe(ballot: Ballot): void {
    if (ballot > this.#highest) this.#highest = ballot
  }

  promise(key: string, ballot: Ballot): void {
    invariant(ballot >= this.of(key), 'a promise is never lowered')
    this.observe(ballot)
    this.#young.set(ownedText(key), ballot)
    if (this.#young.size < this.#generationKeysMax) return
    for (const folded of this.#old.values()) this.raiseBallotFloor(folded)
    this.#old = this.#young
    this.#young = new Map()
  }

  /** Drops the key's entry, once a register with a ballot of at least `of(key)` is stored. */
  drop(key: string): void {
    if (this.size === 0) return
    this.#young.delete(key)
    this.#old.delete(key)
  }

  raiseBallotFloor(ballot: Ballot): void {
    this.observe(ballot)
    if (ballot > this.#ballotFloor) this.#ballotFloor = ballot
  }
}
