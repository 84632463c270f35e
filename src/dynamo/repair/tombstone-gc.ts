// Tombstone GC: purges the tombstones and expired versions that every primary replica has seen, and strips causal
// metadata that the partition clock already implies. There is no grace period after which a purge is assumed to be
// safe; it always needs proof from the other replicas.
//
// Invariant: nothing is removed until every primary has reported a clock that covers it, from its current storage and
// while not bootstrapping. Until then an expired version keeps only its metadata (core/causality/expiry-marker.ts).
// Invariant: the log has the watermarks that witness those reports before it has the purge (`reported-clocks.ts`).
//
// In `lww` buckets a touch may sit on a single replica, and would revive its value on one that had purged the expired
// version or the tombstone. So in those buckets a node purges only what it has also pulled from all other primaries,
// which would have brought it such a touch. A replica accepts no touch once the value has expired or it has the
// tombstone. In those buckets a purge also waits for the members' hints (`hint-horizon.ts`).
//
// In a bucket with a change feed, an expired version is not purged. It waits for the tombstone that the feed reports.

import { IDEMPOTENCY_WINDOW_MS } from '../../core/at-most-once/tokens.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { peekExpiry } from '../../core/causality/record-peeking.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { LEAVES } from '../../core/merkle/merkle-tree.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import { invariant, reportIfBug } from '../../errors.ts'
import type { DueLeaves } from '../replica/due-leaves.ts'
import type { PruneCriteria, Pruned } from '../replica/pruning.ts'
import type { PurgeFloors } from '../replica/purge-floors.ts'
import type { MemtableEntry, RecordTest } from '../storage/memtable/memtable.ts'
import { CleanupThrottle } from './cleanup-throttle.ts'
import type { ClockExchange } from './clock-exchange.ts'
import type { HintHorizon } from './hint-horizon.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { TimeSlicer, WORK } from './throttle.ts'

export interface TombstoneGcDeps extends SyncServiceDeps {
  readonly clockBoundMs: number
  /**
   * Reports the partitions that have lost data. Such a partition keeps its tombstones, except in caches, because
   * quarantined files may be merged into it.
   */
  readonly losses: { isLost(partition: PartitionId): boolean }
  readonly hintHorizon?: HintHorizon
  /** Begins the exchange for one pass. Without one, the pass has only the clocks that anti-entropy has reported. */
  readonly newClockExchange?: () => ClockExchange | null
  /** Asks a member how far its log is durable, and resolves with whether this node now has that as its watermark. */
  readonly seePosition: (member: string) => Promise<boolean>
  /** Logs the members' watermarks. */
  readonly storeWatermarks: () => void
  /** Whether other nodes confirm this node's wall clock. If not, a version that seems expired may still be live. */
  readonly isClockConfirmed: () => boolean
  /** Wall time that does not follow a forward step at once. */
  readonly steadyNow: () => number
  /** Whether expired versions may become markers now. */
  readonly mayMark: () => boolean
  /** Called on every pass for each key of an atomic bucket that is deleted or has expired. */
  readonly onExpiredRegister?: (name: KeyName) => void
  /** Called on every pass for each key of another bucket with a feed that has a version which expired `agoMs` ago. */
  readonly onUnrecordedExpiry?: (name: KeyName, agoMs: number) => void
}

/** The inputs to one pass over one partition. */
interface PartitionPass {
  readonly due: DueLeaves
  /**
   * The value of `reports` for `due-leaves.ts`. It changes whenever a record that was waiting for the other primaries
   * may be pruned further.
   */
  readonly reports: string
  readonly isLost: boolean
  readonly criteria: Omit<PruneCriteria, 'mode'>
  /** The stricter bounds for buckets whose policy has `purgesAfterPull`. */
  readonly afterPull: Pick<PruneCriteria, 'stable' | 'expiredBeforeMs'>
  readonly clusterView: ClusterView
  readonly purgeFloorOf: (bucket: string) => ReturnType<PurgeFloors['of']>
  /** Caches each bucket's rules for the current slice only, because settings may change during a pause. */
  readonly rules: Map<string, BucketRules>
}

interface BucketRules extends PruneCriteria {
  readonly hasRegisters: boolean
  /** In a bucket with a purge floor, the earliest time at which the floor may rise. Waiting records are due then. */
  readonly heldUntilMs: number | undefined
}

/** Starting a scan costs about as much as passing over this many records, so a small partition is scanned whole. */
const RECORDS_PER_SCAN = 4
/** How many partitions share one wait for the WAL. */
const PARTITIONS_PER_SYNC = 32
const ALL_LEAVES = { first: 0, last: LEAVES - 1 }

export class TombstoneGc {
  purged = 0
  readonly #deps: TombstoneGcDeps
  #last: Promise<void> = Promise.resolve()

  constructor(deps: TombstoneGcDeps) {
    this.#deps = deps
  }

  /**
   * Runs one pass over every partition for which this node is a primary. Passes are serialized, because a concurrent
   * pass would skip leaves that the other had scanned with an older stable set.
   */
  pass(signal: AbortSignal): Promise<void> {
    const passed = this.#last.then(() => this.#pass(signal))
    this.#last = passed.catch(reportIfBug)
    return passed
  }

  async #pass(signal: AbortSignal): Promise<void> {
    const { storage, replica, hintHorizon } = this.#deps
    await hintHorizon?.refresh()
    const slicer = new TimeSlicer(this.#deps.clock, replica, new CleanupThrottle(this.#deps))
    const exchange = this.#deps.newClockExchange?.() ?? null
    const partitions = storage.partitions()
    for (let at = 0; at < partitions.length && !signal.aborted; at += PARTITIONS_PER_SYNC) {
      await this.#pruneGroup(partitions.slice(at, at + PARTITIONS_PER_SYNC), exchange, slicer, signal)
      if (slicer.isOver(WORK.record * PARTITIONS_PER_SYNC)) await slicer.next(signal)
    }
  }

  /**
   * Prunes those of the partitions that are due. It first fetches the other primaries' clocks, copies its own, and
   * waits once until all are durable. A clock only grows while the members stay the same, so an older copy makes fewer
   * dots stable and can only postpone a purge.
   */
  async #pruneGroup(
    partitions: readonly PartitionId[],
    exchange: ClockExchange | null,
    slicer: TimeSlicer,
    signal: AbortSignal,
  ): Promise<void> {
    const { storage, clusterView, isClockConfirmed, reported, seePosition } = this.#deps
    const copiedIn = clusterView()
    if (!copiedIn || !isClockConfirmed()) return
    const due = partitions.filter((partition) => this.#isDue(partition, copiedIn))
    if (due.length === 0) return
    const { membersDigest } = copiedIn
    await exchange?.fetch(due, copiedIn)
    await reported.witness(seePosition)
    await slicer.resume(signal)
    if (clusterView()?.membersDigest !== membersDigest) return
    const clocks = new Map(due.map((partition) => [partition, storage.clockOf(partition).clone()]))
    if (!storage.isSynced(storage.lastLsn)) {
      await storage.synced(storage.lastLsn)
      // Yield, so that the client writes of the same WAL batch are acknowledged first.
      await slicer.resume(signal)
    }
    for (const [partition, own] of clocks) {
      if (slicer.isOver(WORK.partition)) await slicer.next(signal)
      const current = clusterView()
      if (current && !this.#isOutdated(partition, membersDigest, signal))
        await this.#prunePartition(partition, own, current, slicer, signal)
    }
  }

  #isDue(partition: PartitionId, { ring, self }: ClusterView): boolean {
    const { replica, storage, indexes, purgeFloors, steadyNow, clockBoundMs } = this.#deps
    if (!ring.isPrimary(partition, self) || replica.isBootstrapping(partition)) return false
    if (storage.memtable.count(partition) === 0) return false
    const nowMs = steadyNow()
    const due = indexes.dueLeaves(partition)
    if (purgeFloors?.reschedule(partition, nowMs)) due.reset(ALL_LEAVES.first, ALL_LEAVES.last, -Infinity)
    return !due.isIdle(nowMs - 2 * clockBoundMs)
  }

  /**
   * Scans only the leaves that are due: a record changed, an expiry passed, or a record was waiting and the stable set
   * has changed. `own` is a durable copy of the partition clock.
   */
  async #prunePartition(
    partition: PartitionId,
    own: DotSet,
    clusterView: ClusterView,
    slicer: TimeSlicer,
    signal: AbortSignal,
  ): Promise<void> {
    const { storage, isClockConfirmed } = this.#deps
    if (!isClockConfirmed()) return
    const pass = this.#beginPass(partition, own, clusterView)
    const { due, reports } = pass
    const leaves = due.due(pass.criteria.purgeBeforeMs, reports)
    const scansWhole = storage.memtable.count(partition) <= RECORDS_PER_SCAN * leaves.length
    const ranges = scansWhole ? [ALL_LEAVES] : leaves.map((leaf) => ({ first: leaf, last: leaf }))

    for (const { first, last } of ranges) {
      // Reset before the scan, so that due times noted during the scan are kept.
      due.reset(first, last, Infinity)
      for (const work of this.#scan(partition, first, last, pass)) {
        // A purge is logged too, and must not take the room of the checkpoint that would free its record.
        if (!slicer.isOver(work) && storage.space.hasRoomForPurges) continue
        await slicer.next(signal)
        await storage.space.reclaimed()
        pass.rules.clear()
        if (this.#isOutdated(partition, clusterView.membersDigest, signal)) {
          // The scan is incomplete, so the next pass must repeat it.
          due.reset(first, last, -Infinity)
          return
        }
      }
    }
    due.completePass(reports)
  }

  /** Works out, from the clocks that the other primaries have reported and from the time, what may be pruned. */
  #beginPass(partition: PartitionId, own: DotSet, clusterView: ClusterView): PartitionPass {
    const { reported, indexes, purgeFloors, steadyNow, clockBoundMs } = this.#deps
    // A purge spreads to the other replicas and cannot be undone, so it must not trust a clock that has just stepped
    // forward.
    const nowMs = steadyNow()
    const skewMs = 2 * clockBoundMs
    const due = indexes.dueLeaves(partition)
    const stable = reported.stable(partition, clusterView, own) ?? DotSet.empty()
    const pulled = reported.pulled(partition, clusterView, stable, own) ?? { stable: DotSet.empty(), untilMs: 0 }
    invariant(stable.isSubsetOf(own), "every stable dot is in this replica's durable clock")
    invariant(pulled.stable.isSubsetOf(stable), 'waiting for pulls can only postpone a purge')
    const mayMark = this.#deps.mayMark()
    const isLost = this.#deps.losses.isLost(partition)
    let areWatermarksStored = false
    const beforePurge = (): void => {
      if (!areWatermarksStored) this.#deps.storeWatermarks()
      areWatermarksStored = true
    }
    const stableSets = [stable, pulled.stable].map((set) => encodeDotSet(set).toString('latin1'))
    return {
      due,
      isLost,
      reports: `${isLost} ${mayMark} ${pulled.untilMs} ${stableSets.join()}`,
      criteria: {
        stable,
        purgeBeforeMs: nowMs - skewMs,
        forgetTokensBeforeMs: nowMs - IDEMPOTENCY_WINDOW_MS,
        expiredBeforeMs: Infinity,
        mayMark,
        beforePurge,
      },
      afterPull: { stable: pulled.stable, expiredBeforeMs: pulled.untilMs - skewMs },
      clusterView,
      purgeFloorOf: (bucket) => purgeFloors?.advance(bucket, partition, stable, steadyNow()),
      rules: new Map(),
    }
  }

  /**
   * Prunes the records in a range of leaves and notes when each leaf is next due. Yields the amount of work done
   * wherever the caller may pause.
   */
  *#scan(partition: PartitionId, first: number, last: number, pass: PartitionPass): IterableIterator<number> {
    const { storage, indexes } = this.#deps
    const { due, criteria } = pass
    let passedOver = 0
    let leaf = first
    // Skip, without decoding it, any record that has no tombstone, no expired version and no metadata to strip.
    const needsPruning: RecordTest = (buffer, at, _bytes, _bucket, _keyAt, hi) => {
      const expiresAtMs = peekExpiry(buffer, at)
      if (expiresAtMs !== Infinity) leaf = indexes.leafOf({ hi, lo: 0 })
      if (expiresAtMs < criteria.purgeBeforeMs) return true
      due.note(leaf, expiresAtMs)
      passedOver++
      return false
    }
    const range = { from: indexes.rangeOf(partition, first).from, to: indexes.rangeOf(partition, last).to }
    for (const entry of storage.memtable.scanMatching(partition, range, needsPruning)) {
      if (entry !== null) this.#pruneEntry(entry, partition, leaf, pass)
      const pruningWork = entry === null ? 0 : WORK.pruned
      yield pruningWork + passedOver * WORK.passedOver
      passedOver = 0
    }
    yield passedOver * WORK.passedOver
  }

  /** Prunes one record, and notes in its leaf what the next visit waits for. */
  #pruneEntry(entry: MemtableEntry, partition: PartitionId, leaf: number, pass: PartitionPass): void {
    const { replica, storage, clockBoundMs, steadyNow, onUnrecordedExpiry } = this.#deps
    invariant(!replica.isBootstrapping(partition), 'a bootstrapping replica prunes nothing')
    const rules = pass.rules.getOrInsertComputed(entry.bucket, () => rulesOf(entry.bucket, pass, this.#deps))
    const pruned = rules.hasRegisters
      ? this.#pruneRegister(entry, partition, rules)
      : replica.maintenance.prune(entry, partition, rules)
    this.purged += pruned.purged
    if (pruned.unrecordedAtMs !== undefined)
      onUnrecordedExpiry?.({ partition, bucket: entry.bucket, key: entry.key }, steadyNow() - pruned.unrecordedAtMs)
    pass.due.note(leaf, pruned.againAtMs)
    if (!pruned.isWaiting) return

    const { heldUntilMs, stable } = rules
    if (heldUntilMs === undefined) {
      pass.due.markWaiting(leaf)
      return
    }
    pass.due.note(leaf, heldUntilMs - 2 * clockBoundMs)
    // Nothing is pruned until the peers report the actors that this node has retired, whatever the floor says.
    const awaitsRetirements = stable.retired < storage.clockOf(partition).retired
    if (awaitsRetirements) pass.due.markWaiting(leaf)
  }

  /**
   * Prunes a record of an atomic bucket. Only tombstones are purged, regardless of their timestamp, which is a ballot.
   * A deleted or expired register becomes a tombstone only through a Paxos round (atomic/sweeper.ts).
   */
  #pruneRegister(entry: MemtableEntry, partition: PartitionId, criteria: PruneCriteria): Pruned {
    const { replica, onExpiredRegister } = this.#deps
    const { bucket, key } = entry
    const [version] = decodeRecord(entry.bytes).versions
    const prune = (purgeBeforeMs: number): Pruned =>
      replica.maintenance.prune(entry, partition, {
        ...criteria,
        purgeBeforeMs,
        expiredBeforeMs: Infinity,
        mayMark: false,
      })
    if (!version?.content) return prune(Infinity)
    // A register only has its causal metadata stripped.
    const { isWaiting } = prune(-Infinity)
    const expiresAtMs = version.expiresAtMs ?? Infinity
    if (expiresAtMs < criteria.purgeBeforeMs) onExpiredRegister?.({ partition, bucket, key })
    return { purged: 0, isWaiting, againAtMs: expiresAtMs }
  }

  /** Whether the pass must stop after a pause, because it was aborted or its stable set may no longer be valid. */
  #isOutdated(partition: PartitionId, membersDigest: string, signal: AbortSignal): boolean {
    const isSame = this.#deps.clusterView()?.membersDigest === membersDigest
    return signal.aborted || !isSame || this.#deps.replica.isBootstrapping(partition)
  }
}

function rulesOf(
  bucket: string,
  { criteria, afterPull, clusterView, purgeFloorOf, isLost }: PartitionPass,
  { hintHorizon, clockBoundMs }: TombstoneGcDeps,
): BucketRules {
  const { settings, version } = clusterView.settingsOf(bucket)
  const policy = policyOf(settings)
  const isFinalized = version !== NOT_FINALIZED
  const held = purgeFloorOf(bucket)
  const { stable, expiredBeforeMs } = policy.purgesAfterPull ? afterPull : criteria
  return {
    ...criteria,
    stable: isLost && !settings.eviction ? DotSet.empty() : stable,
    expiredBeforeMs,
    heldFromMs: (hintHorizon?.heldFromMs(settings) ?? Infinity) - 2 * clockBoundMs,
    floor: held?.floor,
    recordsExpiry: settings.changesSeconds > 0 && policy.servedBy !== 'registers',
    heldUntilMs: held?.nextAtMs,
    mode: settings.conflict,
    mayMark: criteria.mayMark && isFinalized,
    hasRegisters: policy.servedBy === 'registers' && isFinalized,
  }
}
