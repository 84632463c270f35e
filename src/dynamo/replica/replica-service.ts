// The entry point to a replica for local and remote callers alike. It checks that a request was built on the same
// member table and bucket settings as this node's, and routes it to the records or the hints.
//
// Invariants: a refused request changes nothing, and no new dot is acknowledged for an actor whose epoch no longer
// admits it (core/membership/actor-epochs.ts).

import type { Dot } from '../../core/causality/dot.ts'
import { NONE_RETIRED } from '../../core/causality/actor.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { EMPTY_KEY_STATE, mergeKeyStates, type KeyState } from '../../core/causality/key-state.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { type KeyName, type PartitionId, replicationOf } from '../../core/ring/partition.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { QuorateError } from '../../errors.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import { PASSED, type TurnNotes, type TurnRequest } from '../../support/protocol/turn-messages.ts'
import type { Storage } from '../storage/storage.ts'
import type {
  LoadOptions,
  LocalRead,
  Peeked,
  PeekOptions,
  Refused,
  Replica,
  WriteOptions,
  WriteResult,
} from './replica.ts'
import type { Turns } from './turns.ts'
import { bringsValue } from './write-limits.ts'
import type { PriorState, Written } from './write-reply.ts'

/** The member table and bucket settings that a request was built on. */
export interface ConfigVersion {
  readonly membersDigest: string
  readonly settingsVersion: number
}

/** The options of a write or a hint. `budgetMs` is how long the caller will wait for the fsync. */
type AdmissionOptions = Pick<WriteOptions, 'intent' | 'durable' | 'budgetMs' | 'relaxesLimits'>

interface InTurn {
  /** See `WriteRequest.turn`. */
  readonly turn?: number | undefined
}

/** One of the writes of a batch. */
interface KeyWrite extends InTurn {
  readonly name: KeyName
  readonly keyState: KeyState
  readonly ignoresContext?: boolean
}

export interface Hinted extends PriorState {
  readonly type: 'hinted'
  readonly durable: boolean
}

interface Admitted {
  readonly type: 'admitted'
  readonly clusterView: ClusterView
  readonly settings: BucketSettings
}

export type ReaderOptions = Omit<PeekOptions, 'durable'>
export type Reader = (name: KeyName, expected: Dot | string | null) => Peeked

export type HintResult = Hinted | Refused

export type LocalReadResult =
  | ({
      readonly type: 'local-read'
      /** The part of the required context that this replica has not seen. */
      readonly missing: DotSet
      readonly resyncing: boolean
      readonly turnNotes?: TurnNotes | undefined
    } & LocalRead)
  | Refused

// Shared between answers, which are never mutated.
const NO_PRIOR_STATE: PriorState = { hadLiveValue: false, siblings: 0 }
const NOTHING_MISSING: DotSet = DotSet.empty()
const NO_TURN: Refused = { type: 'refused', reason: 'no-turn' }

export interface ReplicaServiceDeps {
  readonly clusterView: () => ClusterView | null
  readonly replica: Replica
  readonly storage: Storage
  readonly serving: () => boolean
  readonly isResyncing?: (partition: PartitionId) => boolean
  /**
   * Whether this member may have agreed, on a disk that it has since lost, to end a bucket generation that it still
   * serves.
   */
  readonly mayMissRollover?: () => boolean
}

export class ReplicaService {
  readonly #deps: ReplicaServiceDeps
  readonly #replica: Replica
  readonly #storage: Storage

  constructor(deps: ReplicaServiceDeps) {
    this.#deps = deps
    this.#replica = deps.replica
    this.#storage = deps.storage
  }

  /** Whether this replica may lack writes to such a bucket that it has acknowledged (`resync-state.ts`). */
  isResyncing(partition: PartitionId, { durability }: BucketSettings): boolean {
    return durability === 'memory' && this.#deps.isResyncing?.(partition) === true
  }

  get turns(): Turns {
    return this.#replica.turns
  }

  get isFull(): boolean {
    return this.#storage.space.isFull
  }

  /**
   * Applies a write as a primary replica. `requester` is the requesting member. If that is another primary for the key,
   * it has its own context, so none is returned.
   */
  write(
    requester: string,
    name: KeyName,
    keyState: KeyState,
    configVersion: ConfigVersion,
    options: AdmissionOptions & Pick<WriteOptions, 'mergedAway'> & InTurn,
  ): WriteResult | Promise<WriteResult> {
    const admitted = this.#admit(name, configVersion)
    return admitted.type === 'refused'
      ? admitted
      : this.#write(admitted, requester, { name, keyState, turn: options.turn }, options)
  }

  #write(
    admitted: Admitted,
    requester: string,
    { name, keyState, turn, ignoresContext = false }: KeyWrite,
    options: AdmissionOptions & Pick<WriteOptions, 'mergedAway' | 'momentOfBatch'>,
  ): WriteResult | Promise<WriteResult> {
    const { intent, durable, budgetMs = Infinity, mergedAway, momentOfBatch } = options
    const { settings, clusterView } = admitted
    const primaries = clusterView.ring.primaries(name.partition)
    if (!primaries.includes(clusterView.self)) return { type: 'refused', reason: 'not-home' }
    if (this.#storage.writeObstacle) return { type: 'refused', reason: 'not-serving' }
    if (isOfOtherMode(this.#replica.formats, settings, keyState, intent))
      return { type: 'refused', reason: 'stale-settings' }
    if (this.#isTooLate(name, keyState, intent, clusterView)) return { type: 'refused', reason: 'too-late' }
    const needsTurn = turn !== undefined && turn !== PASSED
    if (needsTurn && !this.turns.admits(name, requester, turn, keyState.versions, intent === 'client')) return NO_TURN
    const result = this.#replica.write(name, keyState, {
      intent,
      durable: durable && settings.durability === 'durable',
      budgetMs,
      conflict: policyOf(settings).rule,
      mode: settings.conflict,
      hasFeed: settings.changesSeconds > 0,
      mergedAway,
      relaxesLimits: options.relaxesLimits,
      returnContext: !ignoresContext && (requester === clusterView.self || !primaries.includes(requester)),
      isFinalHandoff: intent === 'handoff' && clusterView.ring.isGoing(requester),
      momentOfBatch,
    })
    if (turn !== undefined && (result instanceof Promise || result.type === 'written'))
      this.turns.noteStored(name, requester, turn, keyState.versions)
    if (this.#deps.mayMissRollover?.() && keyState.versions.length > 0)
      return result instanceof Promise ? result.then(asNotStrict) : asNotStrict(result)
    if (this.isResyncing(name.partition, settings))
      return result instanceof Promise ? result.then(asResyncing) : asResyncing(result)
    return result
  }

  /**
   * Applies clients' writes to one bucket, and waits for one fsync. A result is null where a write was refused. A full
   * storage applies none of them: its fsync may stall, which would delay the refusals.
   */
  writeAll(
    requester: string,
    writes: readonly KeyWrite[],
    configVersion: ConfigVersion,
    { durable, budgetMs = Infinity }: Omit<AdmissionOptions, 'intent'>,
  ): (Written | null)[] | Promise<(Written | null)[]> {
    const bucket = writes[0]?.name.bucket ?? ''
    const admitted = this.#admitBucket(bucket, configVersion)
    const momentOfBatch = this.#replica.checks.moment()
    if (admitted.type === 'refused' || momentOfBatch.isFull) return writes.map(() => null)
    const options = { intent: 'client', durable, budgetMs, momentOfBatch } as const
    const results = writes.map((write) => {
      try {
        if (this.#whyNotKey(admitted, write.name) !== null) return null
        const result = this.#write(admitted, requester, write, options)
        return 'stored' in result ? result : null
      } catch (error) {
        // Nothing changed for this key. Throwing would refuse the whole batch, including the keys already written.
        if (error instanceof QuorateError) return null
        throw error
      }
    })
    if (results.every((result) => result === null)) return results
    const isDurable = results.some((result) => result?.durable)
    return this.#replica.whenWritten(bucket, this.#storage.lastLsn, results, { durable: isDurable, budgetMs })
  }

  /** Stores a hint for the primary `target`. A client's write is subject to the same limits as on the primary. */
  async hint(
    name: KeyName,
    keyState: KeyState,
    configVersion: ConfigVersion,
    target: string,
    { intent, durable, budgetMs, relaxesLimits }: AdmissionOptions,
  ): Promise<HintResult> {
    const admitted = this.#admit(name, configVersion)
    if (admitted.type === 'refused') return admitted
    if (!admitted.clusterView.ring.isPrimary(name.partition, target)) return { type: 'refused', reason: 'not-home' }
    if (this.#storage.writeObstacle) return { type: 'refused', reason: 'not-serving' }
    if (isOfOtherMode(this.#replica.formats, admitted.settings, keyState, intent))
      return { type: 'refused', reason: 'stale-settings' }
    // For repair writes, only the primary's clock can show whether the dots are new. It checks that when the hint is
    // delivered.
    if (intent === 'client' && this.#isTooLate(name, keyState, intent, admitted.clusterView))
      return { type: 'refused', reason: 'too-late' }
    if (this.#storage.space.isFull && bringsValue(keyState)) return { type: 'refused', reason: 'storage-full' }
    const reason = this.#replica.checks.whyNoHint(name, keyState)
    if (reason !== null) return { type: 'refused', reason }
    const { hints } = this.#storage
    const conflict = policyOf(admitted.settings).rule
    let priorState = NO_PRIOR_STATE
    if (intent === 'client') {
      const held = hints.get(name).find((hint) => hint.target === target)?.keyState ?? EMPTY_KEY_STATE
      const checked = this.#replica.checks.checkAgainstHint(held, keyState, conflict, relaxesLimits)
      if (typeof checked === 'string') return { type: 'refused', reason: checked }
      priorState = checked
    }
    // The sibling limits have already bounded a client's write.
    const bytesMax = intent === 'client' ? Infinity : this.#replica.checks.hintBytesMax
    const added = hints.add(target, name, conflict, keyState, bytesMax)
    if (!added.held) return { type: 'refused', reason: 'hints-full' }
    const result: HintResult = { type: 'hinted', durable: durable && this.#storage.durable, ...priorState }
    return durable ? this.#replica.waits.synced(added.lsn, result, budgetMs) : result
  }

  /** Reads the key's record, as a primary replica. */
  localRead(
    name: KeyName,
    configVersion: ConfigVersion,
    mustInclude: DotSet | null,
    budgetMs?: number,
    load?: LoadOptions,
  ): LocalReadResult | Promise<LocalReadResult> {
    const admitted = this.#admit(name, configVersion)
    if (admitted.type === 'refused') return admitted
    if (!admitted.clusterView.ring.isPrimary(name.partition, admitted.clusterView.self))
      return { type: 'refused', reason: 'not-home' }
    const isDurable = admitted.settings.durability === 'durable'
    const localRead = this.#replica.localRead(name, isDurable, budgetMs, load)
    // Compute this before waiting for the fsync, so that it describes the same moment as the key state.
    const missing = mustInclude === null ? NOTHING_MISSING : this.#replica.missing(name, mustInclude)
    const resyncing = this.isResyncing(name.partition, admitted.settings)
    return localRead instanceof Promise
      ? localRead.then((seen) => localReadResult(seen, missing, resyncing))
      : localReadResult(localRead, missing, resyncing)
  }

  /** Gives the key's turn to the requester, and then reads the record as `localRead` does. */
  readInTurn(
    requester: string,
    name: KeyName,
    configVersion: ConfigVersion,
    turn: TurnRequest,
    budgetMs: number,
    load?: LoadOptions,
  ): LocalReadResult | Promise<LocalReadResult> {
    const admitted = this.#admit(name, configVersion)
    if (admitted.type === 'refused') return admitted
    const read = (isTaken: boolean): LocalReadResult | Promise<LocalReadResult> => {
      if (!isTaken) return NO_TURN
      const result = this.localRead(name, configVersion, null, budgetMs, load)
      const turnNotes = this.turns.notesFor(name, turn.claim)
      if (turnNotes === undefined) return result
      return Promise.resolve(result).then((seen) => (seen.type === 'refused' ? seen : { ...seen, turnNotes }))
    }
    const taken = this.turns.take(name, requester, turn)
    return taken instanceof Promise ? taken.then(read) : read(taken)
  }

  /** Returns a reader that uses `Replica.peek`, valid until anything is awaited, or null if the bucket is refused. */
  reader(
    bucket: string,
    configVersion: ConfigVersion,
    { isPaxosRead, withSeen, copies, loadBytesLeft }: ReaderOptions,
  ): Reader | null {
    const admitted = this.#admitBucket(bucket, configVersion, isPaxosRead)
    if (admitted.type === 'refused') return null
    // A snapshot is delaying this bucket's replies. The caller falls back to the acceptor, which can delay its reply.
    if (isPaxosRead && this.#replica.holds.isHeld(bucket)) return null
    const { clusterView, settings } = admitted
    const how = {
      isPaxosRead,
      withSeen,
      copies,
      loadBytesLeft,
      durable: isPaxosRead || settings.durability === 'durable',
    }
    return (name, expected) => {
      if (this.#whyNotKey(admitted, name) !== null) return 'needs-full-read'
      if (!clusterView.ring.isPrimary(name.partition, clusterView.self)) return 'needs-full-read'
      if (this.isResyncing(name.partition, settings)) return 'needs-full-read'
      return this.#replica.peek(name, how, expected)
    }
  }

  /** Why this node cannot serve the key of an atomic bucket as a primary replica; null if it can. */
  admitAtomic(name: KeyName, configVersion: ConfigVersion, isAtomic: boolean): RefusalReason | null {
    const admitted = this.#admit(name, configVersion, isAtomic)
    if (admitted.type === 'refused') return admitted.reason
    const { ring, self } = admitted.clusterView
    return ring.isPrimary(name.partition, self) ? null : 'not-home'
  }

  /** Whether a client's write belongs to an actor that is being retired. */
  isTooLate(name: KeyName, keyState: KeyState): boolean {
    const clusterView = this.#deps.clusterView()
    return clusterView !== null && this.#isTooLate(name, keyState, 'client', clusterView)
  }

  /**
   * Resolves with `found` once everything written so far is durable and no snapshot is delaying the bucket's replies. A
   * salvage listing does not wait for a storage that cannot write.
   */
  synced<T>(bucket: string, found: T, budgetMs: number, isSalvage: boolean = false): Promise<T> {
    if (isSalvage && this.#storage.writeObstacle) return Promise.resolve(found)
    const { waits, holds } = this.#replica
    return Promise.resolve(holds.whenReleased(bucket, waits.synced(this.#storage.lastLsn, found, budgetMs)))
  }

  /** Reads as a fallback. The key state is the union of the hints for the key, or null if there are none. */
  async readHints(
    name: KeyName,
    configVersion: ConfigVersion,
    mustInclude: DotSet | null,
    budgetMs?: number,
  ): Promise<LocalReadResult> {
    const admitted = this.#admit(name, configVersion)
    if (admitted.type === 'refused') return admitted
    const hints = this.#storage.hints.get(name)
    if (hints.length === 0) return localReadResult(NO_HINTS, mustInclude ?? NOTHING_MISSING)
    const keyState = hints.reduce((union, hint) => mergeKeyStates(union, hint.keyState, hint.conflict), EMPTY_KEY_STATE)
    const missing = mustInclude?.subtract(keyState.seen) ?? NOTHING_MISSING
    const localRead = localReadResult({ ...NO_HINTS, keyState }, missing)
    if (admitted.settings.durability !== 'durable') return localRead
    return this.#replica.waits.synced(this.#storage.lastLsn, localRead, budgetMs)
  }

  /**
   * Whether a write belongs to an actor that is being retired. A client's write under such an actor was delayed in
   * transit and its coordinator has given up on it. Repair writes are still accepted, except for dots that are new to
   * this replica while the primaries are establishing that they all have the actor's writes. A bootstrapping replica
   * accepts those too, because a sync with it does not count towards retirement until it is complete.
   */
  #isTooLate(
    { partition }: KeyName,
    { versions }: KeyState,
    intent: WriteOptions['intent'],
    { epochBounds }: ClusterView,
  ): boolean {
    for (const { dot } of versions) {
      if (epochBounds.written === NONE_RETIRED || dot.actor > epochBounds.written) continue
      if (intent === 'client') return true
      const isStabilizing = dot.actor <= epochBounds.delivered && dot.actor > epochBounds.retired
      const isUnseen = isStabilizing && !this.#storage.clockOf(partition).has(dot)
      if (isUnseen && !this.#replica.isBootstrapping(partition)) return true
    }
    return false
  }

  #admit(name: KeyName, configVersion: ConfigVersion, isAtomic = false): Admitted | Refused {
    const admitted = this.#admitBucket(name.bucket, configVersion, isAtomic)
    if (admitted.type === 'refused') return admitted
    const reason = this.#whyNotKey(admitted, name)
    return reason === null ? admitted : { type: 'refused', reason }
  }

  #admitBucket(bucket: string, configVersion: ConfigVersion, isAtomic = false): Admitted | Refused {
    const clusterView = this.#deps.clusterView()
    // The caller learned of this node's membership first. The refusal triggers a member table sync and a retry.
    if (!clusterView) return { type: 'refused', reason: 'stale-members' }
    if (!this.#deps.serving()) return { type: 'refused', reason: 'not-serving' }
    if (configVersion.membersDigest !== clusterView.membersDigest) return { type: 'refused', reason: 'stale-members' }
    const { settings, version } = clusterView.settingsOf(bucket)
    const hasSameSettings = version !== NOT_FINALIZED && configVersion.settingsVersion === version
    // An atomic bucket takes no plain reads, writes or hints. Their sender planned them before the bucket was
    // configured.
    const fitsMode = (settings.conflict === 'atomic') === isAtomic
    if (!hasSameSettings || !fitsMode) return { type: 'refused', reason: 'stale-settings' }
    return { type: 'admitted', clusterView, settings }
  }

  #whyNotKey({ clusterView, settings }: Admitted, { partition, bucket, key }: KeyName): RefusalReason | null {
    if (this.#replica.isLeaving(partition)) return 'not-serving'
    if (settings.n !== replicationOf(partition)) return 'stale-settings'
    // This also rejects partitions that do not exist.
    return clusterView.ring.partitionIdOf(bucket, key, settings.n) === partition ? null : 'not-home'
  }
}

/** Detects a plain PUT to a counter, set or map bucket, which was planned before the bucket was configured. */
function isOfOtherMode(
  formats: ValueFormats,
  settings: BucketSettings,
  { versions }: KeyState,
  intent: WriteOptions['intent'],
): boolean {
  return intent === 'client' && policyOf(settings).servedBy === 'data-types' && versions.some(formats.isForeign)
}

function asResyncing(result: WriteResult): WriteResult {
  return result.type === 'written' ? { ...result, resyncing: true } : result
}

/**
 * Keeps an acknowledgement from counting towards a strict receipt, for a replica that may have missed a rollover. The
 * replica is not resyncing, but that is the only state on the wire with this effect. A reply names at most one state, so
 * `bootstrapping` is cleared.
 */
function asNotStrict(result: WriteResult): WriteResult {
  return result.type === 'written' ? { ...result, bootstrapping: false, resyncing: true } : result
}

const NO_HINTS: LocalRead = { keyState: null, bootstrapping: false, predatesMove: false }

function localReadResult(
  { keyState, bootstrapping, predatesMove, evictedUpTo }: LocalRead,
  missing: DotSet,
  resyncing = false,
): LocalReadResult {
  return { type: 'local-read', keyState, bootstrapping, predatesMove, evictedUpTo, missing, resyncing }
}
