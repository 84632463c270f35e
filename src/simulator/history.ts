// What the clients know of every key: who wrote what on top of which context, with which outcome. The checkers judge by this and never
// by what a node says of itself. Where a client cannot know (the dot of a write that broke off, what `latest` found), it is told what
// left the coordinator. Invariant: a write is one record, however many attempts, dots and coordinators it had.

import type { CausalContext } from '../core/causality/context-token.ts'
import { type Dot, formatDot } from '../core/causality/dot.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { NONE_RETIRED } from '../core/causality/actor.ts'
import type { Version } from '../core/causality/version.ts'
import type { Conflict, KeyState } from '../core/causality/key-state.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import { claimOf } from './values.ts'

/** `unknown`: may have been applied. `void`: answered as certainly not applied. */
export type Fate = 'pending' | 'acknowledged' | 'unknown' | 'void'

interface Attempt {
  readonly dot: Dot
  seen: DotSet
  readonly timestamp: number
  /** When it first left its coordinator; null: nobody saw that. */
  readonly sentAt: number | null
}

export class WriteRecord {
  readonly id: string
  readonly kind: 'put' | 'delete'
  readonly startedAt: number
  readonly ttlMs: number | null
  /** What its client said that it had seen; null: the coordinator was to find out. */
  readonly context: DotSet | null
  /** Carries an idempotency key: its attempts have a dot each. */
  readonly hasToken: boolean
  fate: Fate = 'pending'
  /** Attempts without an outcome. */
  open = 0
  /** The first acknowledgement; Infinity: none. */
  acknowledgedAt: number = Infinity
  lastEndedAt = 0
  /** The first strict acknowledgement of a request that wrote a version itself, unlike a retry that found one. */
  strictAck: { readonly at: number; readonly timestamp: number; readonly dot: Dot } | null = null
  /** The least W of an acknowledged attempt. */
  required: number = Infinity
  /** Processes that ended while it was under way, with something of its key that no disk had. */
  copiesLost = 0
  readonly acknowledgedDots: Dot[] = []
  /** Whether a set that an attempt had seen names this dot; as its key says, once it is noted there. */
  names: (seen: DotSet, dot: Dot) => boolean = (seen, dot) => seen.has(dot)
  /** Of each attempt that was sent or acknowledged: everything that it supersedes. */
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

  /** Infinity: nothing was sent. */
  get leastTimestamp(): number {
    let least = Infinity
    for (const { timestamp } of this.attempts.values()) least = Math.min(least, timestamp)
    return least
  }

  isIn(set: DotSet): boolean {
    for (const { dot } of this.attempts.values()) if (set.has(dot)) return true
    return false
  }

  /** Whether some attempt of this write was made by somebody who had seen some attempt of the other. */
  covers(other: WriteRecord): boolean {
    if (other === this) return false
    for (const { seen } of this.attempts.values()) if (other.isNamedIn(seen)) return true
    return false
  }

  /** As `isIn` of the set spelled out. */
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
  /** In the order in which they began; `note` adds one. */
  readonly writes: WriteRecord[] = []
  readonly #byId = new Map<string, WriteRecord>()
  /** Deletions that were asked for, and perhaps find nothing to delete. */
  readonly #asked = new Map<string, WriteRecord>()
  readonly byDot: Map<string, WriteRecord> = new Map()
  /** All that strict operations which have ended must have in common with those that begin now. */
  strict: DotSet = DotSet.empty()
  /** Of these, what was acknowledged or shown itself. */
  reported: DotSet = DotSet.empty()
  /** Where the last writer wins: of these, what only came when a greater one was gone. Nothing is left that it would give way to. */
  readonly late: DotSet = DotSet.empty()
  /** Every acknowledged write that ended so far. */
  acknowledged: DotSet = DotSet.empty()
  /** What somebody named, dot for dot: the others are perhaps nobody's. */
  readonly #named: DotSet = DotSet.empty()
  /** Writes that a strict read called expired, by the time at which it ended. */
  readonly expiredAt: Map<WriteRecord, number> = new Map()
  /** Tombstones that coordinators wrote to record an expiry. No client asked for them. */
  readonly expiryTombstones: DotSet = DotSet.empty()
  /** Strict reads prove nothing while a copy of this key is known to be lost unnoticed. */
  suspended = false
  suspendedAt = -1
  /** Nobody touches it: a copy is lost behind its node's back, and only a comparison of trees is to find that. */
  quiet = false
  /** Operations under way. */
  busy = 0

  constructor(given: Pick<KeyHistory, 'bucket' | 'key' | 'partition' | 'settings'>) {
    this.bucket = given.bucket
    this.key = given.key
    this.partition = given.partition
    this.settings = given.settings
    this.conflict = given.settings.conflict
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

  /** The write whose value this is; null: nobody's. */
  writeOf(version: Version): WriteRecord | null {
    const known = this.byDot.get(formatDot(version.dot))
    if (version.content === null) return known ?? null
    const claim = claimOf(version.content.bytes)
    if (!claim || claim.bucket !== this.bucket || claim.key !== this.key) return null
    return this.find(claim.writeId) ?? null
  }

  /** It is one of the key's writes once something of it is sent. */
  noteAsked(tombstone: WriteRecord): void {
    this.#asked.set(tombstone.id, tombstone)
  }

  /** What left a coordinator for the replicas; a deletion's value names nobody, so its request's `trace` does. */
  noteSent(keyState: KeyState, trace: string | null, now: number): WriteRecord | null {
    const [version] = keyState.versions
    if (!version) return null
    let write = this.writeOf(version)
    const tombstone = version.content === null && trace !== null ? this.#asked.get(trace) : undefined
    if (!write && tombstone) {
      write = tombstone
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
    // Itself it is only sent.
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

  /** More was lost than its acknowledgement stands on: it may be there still, or not. */
  release(write: WriteRecord): void {
    if (write.fate !== 'acknowledged') return
    write.fate = 'unknown'
    write.acknowledgedDots.length = 0
    for (const dot of write.dots)
      for (const set of [this.acknowledged, this.strict, this.reported, this.#named]) set.remove(dot)
  }

  /** An answer, or a request, says that this was seen. */
  noteNamed(seen: DotSet): void {
    this.#named.addAll(seen.open())
  }

  /**
   * Of closed lives a set says that all is seen that ever came of them, and that need not be all that was sent: here it is told dot for dot,
   * as far as somebody has named or acknowledged it.
   */
  spellOut(seen: DotSet): DotSet {
    if (seen.retired === NONE_RETIRED) return seen
    const closed = this.#named.union(this.acknowledged).intersect(DotSet.retiredUpTo(seen.retired))
    return closed.union(seen.open())
  }

  /** What the holder of a context knows, dot for dot. */
  seenBy(context: CausalContext | null): DotSet {
    return context ? this.spellOut(context.seen) : DotSet.empty()
  }

  /** Joined by every operation that ended strict. */
  joinStrict(seen: DotSet): void {
    this.strict.addAll(this.spellOut(seen))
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
      known = new KeyHistory({
        bucket,
        key,
        partition: this.#partitionOf(bucket, key),
        settings: this.#settingsOf(bucket),
      })
      this.keys.set(name, known)
    }
    return known
  }

  ofBucket(bucket: string): KeyHistory[] {
    return [...this.keys.values()].filter((key) => key.bucket === bucket)
  }
}
