// A member's side of snapshots: it marks its current state, and withholds its replies (a hold) until it is told to
// resume. It then keeps the marked state (its part) until the snapshot ends. `part-reader.ts` reads a part.
//
// Invariants: no hold lasts longer than `HOLD_MS_MAX`. A part is kept only if its hold was ended by a resume for that
// very mark. The saved records of all parts together stay within the budget, and no write fails or waits for that.

import { bucketNameOf } from '../../core/bucket-generation.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { type PartitionId, partitionId } from '../../core/ring/partition.ts'
import type { BootstrapState } from '../../dynamo/replica/bootstrap-state.ts'
import type { Refused } from '../../dynamo/replica/replica.ts'
import type { ReplyHolds } from '../../dynamo/replica/reply-holds.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import type { Clock, Timer } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import type { EndCause, HoldRefusal, HoldReply, HoldRequest, ResumeRequest } from './model/messages.ts'
import type { Logger } from '../../support/telemetry/log.ts'
import { HoldAllowance } from './hold-allowance.ts'
import { partsToEvictForSlot, partToEvictForMemory } from './snapshot-eviction.ts'
import { UNUSED_MS_MAX } from './limits.ts'
import { MarkedState } from './marked-state.ts'

export interface HolderDeps {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly storage: Storage
  readonly holds: ReplyHolds
  readonly bootstrap: BootstrapState
  readonly clusterView: () => ClusterView
  /** The budget for the saved records of all parts. */
  readonly bytesMax: number
}

/** What one member has of one snapshot. */
export interface Part {
  readonly request: HoldRequest
  readonly mark: number
  /** The stored name of each bucket, by its name. */
  readonly storedNames: ReadonlyMap<string, string>
  readonly state: MarkedState
  /** Null once the member has resumed. */
  hold: Hold | null
  /** The monotonic time of the last read, or of the mark if there was none. */
  usedAt: number
  wasRead: boolean
}

interface Hold {
  readonly beganAt: number
  readonly release: () => void
  /** Ends the hold and drops the part if the coordinator's resume does not arrive in time. */
  readonly timer: Timer
}

export interface SnapshotStats {
  /** The parts that this member has, and those among them for which it still holds its replies. */
  readonly open: number
  readonly holding: number
  /** The memory of their saved records, and its budget. */
  readonly bytes: number
  readonly bytesMax: number
  /** Since the start: the holds, their time in all, and the parts that were dropped for lack of memory. */
  readonly holds: number
  readonly heldMs: number
  readonly overBudget: number
}

const MARK_BYTES = 6
/** How often the parts are checked while there are any. */
const REVIEW_MS = 1000
/** The number of ended snapshots whose cause is remembered, for the reader's error message. */
const ENDS_REMEMBERED = 1024
/** Saved records may take this much however little memory is free, so that a full node can be backed up. */
const BYTES_WHEN_FULL = 2 ** 20

export class Holder {
  readonly #deps: HolderDeps
  readonly #allowance: HoldAllowance
  /** The open parts, and the causes of recently ended ones, both by nonce. */
  readonly #parts = new Map<string, Part>()
  readonly #ends = new Map<string, EndCause>()
  /** The memory of the saved records of all parts. */
  #bytes = 0
  #review: Timer | null = null
  readonly #counts = { holds: 0, heldMs: 0, overBudget: 0 }

  constructor(deps: HolderDeps) {
    this.#deps = deps
    this.#allowance = new HoldAllowance(deps.clock)
  }

  get stats(): SnapshotStats {
    const holding = [...this.#parts.values()].filter(({ hold }) => hold !== null).length
    return { open: this.#parts.size, holding, bytes: this.#bytes, bytesMax: this.#deps.bytesMax, ...this.#counts }
  }

  /** Marks this member's state, and withholds its replies for the buckets from this moment on. */
  hold(request: HoldRequest): HoldReply | Refused {
    const { clock, random, storage, holds, clusterView } = this.#deps
    const { nonce } = request
    const known = this.#parts.get(nonce)
    if (known !== undefined) return { type: 'snapshot-hold', refusal: null, mark: known.mark }
    const reason = whyStale(clusterView(), request)
    if (reason !== null) return { type: 'refused', reason }
    const refusal = this.#whyNotHold(request)
    if (refusal !== null) return { type: 'snapshot-hold', refusal, mark: 0 }
    const now = clock.monotonic()
    const displaced = partsToEvictForSlot([...this.#parts.values()], request, now)
    if (typeof displaced === 'string') return { type: 'snapshot-hold', refusal: displaced, mark: 0 }
    for (const part of displaced) this.end(part.request.nonce, 'unused')

    const allowedMs = this.#allowance.begin()
    const buckets = new Set(request.buckets.map(({ bucket }) => bucket))
    const part: Part = {
      request,
      mark: Buffer.from(random.bytes(MARK_BYTES)).readUIntLE(0, MARK_BYTES),
      storedNames: new Map(buckets.values().map((stored) => [bucketNameOf(stored), stored])),
      state: new MarkedState(storage.memtable, buckets),
      hold: {
        beganAt: now,
        release: holds.begin(buckets),
        timer: clock.after(allowedMs, () => this.end(nonce, 'released')),
      },
      usedAt: now,
      wasRead: false,
    }
    this.#parts.set(nonce, part)
    this.#counts.holds++
    storage.beforeRecord = this.#saveBeforeChange
    this.#review ??= clock.after(REVIEW_MS, () => this.#reviewParts())
    return { type: 'snapshot-hold', refusal: null, mark: part.mark }
  }

  #whyNotHold(request: HoldRequest): HoldRefusal | null {
    if (this.#deps.clusterView().ring.pending !== null) return 'membership-change'
    if (!this.#isComplete(request)) return 'rebuilding'
    return this.#allowance.waitMs > 0 ? 'too-frequent' : null
  }

  /** Whether this member has all partitions of the buckets of which it is a primary replica. */
  #isComplete({ buckets }: HoldRequest): boolean {
    const { bootstrap, clusterView } = this.#deps
    const { ring, self, settingsOf } = clusterView()
    const replicationFactors = new Set(buckets.map(({ bucket }) => settingsOf(bucket).settings.n))
    for (const n of replicationFactors) {
      const owned = ring.ownedPartitions(self, n)
      if (owned.some((partition) => bootstrap.isBootstrapping(partitionId(partition, n)))) return false
    }
    return true
  }

  /** Ends the hold. Returns whether it had lasted since that mark, in which case the part is kept. */
  resume({ nonce, mark }: ResumeRequest): boolean {
    const part = this.#parts.get(nonce)
    if (part?.mark !== mark) return false
    // A member that has agreed to a change meanwhile may have helped to clear a bucket or to move a partition.
    const isOutdated = part.hold !== null && whyStale(this.#deps.clusterView(), part.request) !== null
    if (isOutdated) {
      this.end(nonce, 'members')
      return false
    }
    this.#endHold(part)
    return true
  }

  /** Returns the part and marks it as used, or returns why it has ended. */
  use(nonce: string): Part | EndCause {
    const { clock, clusterView } = this.#deps
    const part = this.#parts.get(nonce)
    // A part that is still held comes from a duplicate request, and has a later mark than the one that was counted.
    if (part === undefined || part.hold !== null) return this.#ends.get(nonce) ?? 'unknown'
    if (part.request.membersDigest !== clusterView().membersDigest) {
      this.end(nonce, 'members')
      return 'members'
    }
    part.usedAt = clock.monotonic()
    part.wasRead = true
    return part
  }

  /** The names of the snapshot's buckets, or none if this member has no part of it. */
  bucketsOf(nonce: string): readonly string[] {
    return [...(this.#parts.get(nonce)?.storedNames.keys() ?? [])]
  }

  /** Drops the part, if there is one. */
  end(nonce: string, cause: EndCause): void {
    const part = this.#parts.get(nonce)
    if (part === undefined) return
    this.#endHold(part)
    this.#parts.delete(nonce)
    this.#bytes -= part.state.bytes
    this.#remember(nonce, cause)
    if (this.#parts.size > 0) return
    this.#deps.storage.beforeRecord = null
    this.#review?.cancel()
    this.#review = null
  }

  /** Ends a bucket's snapshots. Call when it gets a new generation, before the old one's records are purged. */
  endForBucket(bucket: string): void {
    for (const [nonce, part] of this.#parts) if (part.storedNames.has(bucket)) this.end(nonce, 'generation')
  }

  endAll(): void {
    for (const nonce of this.#parts.keys()) this.end(nonce, 'unknown')
  }

  #endHold(part: Part): void {
    const { hold } = part
    if (hold === null) return
    part.hold = null
    hold.timer.cancel()
    hold.release()
    this.#counts.heldMs += this.#deps.clock.monotonic() - hold.beganAt
    this.#allowance.end()
  }

  #remember(nonce: string, cause: EndCause): void {
    this.#ends.set(nonce, cause)
    const [oldest] = this.#ends.keys()
    if (this.#ends.size > ENDS_REMEMBERED && oldest !== undefined) this.#ends.delete(oldest)
  }

  readonly #saveBeforeChange = (partition: PartitionId, bucket: string, key: string): void => {
    for (const { state } of this.#parts.values()) {
      this.#bytes += state.saveBeforeChange(partition, bucket, key)
      this.#shrinkTo(this.#deps.bytesMax, 'budget')
    }
    this.#leaveMemoryToWrites()
  }

  /**
   * Limits the saved records to as much memory as is still free. They count towards the node's memory, and a node that
   * has become full stays so for a while.
   */
  #leaveMemoryToWrites(): void {
    if (this.#bytes <= BYTES_WHEN_FULL) return
    this.#shrinkTo(Math.max(BYTES_WHEN_FULL, this.#deps.storage.space.freeMemoryBytes), 'memory')
  }

  /** Ends parts until the others fit. */
  #shrinkTo(bytesMax: number, cause: 'budget' | 'memory'): void {
    while (this.#bytes > bytesMax) {
      const { state, request } = partToEvictForMemory([...this.#parts.values()], bytesMax, this.#deps.clock.monotonic())
      this.#counts.overBudget++
      this.#deps.logger.warn({ bytes: state.bytes, bytesMax }, WARNINGS[cause])
      this.end(request.nonce, cause)
    }
  }

  #reviewParts(): void {
    const { clock, clusterView } = this.#deps
    this.#review = clock.after(REVIEW_MS, () => this.#reviewParts())
    for (const [nonce, { request, usedAt }] of this.#parts) {
      if (request.membersDigest !== clusterView().membersDigest) this.end(nonce, 'members')
      else if (clock.monotonic() - usedAt >= UNUSED_MS_MAX) this.end(nonce, 'unused')
    }
    this.#leaveMemoryToWrites()
  }
}

const WARNINGS = {
  budget: 'a snapshot has ended, because the records that changed after it exceed --snapshot-bytes-max',
  memory: 'a snapshot has ended, because --memory-bytes-max is nearly used up and writes need its memory',
}

/** The reason for which this member's acceptor would refuse a request that was built like this one. */
function whyStale(view: ClusterView, request: HoldRequest): 'stale-members' | 'stale-settings' | null {
  if (request.membersDigest !== view.membersDigest) return 'stale-members'
  const hasSameSettings = request.buckets.every(({ bucket, settingsVersion }) => {
    const { settings, version } = view.settingsOf(bucket)
    return version === settingsVersion && settings.conflict === 'atomic'
  })
  return hasSameSettings ? null : 'stale-settings'
}
