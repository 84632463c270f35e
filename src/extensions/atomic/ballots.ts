// Keeps this node's Paxos promises across restarts without an fsync for each. The catalog stores only a ceiling that no
// promise exceeds, and after a restart that ceiling counts as promised for every key. It is raised well ahead of the
// ballots in use, so few promises wait for the disk.
//
// Invariant: a ballot is used or granted only after `cover` has returned an LSN for it and that LSN is synced.

import { type Ballot, BALLOT_MAX, ballotAfter, NO_BALLOT } from './model/paxos.ts'
import { Promises } from './model/promises.ts'
import { hybridFromMs } from '../../core/causality/hybrid-clock.ts'
import type { Lsn, Storage } from '../../dynamo/storage/storage.ts'

/** The catalog key of the ceiling, which is stored as decimal text. */
const CEILING = 'ballot-ceiling'
const CEILING_STEP: Ballot = hybridFromMs(10_000)

export class Ballots {
  readonly promises: Promises
  readonly #storage: Storage
  #ceiling: Ballot
  #ceilingLsn: Lsn = 0
  /** A ceiling that is known to be durable. */
  #durable: Ballot

  constructor(storage: Storage) {
    this.#storage = storage
    this.#ceiling = Number(storage.catalogText(CEILING) ?? NO_BALLOT)
    this.#durable = this.#ceiling
    this.promises = new Promises(this.#ceiling)
  }

  /** A ballot above `above` and above all that this node knows. */
  next(above: Ballot, wallMs: number): Ballot {
    return ballotAfter(Math.max(above, this.promises.highest), wallMs)
  }

  /**
   * Raises the ceiling if necessary. Returns the LSN that must be synced before a promise of this ballot survives a
   * restart.
   */
  cover(ballot: Ballot): Lsn {
    if (this.#storage.isSynced(this.#ceilingLsn)) this.#durable = this.#ceiling
    if (ballot + CEILING_STEP / 2 > this.#ceiling) {
      const ceiling = Math.min(ballot + CEILING_STEP, BALLOT_MAX)
      this.#ceilingLsn = this.#storage.setCatalog(CEILING, Buffer.from(String(ceiling)))
      this.#ceiling = ceiling
    }
    return ballot <= this.#durable ? 0 : this.#ceilingLsn
  }

  /** Makes this node's later ballots higher than `ballot`. After the next fsync, that also holds across a restart. */
  keepAbove(ballot: Ballot): void {
    this.cover(ballot)
    this.promises.observe(ballot)
  }

  /** Promises a peer's highest ballot for all keys. The ceiling reaches the WAL before the entry that ends the bootstrap. */
  adoptBallotFloor(ballot: Ballot): void {
    this.cover(ballot)
    this.promises.raiseBallotFloor(ballot)
  }
}
