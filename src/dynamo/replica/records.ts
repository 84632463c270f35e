// The steps by which a write, a sync or tombstone GC changes a record: look it up, merge, and store the result. The
// caller checks between the last two whether the result is allowed.
//
// Invariant: a record and its partition clock change in a single WAL entry, and the Merkle tree changes with them.

import { Split } from '../../core/bytes.ts'
import { windowStartOf } from '../../core/at-most-once/attempts.ts'
import { BRIEF_WINDOW_MS, IDEMPOTENCY_WINDOW_MS, type TokenTombstone } from '../../core/at-most-once/tokens.ts'
import type { Dot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { hybridFromMs, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import {
  EMPTY_RECORD,
  type KeyRecord,
  contextFromClock,
  type Merged,
  mergeIntoRecord,
} from '../../core/causality/record.ts'
import { splitRecord } from '../../core/causality/record-encoding.ts'
import { peekExpiry } from '../../core/causality/record-peeking.ts'
import { type Conflict, holds, type KeyState } from '../../core/causality/key-state.ts'
import type { Version } from '../../core/causality/version.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { WriteRequest } from '../../support/protocol/key-messages.ts'
import type { MemtableEntry } from '../storage/memtable/memtable.ts'
import type { Lsn, Storage } from '../storage/storage.ts'
import type { CacheBucket } from './eviction/cache-bucket.ts'
import type { Evictor } from './eviction/evictor.ts'
import type { PartitionIndexes } from './partition-index.ts'
import type { StoredAttempts } from './stored-attempts.ts'
import { NO_VERSIONS } from './write-limits.ts'

export interface RecordsDeps {
  readonly storage: Storage
  readonly indexes: PartitionIndexes
  readonly evictor: Evictor
  readonly attempts: StoredAttempts
  readonly nowMs: () => number
}

export class Records {
  readonly #deps: RecordsDeps

  constructor(deps: RecordsDeps) {
    this.#deps = deps
  }

  /** Looks up a key. The entry's bytes are not copied, and are valid only until the next change. */
  entry(name: KeyName): MemtableEntry | undefined {
    return this.#deps.storage.memtable.peek(name.partition, name.bucket, name.key)
  }

  /**
   * Evicts to make room, and restores damaged values. Both must precede a merge, because they can change the key's
   * record. Returns the key's bucket if it has eviction.
   */
  prepareFor(name: KeyName, keyState: KeyState, intent: WriteRequest['intent']): CacheBucket | undefined {
    const { storage, evictor } = this.#deps
    const cache = evictor.of(name.bucket)
    evictor.makeRoom(cache, name.key, keyState)
    if (intent === 'client') return cache
    // Another node's copy of a version may replace a value that is damaged here.
    storage.values?.restore(name, keyState.versions)
    this.noteCopies(keyState.versions)
    return cache
  }

  /** Call for versions that repair brings. It also spreads conditional writes that have not passed. */
  noteCopies(versions: readonly Version[]): void {
    const { attempts, nowMs } = this.#deps
    for (const version of versions) {
      const isRecent = version.token?.kind === 'brief' && msFromHybrid(version.timestamp) > nowMs() - BRIEF_WINDOW_MS
      if (isRecent) attempts.note(version, false)
    }
  }

  /** Computes the merge by the bucket's rule, and does not store it. `peerClock` is given in a full sync. */
  merge(
    { partition }: KeyName,
    before: KeyRecord | undefined,
    partitionClock: DotSet,
    keyState: KeyState,
    conflict: Conflict,
    cache: CacheBucket | undefined,
    peerClock?: DotSet,
  ): Merged {
    const arriving = this.withoutOldTokens(keyState, partitionClock)
    if (cache === undefined) return mergeIntoRecord(before, partitionClock, arriving, conflict, peerClock)
    return cache.merge(partition, before, arriving, peerClock)
  }

  /**
   * Drops expired token tombstones. Replicas forget them at different moments and would otherwise pass them back and
   * forth forever. A cancellation counts at any age if it is new here, because this replica may hold what it cancels.
   */
  withoutOldTokens(keyState: KeyState, partitionClock: DotSet): KeyState {
    if (keyState.tokenTombstones.length === 0) return keyState
    const windowStart = hybridFromMs(this.#deps.nowMs() - IDEMPOTENCY_WINDOW_MS)
    const isNeeded = (dead: TokenTombstone): boolean =>
      windowStartOf(dead) >= windowStart || (dead.kind === 'cancellation' && !partitionClock.has(dead.dot))
    const { tokenTombstones } = keyState
    return tokenTombstones.every(isNeeded)
      ? keyState
      : { ...keyState, tokenTombstones: tokenTombstones.filter(isNeeded) }
  }

  /** Stores the result of a merge. */
  commit(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord | undefined,
    merged: Merged,
    cache: CacheBucket | undefined,
  ): Lsn {
    const { record, received, stored } = merged
    const lsn = this.put(name, entry, before ?? EMPTY_RECORD, record, received)
    if (record && stored) cache?.noteStored(name.partition, keyHash(name.bucket, name.key).hi, record, before)
    return lsn
  }

  /**
   * Replaces the record, and adds the `received` dots to the clock. With `isDeferred`, the WAL entry does not trigger
   * an fsync at once.
   */
  put(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord,
    after: KeyRecord | null,
    received: readonly Dot[],
    isDeferred = false,
  ): Lsn {
    const { storage, indexes } = this.#deps
    const bytes = after && splitRecord(after)
    const dueAtMs = pruningDueAtMsOf(bytes)
    const { partition, bucket, key } = name
    const partitionClock = storage.clockOf(partition)
    // A key's first record has no causal history that is implied by the clock.
    const seen = entry && after && storage.durable ? contextFromClock(after, partitionClock) : null
    const lsn = storage.putRecord(partition, bucket, key, bytes, received, seen, isDeferred)
    if (entry || after) {
      const position = entry ?? { bucket, key, hash: keyHash(bucket, key) }
      indexes.update(partition, position, before, after, dueAtMs)
    }
    for (const { dot } of after?.versions ?? NO_VERSIONS)
      invariant(partitionClock.has(dot) || holds(before.versions, dot), 'a newly stored dot is in the partition clock')
    return lsn
  }
}

/** When tombstone GC must next visit a record with this encoding. `bytes` is null for a removed record. */
function pruningDueAtMsOf(bytes: Buffer | Split | null): number {
  if (bytes === null) return Infinity
  return peekExpiry(bytes instanceof Split ? bytes.head : bytes, 0)
}
