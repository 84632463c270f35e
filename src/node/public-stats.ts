// The JSON of `/v1/stats`. Its field names are public, and metrics are looked up by them, so each one is written out
// here: renaming an internal property must not change the response. The other public JSON shapes are the types in
// `api.ts`.

import type { HotKeyStats } from '../cache/hot-keys.ts'
import type { LeaseStats } from '../cache/leases.ts'
import { storedNameOf } from '../core/bucket-generation.ts'
import type { BucketTable } from '../core/membership/bucket-settings.ts'
import type { LinkCounters, Traffic } from '../link/counters.ts'
import type { LinkStatus } from '../link/links.ts'
import type { Evictor } from '../replica/eviction/evictor.ts'
import { INDEX_BYTES_PER_KEY } from '../storage/index-page.ts'
import type { RecoveryReport, Storage } from '../storage/storage.ts'
import type { LatencyHistogram } from '../telemetry/latency.ts'
import type { RepairStatus } from './api.ts'

type Json = Record<string, unknown>

export interface StatsSources {
  readonly storage: Storage
  readonly dataBytesMax: number
  readonly configured: BucketTable
  readonly evictor: Evictor
  readonly links: readonly LinkStatus[]
  readonly linkCounters: LinkCounters
  /** Seconds until a write has reached its last primary replica. */
  readonly replicationLatency: LatencyHistogram
  readonly repair: RepairStatus
  readonly hotKeys: HotKeyStats
  readonly leases: LeaseStats
  readonly clockOffsetMs: number | null
  readonly requestsInFlight: number
}

export function publicStats(sources: StatsSources): Json {
  const { bounds, counts, count, sum } = sources.replicationLatency
  return {
    storage: storageJson(sources.storage, sources.dataBytesMax),
    buckets: bucketsJson(sources),
    recovery: recoveryJson(sources.storage.recovery),
    links: sources.links.map(linkJson),
    traffic: trafficJson(sources.linkCounters),
    writes: { toLastHomeSeconds: { bounds, counts, count, sum } },
    repair: sources.repair,
    hotKeys: hotKeysJson(sources.hotKeys),
    leases: leasesJson(sources.leases),
    clock: { offsetMs: sources.clockOffsetMs },
    requestsInFlight: sources.requestsInFlight,
  }
}

function storageJson(storage: Storage, bytesMax: number): Json {
  const { stats, capacity } = storage
  const { exceeded, memory, disk } = capacity
  return {
    batches: stats.batches,
    entries: stats.entries,
    batchEntriesMax: stats.batchEntriesMax,
    bytesWritten: stats.bytesWritten,
    syncMsTotal: stats.syncMsTotal,
    syncMsMax: stats.syncMsMax,
    keys: stats.keys,
    bytes: stats.bytes,
    addressesUsed: stats.addressesUsed,
    hints: stats.hints,
    hintBytes: stats.hintBytes,
    logBytes: stats.walBytes,
    segments: stats.segments,
    pendingBytes: stats.pendingBytes,
    checkpoints: stats.checkpoints,
    checkpointBytes: stats.checkpointBytes,
    bytesMax,
    full: capacity.full,
    fullReason: capacity.fullReason,
    lacks: {
      memory: exceeded.memory,
      disk: exceeded.disk,
      log: exceeded.log,
      checkpoint: exceeded.checkpoint,
      pace: exceeded.pace,
    },
    memory: {
      bytesMax: memory.bytesMax,
      residentBytes: memory.residentBytes,
      dataBytes: memory.dataBytes,
      overheadBytes: memory.overheadBytes,
      keptBytes: memory.keptBytes,
    },
    disk: disk && {
      bytesMax: disk.bytesMax,
      usedBytes: disk.usedBytes,
      reserveBytes: disk.reserveBytes,
      freeBytes: disk.freeBytes,
      totalBytes: disk.totalBytes,
    },
  }
}

/** Only configured buckets are listed, because any client can create others without limit. */
function bucketsJson({ storage, configured, evictor }: StatsSources): Json[] {
  return [...configured.keys()].sort().map((name) => {
    const stored = storedNameOf(name, configured.get(name)?.generation ?? 0)
    const { keys, bytes } = storage.memtable.usageOf(stored)
    const cache = evictor.of(stored)
    if (!cache) return { name, keys, bytes: bytes + keys * INDEX_BYTES_PER_KEY + storage.hints.bytesOf(stored) }
    const { evicted, expired, invalidated } = cache.removals
    const { hits, misses } = cache.reads
    return {
      name,
      keys,
      bytes: cache.bytes,
      maxBytes: cache.settings.maxBytes,
      evicted,
      expired,
      invalidated,
      hits,
      misses,
    }
  })
}

function hotKeysJson(stats: HotKeyStats): Json {
  return {
    keys: stats.keys,
    hottestPerSecond: stats.hottestPerSecond,
    coalescedReads: stats.coalescedReads,
    localCacheHits: stats.localCacheHits,
    localCacheBytes: stats.localCacheBytes,
  }
}

function leasesJson(stats: LeaseStats): Json {
  return {
    granted: stats.granted,
    early: stats.early,
    lost: stats.lost,
    staleReads: stats.staleReads,
    negativeReads: stats.negativeReads,
    waits: stats.waits,
    waitsRefused: stats.waitsRefused,
    waiters: stats.waiters,
  }
}

function recoveryJson(recovery: RecoveryReport): Json {
  return {
    isNew: recovery.isNew,
    wasClean: recovery.wasClean,
    damaged: recovery.corrupted.map(({ file, offset, bytes, what }) => ({ file, offset, bytes, what })),
    tornBytes: recovery.tornBytes,
    keys: recovery.keys,
    hints: recovery.hints,
    elapsedMs: recovery.elapsedMs,
  }
}

function linkJson(link: LinkStatus): Json {
  return {
    member: link.member,
    storage: link.storage,
    remote: link.remote,
    initiatedHere: link.initiatedHere,
    encrypted: link.encrypted,
    heardAt: link.heardAt,
    rttMs: link.rttMs,
    offsetMs: link.offsetMs,
    inFlight: link.inFlight,
    inbound: link.inbound,
    pendingBytes: link.pendingBytes,
  }
}

function trafficJson(counters: LinkCounters): Json {
  return {
    opened: counters.opened,
    dials: counters.dials,
    timeouts: counters.timeouts,
    overloads: counters.overloads,
    handlerErrors: counters.handlerErrors,
    closed: Object.fromEntries(counters.closed),
    sent: framesJson(counters.sent),
    received: framesJson(counters.received),
  }
}

function framesJson(byType: ReadonlyMap<string, Traffic>): Json {
  return Object.fromEntries([...byType].map(([type, { frames, bytes }]) => [type, { frames, bytes }]))
}
