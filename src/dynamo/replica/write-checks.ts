// Decides whether a replica takes a write or keeps a hint. It chooses which of the limits apply (`write-limits.ts`,
// `disk-room.ts` and `memory-room.ts`), by who sends the write and by how full the storage is.

import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { EMPTY_RECORD, type KeyRecord, mergeIntoRecord } from '../../core/causality/record.ts'
import type { Conflict, KeyState } from '../../core/causality/key-state.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import { MERGED_BYTES_MAX } from '../storage/hint-store.ts'
import { mergeFitsOnDisk } from './disk-room.ts'
import type { CacheBucket } from './eviction/cache-bucket.ts'
import { mergeFitsInMemory } from './memory-room.ts'
import type { ReplicaParts } from './parts.ts'
import { onlyRemoves } from './removals.ts'
import {
  bringsValue,
  loggedBytesOf,
  outgrowsFrames,
  type Proposed,
  reasonToRefuse,
  recordsExpiry,
} from './write-limits.ts'
import { type PriorState, priorStateOf } from './write-reply.ts'

export interface CheckOptions {
  /**
   * Limits apply to client writes. Repair and handoff bypass most of them, because the write may already be
   * acknowledged. No write bypasses the disk's reserve or the memory budget.
   */
  readonly intent: 'client' | 'repair' | 'handoff'
  readonly relaxesLimits?: boolean | undefined
  readonly conflict: Conflict
  /** The bucket's mode, where it is not the same as its merge rule. */
  readonly mode?: ConflictMode
  readonly hasFeed?: boolean
  /**
   * Whether this is a hint from a member that is leaving. No node can join to add capacity until that member has left,
   * so the hint may use the room that a full storage keeps for repair.
   */
  readonly isFinalHandoff?: boolean
}

/** The time and storage state against which a client's write is checked. A batch reads them once. */
export interface Moment {
  readonly wallMs: number
  readonly time: HybridTime
  readonly isFull: boolean
  /** `StorageSpace.diskRoomBytes`. Each write subtracts from it. */
  diskRoomBytes: number
}

export class WriteChecks {
  readonly #parts: ReplicaParts

  constructor(parts: ReplicaParts) {
    this.#parts = parts
  }

  moment(): Moment {
    const { storage, clock, hybrid } = this.#parts
    const wallMs = clock.now()
    const { isFull, diskRoomBytes } = storage.space
    return { wallMs, time: hybrid.read(wallMs), isFull, diskRoomBytes }
  }

  /**
   * Returns the reason to refuse a write, or null. Checks the disk and memory limits that apply to every writer, and
   * then the limits of the write's intent.
   */
  whyNotWrite(
    proposed: Proposed,
    moment: Moment,
    options: CheckOptions,
    cache: CacheBucket | undefined,
  ): RefusalReason | null {
    const { storage, formats, onClientWrite } = this.#parts
    const { before, merged } = proposed
    const loggedBytes = loggedBytesOf(merged.record?.versions)
    moment.diskRoomBytes -= loggedBytes
    const isShortOfRoom = moment.isFull || moment.diskRoomBytes < 0
    // Recognizing a removal may decode the value, so it is done only where the answer matters.
    const isRemoval = isShortOfRoom && onlyRemoves(formats, proposed, options.mode ?? options.conflict)
    const isRetry = options.intent === 'client' && !merged.stored
    if (isShortOfRoom && !isRetry && !mergeFitsOnDisk(storage.space, formats, before, merged, isRemoval))
      return 'storage-full'
    const isOverQuota = moment.isFull && !isRemoval
    const needsMemory = isOverQuota && options.intent !== 'client' && cache === undefined
    if (needsMemory && !mergeFitsInMemory(storage.space, formats, before, merged, isRemoval)) return 'storage-full'

    switch (options.intent) {
      case 'client':
        onClientWrite(loggedBytes)
        return this.#whyNotClientWrite(proposed, moment, isOverQuota)
      case 'repair':
        return this.#whyNotRepair(proposed, options)
      case 'handoff':
        return this.#whyNotHandoff(proposed, options, isOverQuota)
    }
  }

  #whyNotClientWrite(proposed: Proposed, moment: Moment, isOverQuota: boolean): RefusalReason | null {
    const { limits, isClockOff } = this.#parts
    const reason = reasonToRefuse(limits, isOverQuota, proposed, moment)
    if (reason !== 'clock-ahead' || !isClockOff()) return reason
    // A replica whose wall clock is wrong cannot check timestamps, so only the other limits apply.
    return reasonToRefuse(limits, isOverQuota, proposed, { wallMs: Infinity, time: moment.time })
  }

  #whyNotRepair(proposed: Proposed, { hasFeed }: CheckOptions): RefusalReason | null {
    // On a full disk, do not record a read's expiry: later reads of the key would wait for that change to be durable.
    // But in a bucket with a feed, nothing else frees the expired version.
    return !hasFeed && recordsExpiry(this.#parts.formats, proposed) && this.#isDiskFull() ? 'storage-full' : null
  }

  #whyNotHandoff({ before, merged }: Proposed, options: CheckOptions, isOverQuota: boolean): RefusalReason | null {
    if (outgrowsFrames(this.#parts.limits, before, merged)) return 'too-many-siblings'
    // Hinted handoff must not bypass the storage quota of a full primary.
    if (merged.stored && isOverQuota && !options.isFinalHandoff) return 'storage-full'
    return null
  }

  /** The size limit for a hint that grows by merging. A hint must fit in one message. */
  get hintBytesMax(): number {
    return Math.max(MERGED_BYTES_MAX, this.#parts.limits.siblingBytesMax)
  }

  /**
   * Checks a client's write against the hint `held` for its key, with a primary's limits. Returns the refusal or the
   * prior state.
   */
  checkAgainstHint(
    held: KeyState,
    keyState: KeyState,
    conflict: Conflict,
    relaxesLimits?: boolean,
  ): PriorState | RefusalReason {
    const before: KeyRecord = { ...EMPTY_RECORD, versions: held.versions, tokenTombstones: held.tokenTombstones }
    const merged = mergeIntoRecord(before, held.seen, keyState, conflict)
    const moment = this.moment()
    const reason = this.#whyNotClientWrite({ before, merged, keyState, relaxesLimits }, moment, moment.isFull)
    return reason ?? priorStateOf({ before, merged, keyState }, msFromHybrid(moment.time))
  }

  /** Returns the reason to refuse a hint, or null if it fits on the disk and in the budget of the key's bucket. */
  whyNoHint(name: KeyName, keyState: KeyState): RefusalReason | null {
    const { storage, evictor } = this.#parts
    const isRemoval = !bringsValue(keyState)
    const replacesHint = isRemoval && storage.hints.get(name).length > 0
    const heldBytes = replacesHint ? 0 : null
    if (!storage.space.fitsOnDisk(loggedBytesOf(keyState.versions), heldBytes, isRemoval)) return 'storage-full'
    return evictor.hasRoomForHint(name, keyState) ? null : 'hints-full'
  }

  #isDiskFull(): boolean {
    if (!this.#parts.storage.space.isFull) return false
    const { disk, log } = this.#parts.storage.status.capacity.exceeded
    return disk || log
  }
}
