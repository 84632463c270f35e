// Lists one replica's keys of a bucket in some of its partitions, in (hash, key) order. Each key has a digest, so that
// the coordinator can tell whether the replicas agree. A partition holds the records of all buckets, so the scan
// filters raw bytes and yields to the event loop. An ordered bucket's index serves ranges in key order, and finds the
// keys of a rare prefix.
//
// Invariant: the member table and the bucket's settings were those of the request throughout the scan. Otherwise a
// partition may have been dropped meanwhile, or the keys may be in other partitions, and either would look empty.

import { isLockedVersion } from '../../core/atomic/register.ts'
import { liveOf } from '../../core/causality/attempts.ts'
import { type HybridClock, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { decodeRecord } from '../../core/causality/record.ts'
import { hash64FromHex, hexOf } from '../../core/hash64.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { EVERY_HASH, firstHashOf, keyHash } from '../../core/ring/key-hash.ts'
import { type PartitionId, partitionOf } from '../../core/ring/partition.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type {
  KeyRange,
  ListedKey,
  ListPosition,
  ScanReply,
  ScanRequest,
} from '../../support/protocol/listing-messages.ts'
import { comparePositions, type Memtable, type MemtableEntry, type RecordTest } from '../storage/memtable.ts'
import type { SortedKeys } from '../storage/sorted-keys.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import type { KeyIndexes } from './key-indexes.ts'
import { digestOf } from './partition-index.ts'
import type { ReplicaService } from './replica-service.ts'
import type { Refused } from './replica.ts'

export interface ListDeps {
  readonly memtable: Memtable
  readonly bootstrap: Pick<BootstrapState, 'isBootstrapping'>
  readonly service: Pick<ReplicaService, 'isResyncing' | 'synced'>
  readonly clusterView: () => ClusterView
  readonly keyIndexes: KeyIndexes
  readonly hybrid: HybridClock
  readonly clock: Clock
}

export type ScanResult = ScanReply | Refused

/** A scan yields after it has examined this many records, which takes a few milliseconds. */
export const RECORDS_PER_TURN = 32_768
/** A scan starts no further partition after this share of its budget, so that a large listing makes progress. */
const BUDGET_SHARE = 1 / 4

/** The most keys that one request takes from an index, in one turn. */
const INDEXED_KEYS_MAX = 2048
const INDEX_POLL_MS = 20
/** Sorts after every key, because 0xff never occurs in UTF-8. */
const ABOVE_ALL = Buffer.of(0xff)

/** Resolves once the listed state is durable. */
export async function listKeys(deps: ListDeps, request: ScanRequest, budgetMs: number): Promise<ScanResult> {
  if (request.range) return await listRange(deps, request, request.range, budgetMs)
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
  const few = refusal === null ? fewWithPrefix(deps, request) : null
  for (let i = 0; i < partitions.length && end === null && refusal === null; i++) {
    const partition = partitions[i] as PartitionId
    if (isLate) end = { hash: hexOf(firstHashOf(partitionOf(partition), ring.partitions)), key: '' }
    else {
      if (bootstrap.isBootstrapping(partition)) {
        bootstrapping.push(partition)
        if (!request.salvage) continue
      }
      if (service.isResyncing(partition, settings)) resyncing.push(partition)
      if (memtable.count(partition) === 0 || memtable.usageOf(bucket).keys === 0) continue
      for (const entry of few
        ? (few.get(partition) ?? [])
        : memtable.scanMatching(partition, i === 0 ? range : EVERY_HASH, isWanted)) {
        if (entry !== null && (i > 0 || !start || comparePositions(entry, start) > 0)) {
          const last = keys.length >= limit ? keys.at(-1) : undefined
          if (last) {
            end = { hash: last.hash, key: last.key }
            break
          }
          keys.push(...listed(entry, nowMs))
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

/** Nothing for a stub (a record with only causal history), which is equivalent to no record. */
function listed({ hash, key, bytes }: MemtableEntry, nowMs: number): ListedKey[] {
  const record = decodeRecord(bytes)
  const digest = digestOf(hash, record)
  if (digest === null) return []
  const live = record.versions.some(isLockedVersion) ? null : liveOf(record.versions, nowMs).length > 0
  return [{ hash: hexOf(hash), key, digest: hexOf(digest), live }]
}

/** The records with the prefix, by partition and in scan order. Null without an index, or if there are too many. */
function fewWithPrefix(deps: ListDeps, { bucket, prefix }: ScanRequest): Map<PartitionId, MemtableEntry[]> | null {
  const index = prefix === '' ? null : deps.keyIndexes.of(bucket)
  const keys =
    index && keysIn(index, prefix, { start: '', end: null, isDescending: false }, '').take(INDEXED_KEYS_MAX).toArray()
  if (!keys || keys.length === INDEXED_KEYS_MAX) return null
  const { ring, settingsOf } = deps.clusterView()
  const idOf = (key: string): PartitionId => ring.partitionIdOf(bucket, key, settingsOf(bucket).settings.n)
  const entries = keys.flatMap((key) => deps.memtable.peek(idOf(key), bucket, key) ?? [])
  return Map.groupBy(entries.sort(comparePositions), ({ key }) => idOf(key))
}

/** The keys that follow `after` in the range's order, or all keys in the range if `after` is empty. */
function keysIn(
  index: SortedKeys,
  prefix: string,
  { start, end, isDescending }: KeyRange,
  after: string,
): IteratorObject<string> {
  const lower = [prefix, start, ...(after && !isDescending ? [`${after}\0`] : [])].map((text) => Buffer.from(text))
  const upper = [...(end === null ? [] : [end]), ...(after && isDescending ? [after] : [])].map((text) =>
    Buffer.from(text),
  )
  const from = lower.reduce((a, b) => (a.compare(b) >= 0 ? a : b))
  const to = upper.reduce((a, b) => (a.compare(b) <= 0 ? a : b), Buffer.concat([Buffer.from(prefix), ABOVE_ALL]))
  return index.range(from, to, isDescending).map(String)
}

async function listRange(deps: ListDeps, request: ScanRequest, range: KeyRange, budgetMs: number): Promise<ScanResult> {
  const { memtable, bootstrap, service, clusterView, keyIndexes, hybrid, clock } = deps
  const { bucket, prefix, partitions, after, limit } = request
  const deadlineAt = clock.monotonic() + budgetMs
  while (keyIndexes.of(bucket) === null && clock.monotonic() + 2 * INDEX_POLL_MS < deadlineAt)
    await sleep(clock, INDEX_POLL_MS)
  const index = keyIndexes.of(bucket)
  const refusal = refusalOf(clusterView(), request)
  if (refusal || !index)
    return refusal ?? { type: 'refused', reason: index === null ? 'not-serving' : 'stale-settings' }
  const { ring, settingsOf } = clusterView()
  const { settings } = settingsOf(bucket)
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  const bootstrapping = partitions.filter((partition) => bootstrap.isBootstrapping(partition))
  const wanted = new Set(partitions).difference(new Set(request.salvage ? [] : bootstrapping))
  const resyncing = [...wanted].filter((partition) => service.isResyncing(partition, settings))
  const keys: ListedKey[] = []
  let end: ListPosition | null = null
  let [examined, last] = [0, '']
  for (const key of wanted.size === 0 ? [] : keysIn(index, prefix, range, after?.key ?? '')) {
    if (keys.length >= Math.max(1, limit) || examined++ === INDEXED_KEYS_MAX) {
      end = { hash: hexOf(keyHash(bucket, last)), key: last }
      break
    }
    const partition = ring.partitionIdOf(bucket, (last = key), settings.n)
    const entry = wanted.has(partition) ? memtable.peek(partition, bucket, key) : undefined
    if (entry) keys.push(...listed(entry, nowMs))
  }
  return await service.synced(
    { type: 'scan', keys, end, bootstrapping, resyncing },
    Math.max(0, deadlineAt - clock.monotonic()),
  )
}

export function refusalOf(
  view: ClusterView,
  { bucket, membersDigest, settingsVersion }: Pick<ScanRequest, 'bucket' | 'membersDigest' | 'settingsVersion'>,
): Refused | null {
  if (membersDigest !== view.membersDigest) return { type: 'refused', reason: 'stale-members' }
  return settingsVersion === view.settingsOf(bucket).version ? null : { type: 'refused', reason: 'stale-settings' }
}
