// Lists one replica's keys of a bucket in some of its partitions, in (hash, key) order. Each key has a digest, so that the
// coordinator can tell whether the replicas agree. A partition holds the records of all buckets, so the scan filters raw
// bytes and yields to the event loop.
//
// Invariant: the member table and the bucket's settings were those of the request throughout the scan. Otherwise a
// partition may have been dropped meanwhile, or the keys may be in other partitions, and either would look empty.

import { liveOf } from '../core/causality/attempts.ts'
import { type HybridClock, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { decodeRecord } from '../core/causality/record.ts'
import { hash64FromHex, hexOf } from '../core/hash64.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { EVERY_HASH, firstHashOf } from '../core/ring/key-hash.ts'
import { type PartitionId, partitionOf } from '../core/ring/partition.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { ListedKey, ListPosition, ScanReply, ScanRequest } from '../protocol/listing-messages.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { comparePositions, type Memtable, type RecordTest } from '../storage/memtable.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import { digestOf } from './partition-index.ts'
import type { ReplicaService } from './replica-service.ts'

export interface ListDeps {
  readonly memtable: Memtable
  readonly bootstrap: Pick<BootstrapState, 'isBootstrapping'>
  readonly service: Pick<ReplicaService, 'isResyncing' | 'synced'>
  readonly clusterView: () => ClusterView
  readonly hybrid: HybridClock
  readonly clock: Clock
}

export type ListResult = ScanReply | { readonly type: 'refused'; readonly reason: RefusalReason }

/** A scan yields after it has examined this many records, which takes a few milliseconds. */
export const RECORDS_PER_TURN = 32_768
/** A scan begins no further partition after this share of its budget, so that a listing of a large table makes progress. */
const BUDGET_SHARE = 1 / 4

/** Resolves once the listed state is durable. */
export async function listKeys(deps: ListDeps, request: ScanRequest, budgetMs: number): Promise<ListResult> {
  const { memtable, bootstrap, service, clusterView, hybrid, clock } = deps
  const { bucket, partitions, after, limit } = request
  const startedAt = clock.monotonic()
  const { ring, settingsOf } = clusterView()
  const { settings } = settingsOf(bucket)
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  const prefix = Buffer.from(request.prefix)
  const hash = after && hash64FromHex(after.hash)
  const start = hash && after && { hash, key: after.key, bucket }
  const range = start ? { ...EVERY_HASH, from: start.hash.hi } : EVERY_HASH
  const keys: ListedKey[] = []
  const bootstrapping: PartitionId[] = []
  const resyncing: PartitionId[] = []
  let end: ListPosition | null = null
  let examined = 0
  const isWanted: RecordTest = (buffer, recordAt, _bytes, bucketOfRecord, keyAt) => {
    examined++
    if (bucketOfRecord !== bucket || recordAt - keyAt < prefix.length) return false
    for (let i = 0; i < prefix.length; i++) if (buffer[keyAt + i] !== prefix[i]) return false
    return true
  }
  let refusal = refusalOf(clusterView(), request)
  let isLate = false
  for (let i = 0; i < partitions.length && end === null && refusal === null; i++) {
    const partition = partitions[i] as PartitionId
    if (isLate) end = { hash: hexOf(firstHashOf(partitionOf(partition), ring.partitions)), key: '' }
    else if (bootstrap.isBootstrapping(partition)) bootstrapping.push(partition)
    else {
      if (service.isResyncing(partition, settings)) resyncing.push(partition)
      if (memtable.count(partition) === 0 || memtable.usageOf(bucket).keys === 0) continue
      for (const entry of memtable.scanMatching(partition, i === 0 ? range : EVERY_HASH, isWanted)) {
        if (entry !== null && (i > 0 || !start || comparePositions(entry, start) > 0)) {
          const last = keys.length >= limit ? keys.at(-1) : undefined
          if (last) {
            end = { hash: last.hash, key: last.key }
            break
          }
          const record = decodeRecord(entry.bytes)
          const digest = digestOf(entry.hash, record)
          const live = liveOf(record.versions, nowMs).length > 0
          // Skip stubs (records with only causal history), which are equivalent to no record.
          if (digest !== null) keys.push({ hash: hexOf(entry.hash), key: entry.key, digest: hexOf(digest), live })
        }
        if (examined >= RECORDS_PER_TURN) await pause()
      }
      if (examined >= RECORDS_PER_TURN) await pause()
    }
  }
  if (refusal !== null) return refusal
  const leftMs = budgetMs - (clock.monotonic() - startedAt)
  return await service.synced({ type: 'scan', keys, end, bootstrapping, resyncing }, Math.max(0, leftMs))

  async function pause(): Promise<void> {
    await sleep(clock, 0)
    examined = 0
    refusal ??= refusalOf(clusterView(), request)
    isLate = clock.monotonic() - startedAt > budgetMs * BUDGET_SHARE
  }
}

function refusalOf(view: ClusterView, { bucket, membersDigest, settingsVersion }: ScanRequest): ListResult | null {
  if (membersDigest !== view.membersDigest) return { type: 'refused', reason: 'stale-members' }
  return settingsVersion === view.settingsOf(bucket).version ? null : { type: 'refused', reason: 'stale-settings' }
}
