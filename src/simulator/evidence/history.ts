// What clients know about each key: which writes were made, with which context and with which outcome. Checkers use
// this as the reference, instead of trusting what nodes report. For facts that a client cannot know, such as the dot of
// an interrupted write or what `latest` resolved to, the history records what the coordinator sent. A write has one
// record, however many attempts, dots and coordinators it had.

import type { CausalContext } from '../../core/causality/context-token.ts'
import { type Dot, formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import { NONE_RETIRED } from '../../core/causality/actor.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import { type Version, originOf } from '../../core/causality/version.ts'
import type { Conflict, KeyState } from '../../core/causality/key-state.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Precondition } from '../../dynamo/coordinator/operations.ts'
import type { TouchRecord } from './touch-record.ts'
import { claimOf } from '../clients/values.ts'

/** An `unknown` write may have been applied. A `void` write was reported as not applied. */
export type Fate = 'pending' | 'acknowledged' | 'unknown' | 'void'

interface Attempt {
  readonly dot: Dot
  seen: DotSet
  readonly timestamp: number
  /** When the coordinator first sent the attempt, or null if that was not observed. */
  readonly sentAt: number | null
  /** The attempt was sent after a clock step, and its request got no strict receipt. */
  mayLeaveDuplicate?: boolean
  /** In `lww`: when a strict operation first included the attempt, which had then arrived at a quorum. */
  strictSince?: number
}

export class WriteRecord {
  readonly id: string
  readonly kind: 'put' | 'delete'
  readonly startedAt: number
  /** The shortest lifetime that the value may have. A touch can lower it. */
  ttlMs: number | null
  isTouched = false
  isLeaseWrite = false
  isConditional = false
  /** The timestamp of the context of a write that asks to be backdated. Null for any other write. */
  datedAfter: number | null = null
  /** Whether the value's metadata names the write. The items of a call have no metadata. */
  hasMeta = true
  /** The context that the client supplied, or null if the coordinator had to read one. */
  readonly context: DotSet | null
  /** Whether the write has an idempotency key. Each of its attempts then has its own dot. */
  readonly hasToken: boolean
  fate: Fate = 'pending'
  /** The number of attempts in progress. */
  open = 0
  /** The time of the first acknowledgement, or Infinity. */
  acknowledgedAt: number = Infinity
  lastEndedAt = 0
  /** The first strict acknowledgement, with the attempt that it named. */
  strictAck: { readonly at: number; readonly timestamp: number; readonly dot: Dot } | null = null
  /** The condition of a write that was acknowledged as strict. */
  passedWith: Precondition | null = null
  /** When a strict read that began after `strictAck` first did not show the write. */
  lostSince?: number
  /** The lowest W among the acknowledged attempts. */
  required: number = Infinity
  /** The number of processes that ended with unsynced data for the key while this write was in progress. */
  copiesLost = 0
  readonly acknowledgedDots: Dot[] = []
  /** Whether `seen` names `dot`. `KeyHistory.note` replaces this with a version that accounts for retired actors. */
  names: (seen: DotSet, dot: Dot) => boolean = (seen, dot) => seen.has(dot)
  /** Every attempt that was sent or acknowledged, keyed by dot, with everything that it supersedes. */
  readonly attempts: Map<string, Attempt> = new Map()

  constructor(given: Pick<WriteRecord, 'id' | 'kind' | 'startedAt' | 'ttlMs' | 'context' | 'hasToken'>) {
    this.id = given.id
    this.kind = given.kind
    this.startedAt = given.startedAt
    this.ttlMs = given.ttlMs
    this.context = given.context
    this.hasToken = given.hasToken
  }

  get dots(): readonly Dot[] {
    return [...this.attempts.values()].map(({ dot }) => dot)
  }

  get timestamp(): number {
    let most = 0
    for (const { timestamp } of this.attempts.values()) most = Math.max(most, timestamp)
    return most
  }

  /** Infinity if no attempt was sent. */
  get leastTimestamp(): number {
    let least = Infinity
    for (const { timestamp } of this.attempts.values()) least = Math.min(least, timestamp)
    return least
  }

  isIn(set: DotSet): boolean {
    for (const { dot } of this.attempts.values()) if (set.has(dot)) return true
    return false
  }

  /** Whether the context of some attempt of this write includes some attempt of `other`. */
  covers(other: WriteRecord): boolean {
    if (other === this) return false
    for (const { seen } of this.attempts.values()) if (other.isNamedIn(seen)) return true
    return false
  }

  /** Like `isIn`, but with retired actors expanded as in `KeyHistory.expandRetired`. */
  isNamedIn(seen: DotSet): boolean {
    for (const { dot } of this.attempts.values()) if (this.names(seen, dot)) return true
    return false
  }
}

export class KeyHistory {
  readonly bucket: string
  readonly key: string
  readonly partition: PartitionId
  readonly conflict: Conflict
  readonly settings: BucketSettings
  /** Writes in the order in which `note` added them. */
  readonly writes: WriteRecord[] = []
  readonly touches: TouchRecord[] = []
  readonly #byId = new Map<string, WriteRecord>()
  /** Deletes that were requested. One that finds nothing to delete never becomes a write. */
  readonly #asked = new Map<string, WriteRecord>()
  readonly byDot: Map<string, WriteRecord> = new Map()
  /** The dots from completed strict operations, which a strict read that starts now must include. */
  strict: DotSet = DotSet.empty()
  /** The dots in `strict` that were acknowledged or shown themselves. */
  reported: DotSet = DotSet.empty()
  /** The dots of all acknowledged writes. */
  acknowledged: DotSet = DotSet.empty()
  /** The dots that a context or a response named explicitly. Other dots may never have reached a replica. */
  readonly #named: DotSet = DotSet.empty()
  /** Writes that a strict read treated as expired, with the end time of that read. */
  readonly expiredAt: Map<WriteRecord, number> = new Map()
  /** Tombstones that coordinators wrote to record an expiry or a cancellation, keyed by dot. No client asked for them. */
  readonly expiryTombstones: Map<string, Pick<Attempt, 'dot' | 'seen' | 'timestamp'>> = new Map()
  /** Strict reads are not checked while a node has lost its copy of this key without noticing, or W nodes have. */
  suspended = false
  suspendedAt = -1
  /** The last time at which a copy of this key that was lost in a crash was still unrepaired; Infinity while it is. */
  lostCopyAt = -1
  /**
   * Clients leave the key alone while a record is silently lost, so that only a Merkle tree comparison can find the
   * loss.
   */
  quiet = false
  /** By coordinator: when it last answered a write or a touch. */
  readonly writtenThrough: Map<string, number> = new Map()
  /** When each request with a condition has ended; Infinity while it is in progress. */
  readonly conditionalEnds: { at: number }[] = []
  /** The number of operations in progress. */
  busy = 0

  constructor(bucket: string, key: string, partition: PartitionId, settings: BucketSettings) {
    this.bucket = bucket
    this.key = key
    this.partition = partition
    this.settings = settings
    this.conflict = policyOf(settings).rule
  }

  get name(): string {
    return `${this.bucket}/${this.key}`
  }

  note(write: WriteRecord): void {
    this.writes.push(write)
    write.names = (seen, dot) =>
      dot.actor <= seen.retired ? this.#named.has(dot) || this.acknowledged.has(dot) : seen.has(dot)
    this.#byId.set(write.id, write)
  }

  find(id: string): WriteRecord | undefined {
    return this.#byId.get(id)
  }

  /** The write that produced this version, or null if there is none. */
  writeOf(version: Version): WriteRecord | null {
    if (version.content === null || isExpiryMarker(version) || isReferenced(version))
      return this.byDot.get(formatDot(originOf(version))) ?? null
    const claim = claimOf(version.content.bytes)
    if (!claim || claim.bucket !== this.bucket || claim.key !== this.key) return null
    return this.find(claim.writeId) ?? null
  }

  /** A touched version as the PUT that it came from. The timestamp is the one that the PUT was sent with. */
  asWritten(version: Version): Version {
    if (!version.touch) return version
    const dot = version.touch.origin
    return {
      ...version,
      dot,
      timestamp: this.writeOf(version)?.attempts.get(formatDot(dot))?.timestamp ?? version.timestamp,
    }
  }

  /** Records a touch that a coordinator sent for the request with the id `trace`. */
  noteTouchSent(version: Version, trace: string | null): void {
    const touch = this.touches.find(({ id }) => id === trace)
    const write = this.writeOf(version)
    if (!touch || !write || touch.sent.includes(version)) return
    touch.sent.push(version)
    write.isTouched = true
    if (touch.ttlMs !== null) write.ttlMs = Math.min(write.ttlMs ?? Infinity, touch.earliestExpiry - write.startedAt)
  }

  /** Records a requested delete. It is added to `writes` only when its tombstone is sent. */
  noteAsked(deletion: WriteRecord): void {
    this.#asked.set(deletion.id, deletion)
  }

  /**
   * Records a key state that a coordinator sent to the replicas. A tombstone has no value to identify its write, so the
   * request's `trace` id is used.
   */
  noteSent(keyState: KeyState, trace: string | null, now: number): WriteRecord | null {
    const [version] = keyState.versions
    if (!version) return null
    let write = this.writeOf(version)
    const deletion = version.content === null && trace !== null ? this.#asked.get(trace) : undefined
    if (!write && deletion) {
      write = deletion
      this.note(write)
    }
    if (!write) return null
    this.noteAttempt(write, version, keyState.seen, now)
    return write
  }

  noteAttempt(
    write: WriteRecord,
    { dot, timestamp }: Pick<Version, 'dot' | 'timestamp'>,
    seen: DotSet,
    sentAt: number | null,
  ): void {
    const name = formatDot(dot)
    // The attempt's own dot has only been sent so far, so it does not count as named.
    this.noteNamed(seen.subtract(DotSet.of(dot)))
    this.byDot.set(name, write)
    const known = write.attempts.get(name)
    if (known) known.seen = known.seen.union(seen)
    else write.attempts.set(name, { dot, seen: seen.clone(), timestamp, sentAt })
  }

  noteAcknowledged(write: WriteRecord, dot: Dot, now: number, required: number): void {
    write.fate = 'acknowledged'
    write.acknowledgedAt = Math.min(write.acknowledgedAt, now)
    write.required = Math.min(write.required, required)
    write.acknowledgedDots.push(dot)
    this.acknowledged.add(dot)
    if (write.required <= write.copiesLost) this.release(write)
  }

  /**
   * Withdraws a write's acknowledgement after more copies were lost than it tolerates. The write may or may not
   * survive.
   */
  release(write: WriteRecord): void {
    if (write.fate !== 'acknowledged') return
    write.fate = 'unknown'
    write.acknowledgedDots.length = 0
    // A write that a strict operation has reported is on as many replicas as the bucket's W, whatever W it asked for
    // itself.
    const isReported = !this.suspended && write.isIn(this.reported)
    const sets = isReported ? [this.acknowledged] : [this.acknowledged, this.strict, this.reported, this.#named]
    for (const dot of write.dots) for (const set of sets) set.remove(dot)
  }

  /** Call when the only copy of an unacknowledged dot is lost. A read that was not strict may have shown it. */
  forget(dot: Dot): void {
    if (!this.strict.has(dot)) this.#named.remove(dot)
  }

  /** Records the dots that a request or a response names explicitly. */
  noteNamed(seen: DotSet): void {
    this.#named.addAll(seen.open())
  }

  /**
   * Expands the retired actors of a dot set into explicit dots. The set covers every dot of theirs that reached a
   * replica, which may be fewer than were sent, so only dots that were named or acknowledged are included.
   */
  expandRetired(seen: DotSet): DotSet {
    if (seen.retired === NONE_RETIRED) return seen
    const closed = this.#named.union(this.acknowledged).intersect(DotSet.retiredUpTo(seen.retired))
    return closed.union(seen.open())
  }

  /** The dots that a context covers, with retired actors expanded. */
  seenBy(context: CausalContext | null): DotSet {
    return context ? this.expandRetired(context.seen) : DotSet.empty()
  }

  /** Adds the dots of a completed strict operation. */
  joinStrict(seen: DotSet): void {
    this.strict.addAll(this.expandRetired(seen))
  }
}

export class History {
  readonly keys: Map<string, KeyHistory> = new Map()
  readonly #settingsOf: (bucket: string) => BucketSettings
  readonly #partitionOf: (bucket: string, key: string) => PartitionId

  constructor(
    settingsOf: (bucket: string) => BucketSettings,
    partitionOf: (bucket: string, key: string) => PartitionId,
  ) {
    this.#settingsOf = settingsOf
    this.#partitionOf = partitionOf
  }

  of(bucket: string, key: string): KeyHistory {
    const name = `${bucket}/${key}`
    let known = this.keys.get(name)
    if (!known) {
      known = new KeyHistory(bucket, key, this.#partitionOf(bucket, key), this.#settingsOf(bucket))
      this.keys.set(name, known)
    }
    return known
  }

  ofBucket(bucket: string): KeyHistory[] {
    return [...this.keys.values()].filter((key) => key.bucket === bucket)
  }
}
