// Reads what each node holds directly from its memory. Checkers compare receipts and acknowledgements with this ground
// truth.

import type { Ring } from '../../core/ring/ring.ts'
import { type KeyRecord, knows } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import type { Dot } from '../../core/causality/dot.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import type { KeyHistory } from './history.ts'
import type { Host, SimulatedCluster } from '../simulated-cluster.ts'

export function recordAt(storage: Storage, key: KeyHistory): KeyRecord | null {
  const entry = storage.memtable.get(key.partition, key.bucket, key.key)
  return entry ? decodeRecord(entry.bytes) : null
}

/** Whether a primary has received the version: it holds it, holds a version that superseded it, or has purged it. */
export function primaryKnows(storage: Storage, key: KeyHistory, dot: Dot): boolean {
  const clock = storage.clockOf(key.partition)
  // The clock nearly always has the dot, which saves decoding the record.
  if (clock.has(dot)) return true
  const record = recordAt(storage, key)
  return record !== null && knows(record, clock, dot)
}

export function hintHolds(storage: Storage, key: KeyHistory, dot: Dot): boolean {
  return storage.hints.get(key).some((hint) => hint.keyState.seen.has(dot))
}

/** The host's current storage, and those of its runs that ended at or after `since`. */
export function storagesSince(host: Host, since: number): Storage[] {
  const running = host.node?.components?.storage
  const departed = host.departed.filter(({ at }) => at >= since).map(({ storage }) => storage)
  return running ? [...departed, running] : departed
}

/** The host's current storage or, if it is down, the storage of its last run. */
export function storageOf(host: Host): Storage | undefined {
  return host.node?.components?.storage ?? host.departed.at(-1)?.storage
}

/** The key's primaries in the newest ring that any running node has. */
export function primariesOf(cluster: SimulatedCluster, key: KeyHistory): readonly string[] {
  return latestRing(cluster)?.primaries(key.partition) ?? []
}

/** Those primaries of the key that serve reads. */
export function readersOf(cluster: SimulatedCluster, key: KeyHistory): readonly string[] {
  return latestRing(cluster)?.quorumsOf(key.partition).readers ?? []
}

/** The ring of each running node. */
export function ringsOf({ hosts }: SimulatedCluster): Ring[] {
  return hosts.flatMap(({ node }) => node?.components?.membership.ring ?? [])
}

export function latestRing(cluster: SimulatedCluster): Ring | undefined {
  let latest: Ring | undefined
  for (const ring of ringsOf(cluster)) if (latest === undefined || stepsTo(ring) > stepsTo(latest)) latest = ring
  return latest
}

function stepsTo({ version, pending }: Ring): number {
  return 3 * version + (pending === null ? 0 : pending.isRead ? 2 : 1)
}
