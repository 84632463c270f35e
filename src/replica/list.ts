// Lists one replica's keys of a bucket in one partition, in (hash, key) order. Each key has a digest, so that the
// coordinator can tell whether the replicas agree.

import { liveOf } from '../core/causality/attempts.ts'
import type { HybridClock } from '../core/causality/hybrid-clock.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { decodeRecord } from '../core/causality/record.ts'
import { hash64FromHex, hexOf } from '../core/hash64.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { Clock } from '../ports/clock.ts'
import type { ListReply } from '../protocol/messages.ts'
import type { Storage } from '../storage/storage.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import { digestOf } from './partition-index.ts'

export interface ListQuestion {
  readonly bucket: string
  readonly partition: PartitionId
  readonly prefix: string
  readonly after: { readonly hash: string; readonly key: string } | null
  readonly limit: number
}

export function listKeys(
  deps: {
    readonly storage: Storage
    readonly bootstrap: BootstrapState
    readonly hybrid: HybridClock
    readonly clock: Clock
  },
  question: ListQuestion,
): ListReply {
  const { bucket, partition, prefix, after, limit } = question
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  const keys: ListReply['keys'][number][] = []
  const hash = after && hash64FromHex(after.hash)
  const position = hash && after ? { hash, key: after.key, bucket } : null
  for (const entry of deps.storage.memtable.scan(partition, position)) {
    if (entry.bucket !== bucket || !entry.key.startsWith(prefix)) continue
    if (keys.length === limit)
      return { type: 'list', bootstrapping: deps.bootstrap.isBootstrapping(partition), keys, more: true }
    const record = decodeRecord(entry.bytes)
    const digest = digestOf(entry.hash, record)
    const live = liveOf(record.versions, nowMs).length > 0
    // Skip stubs (records with only causal history), which are equivalent to no record.
    if (digest !== null) keys.push({ hash: hexOf(entry.hash), key: entry.key, digest: hexOf(digest), live })
  }
  return { type: 'list', bootstrapping: deps.bootstrap.isBootstrapping(partition), keys, more: false }
}
