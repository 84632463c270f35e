// The promises that this member has made in the two-phase commit of `bucket-finalizer.ts`, and the attempts that it has
// given up. Both are kept in the storage catalog.
//
// Invariant: a promise for a rollover ends only with its outcome or a higher generation. A higher revision may come
// from an absent member, and says nothing about the outcome. The exception is a rollover that keeps the generation: it
// only has to exclude other creations, and a member refuses those anyway once the bucket is configured.

import type { BucketEntry } from '../../../core/membership/bucket-entries.ts'
import type { Storage } from '../../storage/storage.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import {
  type BucketAttempt,
  decodePromises,
  encodePromises,
  type OpenPromise,
  pausesBucket,
} from './bucket-messages.ts'

const PROMISES = 'bucket-promises'
/** The catalog key of rollover promises. */
const ROLLOVERS = 'rollover-promises'

export type RolloverListener = (bucket: string, ended: BucketEntry) => void

export class BucketPromises {
  readonly #storage: Storage
  readonly #open = new Map<string, OpenPromise>()
  /** The last abandoned attempt of each proposer's storage. Messages of that attempt and earlier ones are rejected. */
  readonly #givenUp = new Map<string, number>()
  readonly #listeners: RolloverListener[] = []

  constructor(storage: Storage, catalog: BucketCatalog, self: string) {
    this.#storage = storage
    for (const key of [PROMISES, ROLLOVERS]) {
      const bytes = storage.catalog(key)
      if (!bytes) continue
      const { open, givenUp } = decodePromises(bytes, key === ROLLOVERS)
      for (const [proposer, attempt] of givenUp) this.#givenUp.set(proposer, attempt)
      for (const [bucket, promise] of open) {
        // This node's own proposals that were still undecided when it stopped cannot have been committed anywhere.
        if (promise.by === self && !promise.isDecided) continue
        // Corruption may have destroyed the release of a promise but not the committed entry.
        if (!isSettledBy(promise, catalog.entryOf(bucket))) this.#open.set(bucket, promise)
      }
    }
    catalog.onChange((bucket, before, after) => {
      const promise = this.#open.get(bucket)
      if (promise === undefined) return
      if (isSettledBy(promise, after) || after.generation !== (before?.generation ?? 0)) this.release(bucket, promise)
      const base = promise.rollover?.base
      if (base?.generation === after.generation - 1) for (const listener of this.#listeners) listener(bucket, base)
    })
  }

  get open(): ReadonlyMap<string, OpenPromise> {
    return this.#open
  }

  get hasOpenRollover(): boolean {
    return this.#open.values().some(({ rollover }) => rollover !== undefined)
  }

  /**
   * The listener runs when a generation ends whose last entry this node has confirmed with a promise. Without a
   * promise, this node's previous entry may have been stale.
   */
  onRollover(listener: RolloverListener): void {
    this.#listeners.push(listener)
  }

  pauses(bucket: string): boolean {
    const promise = this.#open.get(bucket)
    return promise !== undefined && pausesBucket(promise)
  }

  to(member: string, bucket: string): OpenPromise | undefined {
    const promise = this.#open.get(bucket)
    return promise?.by === member ? promise : undefined
  }

  record(bucket: string, promise: OpenPromise): void {
    this.#open.set(bucket, promise)
    this.#store()
  }

  /**
   * Releases the promise if it is still open. Compares by identity, because the same member may have obtained a newer
   * promise in the meantime.
   */
  release(bucket: string, promise: OpenPromise | undefined): void {
    if (promise === undefined || this.#open.get(bucket) !== promise) return
    this.#open.delete(bucket)
    this.#store()
  }

  /** Rejects the attempt from now on, even if its proposal has not arrived yet. */
  giveUp({ storage, attempt }: BucketAttempt): void {
    if (storage === '' || this.isGivenUp({ storage, attempt })) return
    this.#givenUp.set(storage, attempt)
    this.#store()
  }

  isGivenUp({ storage, attempt }: BucketAttempt): boolean {
    return attempt <= (this.#givenUp.get(storage) ?? 0)
  }

  #store(): void {
    const storage = this.#storage
    const { plain, rollovers } = Object.groupBy(this.#open, ([, { rollover }]) => (rollover ? 'rollovers' : 'plain'))
    storage.setCatalog(PROMISES, encodePromises({ open: new Map(plain), givenUp: this.#givenUp }))
    if (rollovers) storage.setCatalog(ROLLOVERS, encodePromises({ open: new Map(rollovers), givenUp: new Map() }))
    else if (storage.catalog(ROLLOVERS)) storage.setCatalog(ROLLOVERS, null)
  }
}

/** Whether the entry makes the promise obsolete. A reservation does not, as the promise may be for a later proposal. */
function isSettledBy({ rollover }: OpenPromise, { generation, revision }: BucketEntry): boolean {
  if (!rollover) return revision > 0
  const keepsGeneration = rollover.next.generation === rollover.base.generation
  return generation > rollover.base.generation || (keepsGeneration && revision > 0)
}
