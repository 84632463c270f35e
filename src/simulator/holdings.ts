// Who holds what, read from the nodes' memory: the ground truth that receipts and acknowledgements are measured by. Reads only.

import type { Ring } from '../core/ring/ring.ts'
import { decodeRecord, type KeyRecord, knows } from '../core/causality/record.ts'
import type { Dot } from '../core/causality/dot.ts'
import type { Storage } from '../storage/storage.ts'
import type { KeyHistory } from './history.ts'
import type { Host, SimulatedCluster } from './simulated-cluster.ts'

export function recordAt(storage: Storage, key: KeyHistory): KeyRecord | null {
  const entry = storage.memtable.get(key.partition, key.bucket, key.key)
  return entry ? decodeRecord(entry.bytes) : null
}

/** As a home: holds the version, or what superseded it, or has collected it. */
export function primaryKnows(storage: Storage, key: KeyHistory, dot: Dot): boolean {
  const clock = storage.clockOf(key.partition)
  // Nearly always: then its record need not be read.
  if (clock.has(dot)) return true
  const record = recordAt(storage, key)
  return record !== null && knows(record, clock, dot)
}

export function hintHolds(storage: Storage, key: KeyHistory, dot: Dot): boolean {
  return storage.hints.get(key).some((hint) => hint.keyState.seen.has(dot))
}

/** The storage that runs on a host, and those whose runs ended since. */
export function storagesSince(host: Host, since: number): Storage[] {
  const running = host.node?.components?.storage
  const departed = host.departed.filter(({ at }) => at >= since).map(({ storage }) => storage)
  return running ? [...departed, running] : departed
}

/** That of the last run, if the host is down. */
export function storageOf(host: Host): Storage | undefined {
  return host.node?.components?.storage ?? host.departed.at(-1)?.storage
}

/** The homes of a key, as every node computes them that has heard of the latest change. */
export function primariesOf(cluster: SimulatedCluster, key: KeyHistory): readonly string[] {
  return latestRing(cluster)?.primaries(key.partition) ?? []
}

/** Of these, who answers reads. */
export function readersOf(cluster: SimulatedCluster, key: KeyHistory): readonly string[] {
  return latestRing(cluster)?.quorumsOf(key.partition).readers ?? []
}

function latestRing(cluster: SimulatedCluster): Ring | undefined {
  let latest: Ring | undefined
  for (const { node } of cluster.hosts) {
    const ring = node?.components?.membership.ring
    if (ring && (latest === undefined || stepsTo(ring) > stepsTo(latest))) latest = ring
  }
  return latest
}

function stepsTo({ version, pending }: Ring): number {
  return 3 * version + (pending === null ? 0 : pending.isRead ? 2 : 1)
}
