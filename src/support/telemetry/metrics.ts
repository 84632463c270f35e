// Builds the Prometheus text of a node, reading the node only at scrape time. Invariant: label values come from bounded
// sets (members, partitions, route patterns, status classes), never from keys or from buckets that are not configured.

import type { RedisCounters } from './traffic.ts'
import type { Histogram } from 'node:perf_hooks'
import { Registry } from '@prometheus-io/client'
import { QuorateError } from '../../errors.ts'
import type { HintStatus, ProcessMetrics, RepairStatus, RingStatus } from '../schemas/status.ts'
import { LatencyRecorder, RouteLatency } from './latency.ts'
import { MetricSet, type Sample } from './metric-set.ts'
import { runtimeMetrics } from './runtime-metrics.ts'
import { addStatsMetrics } from './stats-metrics.ts'

/** The part of the node's interface that metrics are read from. */
export interface MetricsSource {
  readonly name: string
  readonly version: string
  readiness(): { readonly ready: boolean }
  readonly status: {
    hints(): HintStatus
    peers(): readonly { readonly name: string; readonly reachable: boolean }[]
    quotaUse?(): Promise<readonly { readonly bucket: string; readonly share: number; readonly ceilingShare: number }[]>
    repair(): RepairStatus
    ring(): RingStatus
    stats(): Record<string, unknown>
  }
}

export interface AdmissionMetrics {
  readonly running: number
  readonly waiting: number
  readonly oldestWaitMs: number
  readonly pausedConnections: number
  /** By reason. */
  readonly shed: Readonly<Record<string, number>>
}

type WatcherKind = 'watch' | 'changes'

export interface WatcherMetrics {
  readonly open: Readonly<Record<WatcherKind, number>>
  readonly max: number
  readonly streams: number
  readonly dropped: number
}

export interface Metrics {
  readonly contentType: string
  /** Returns the latency recorder of one route; the pattern becomes its label. */
  route(method: string, pattern: string): RouteLatency
  /** Counts a request that was refused with 429. */
  countOverloaded(): void
  /** Returns the counter of batch results. The series of `operations` exist at zero from the start. */
  batchOperations(operations: readonly string[]): (operation: string, status: number) => void
  /** The durations of the operations in batches that are not bulk work. */
  readonly batchLatency: LatencyRecorder
  /** Adds the metrics of watchers, and returns the counter of their responses. */
  watchers(read: () => WatcherMetrics): (kind: WatcherKind, status: number) => void
  scrape(): Promise<string>
}

const QUOTA_SERIES_MAX = 100

/** The routes that the availability and latency objectives cover. */
const OBJECTIVE_ROUTES = /^\/v1\/(?:kv|transactions)\//

/**
 * The status classes whose series exist at zero from the start. `rate()` needs two samples, so it cannot see the
 * requests that create a series. Any route can fail with 5xx; the objectives also divide by all the other classes of
 * their routes.
 */
function initialClasses(pattern: string): readonly number[] {
  return OBJECTIVE_ROUTES.test(pattern) ? [2, 3, 4, 5] : [5]
}

/** `readProcess` works before the node has started, unlike most of `source`. */
export function createMetrics(
  source: MetricsSource,
  readProcess: (() => ProcessMetrics) | null = null,
  readAdmission: (() => AdmissionMetrics) | null = null,
  readCertificate: () => { readonly expiresAtMs: number } | null = () => null,
  redis: RedisCounters | null = null,
  loopIntervals: Histogram | null = null,
): Metrics {
  const runtimeText = runtimeMetrics(loopIntervals)
  const routes: RouteLatency[] = []
  let overloaded = 0
  /** By operation, then by the first digit of the status. */
  const batched = new Map<string, number[]>()
  const batchLatency = new LatencyRecorder()
  let readWatchers: (() => WatcherMetrics) | null = null
  const watched: Record<WatcherKind, number[]> = { watch: [], changes: [] }

  return {
    contentType: Registry.PROMETHEUS_CONTENT_TYPE,
    route: (method, pattern) => {
      const latency = new RouteLatency(method, pattern, initialClasses(pattern))
      routes.push(latency)
      return latency
    },
    countOverloaded: () => {
      overloaded++
    },
    batchOperations: (operations) => {
      for (const operation of operations) batched.set(operation, [])
      return (operation, status) => {
        let counts = batched.get(operation)
        if (counts === undefined) batched.set(operation, (counts = []))
        countClass(counts, status)
      }
    },
    batchLatency,
    watchers: (read) => {
      readWatchers = read
      return (kind, status) => countClass(watched[kind], status)
    },
    scrape: async () => {
      const quotaUse = (await source.status.quotaUse?.()) ?? []
      const set = new MetricSet()
      set.gauge('quorate_build_info', 'Always 1; the labels give the version and the name of the node.', [
        [{ version: source.version, node: source.name }, 1],
      ])
      set.gauge('quorate_ready', '1 while this node serves requests.', source.readiness().ready ? 1 : 0)
      const certificate = readCertificate()
      set.gauge(
        'quorate_tls_certificate_expiry_timestamp_seconds',
        'When the certificate that the node serves, or the first of its issuers, expires. Absent without TLS.',
        certificate && certificate.expiresAtMs / 1000,
      )
      addHttp(set, routes, overloaded)
      if (redis !== null) addRedis(set, redis)
      if (readAdmission !== null) addAdmission(set, readAdmission())
      set.counter(
        'quorate_batch_operations_total',
        'Operations in batches, by the status class of their result; the batch itself counts as a 200.',
        [...batched].flatMap(([op, counts]) => samplesByClass({ op }, counts)),
      )
      set.histogram(
        'quorate_batch_operation_duration_seconds',
        'Time from the start of an operation in a batch to its result, except in large batches and those of low priority.',
        [{ labels: {}, histogram: batchLatency }],
      )
      if (readWatchers !== null) addWatchers(set, readWatchers(), watched)
      for (const add of [addHints, addPeers, addRepair, addPartitions]) ifStarted(() => add(set, source))
      set.gauge(
        'quorate_bucket_quota_used_ratio',
        `The size of a bucket in the whole cluster as a share of its quota, for the ${QUOTA_SERIES_MAX} fullest buckets.`,
        quotaUse.slice(0, QUOTA_SERIES_MAX).map(({ bucket, share }): Sample => [{ bucket }, share]),
      )
      set.gauge(
        'quorate_bucket_ceiling_used_ratio',
        'What the same buckets take as they are stored, deleted keys included, as a share of their ceilings.',
        quotaUse.slice(0, QUOTA_SERIES_MAX).map(({ bucket, ceilingShare }): Sample => [{ bucket }, ceilingShare]),
      )
      addStatsMetrics(set, { ...ifStarted(() => source.status.stats()), process: readProcess?.() })
      return `${await runtimeText()}\n${await set.text()}`
    },
  }
}

/** `counts` is indexed by the first digit of the status. */
function countClass(counts: number[], status: number): void {
  const digit = Math.floor(status / 100)
  counts[digit] = (counts[digit] ?? 0) + 1
}

function samplesBy(label: string, counts: Iterable<readonly [string, number]>): Sample[] {
  return Array.from(counts, ([name, count]) => [{ [label]: name }, count])
}

function samplesByClass(labels: Sample[0], counts: readonly number[]): Sample[] {
  return [2, 3, 4, 5].map((digit) => [{ ...labels, class: `${digit}xx` }, counts[digit] ?? 0])
}

function addWatchers(set: MetricSet, stats: WatcherMetrics, responses: Record<WatcherKind, number[]>): void {
  set.gauge(
    'quorate_watchers',
    'Open long polls and streams, of keys and of change feeds.',
    samplesBy('kind', Object.entries(stats.open)),
  )
  set.gauge('quorate_watchers_max', 'The limit on watchers of both kinds together.', stats.max)
  set.gauge('quorate_watch_streams', 'Watchers that are streams of server-sent events.', stats.streams)
  set.counter('quorate_watch_streams_dropped_total', 'Streams closed because their reader stalled.', stats.dropped)
  set.counter(
    'quorate_watch_responses_total',
    'Responses to watches and change feeds, of which the latency histogram counts only the 500s.',
    Object.entries(responses).flatMap(([kind, counts]) => samplesByClass({ kind }, counts)),
  )
}

/** A node that is still starting throws when asked; the scrape then shows the metrics that do exist. */
function ifStarted<T>(read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    if (error instanceof QuorateError) return null
    throw error
  }
}

function addHttp(set: MetricSet, routes: readonly RouteLatency[], overloaded: number): void {
  set.counter(
    'quorate_http_overloaded_total',
    'Requests refused with 429 because the node was overloaded; if quorate_admission_shed_total does not grow too, large values arrive too fast, or very slowly from many clients.',
    overloaded,
  )
  set.histogram(
    'quorate_http_request_duration_seconds',
    'Time from the arrival of the request headers to the end of the response.',
    routes.flatMap(({ method, route, byClass }) =>
      [...byClass].map(([statusClass, histogram]) => ({ labels: { method, route, class: statusClass }, histogram })),
    ),
  )
}

function addRedis(set: MetricSet, redis: RedisCounters): void {
  set.gauge('quorate_redis_connections', 'Open connections of Redis clients.', redis.connections)
  set.counter('quorate_redis_connections_total', 'Connections to the Redis port.', [
    [{ result: 'accepted' }, redis.accepted],
    [{ result: 'rejected' }, redis.rejected],
  ])
  set.counter('quorate_redis_commands_total', 'Redis commands received.', samplesBy('command', redis.commands))
  set.counter('quorate_redis_errors_total', 'Error replies to Redis clients.', samplesBy('code', redis.errors))
  set.counter(
    'quorate_redis_refused_total',
    'Redis commands that were refused as unsupported, invalid or beyond a limit.',
    [...redis.refused].map(([command, { count }]) => [{ command }, count]),
  )
  set.counter('quorate_redis_reads_total', 'Keys that Redis commands have read.', [
    [{ result: 'hit' }, redis.hits],
    [{ result: 'miss' }, redis.misses],
  ])
  set.histogram(
    'quorate_redis_command_duration_seconds',
    'Time from the start of a Redis command on keys to its reply; the result is failed only if the cluster is at fault.',
    [...redis.latency.byClass].map(([status, histogram]) => ({
      labels: { result: status === '5xx' ? 'failed' : 'ok' },
      histogram,
    })),
  )
}

function addAdmission(set: MetricSet, stats: AdmissionMetrics): void {
  const { running, waiting, oldestWaitMs, pausedConnections, shed } = stats
  set.gauge('quorate_admission_running', 'Admitted operations that have not finished.', running)
  set.gauge('quorate_admission_waiting', 'Operations that wait for admission.', waiting)
  set.gauge('quorate_admission_oldest_wait_seconds', 'Age of the oldest waiting operation.', oldestWaitMs / 1000)
  set.gauge('quorate_admission_paused_connections', 'Client connections that wait to be read.', pausedConnections)
  set.counter(
    'quorate_admission_shed_total',
    'Requests and batch operations that admission control refused or dropped.',
    samplesBy('reason', Object.entries(shed)),
  )
}

function addHints(set: MetricSet, source: MetricsSource): void {
  const { hints, bytes, bytesMax, targets } = source.status.hints()
  set.gauge('quorate_hints', 'Hints held for other members.', hints)
  set.gauge('quorate_hint_bytes', 'Size of the hints held.', bytes)
  set.gauge('quorate_hint_bytes_max', 'The quota for hints.', bytesMax)
  const oldestMs = targets.reduce((age, target) => Math.max(age, target.oldestMs), 0)
  set.gauge('quorate_hint_oldest_age_seconds', 'Age of the oldest hint; 0 without hints.', oldestMs / 1000)
  set.gauge(
    'quorate_hints_by_target',
    'Hints held for each member.',
    targets.map((target) => [{ target: target.node }, target.hints]),
  )
  set.gauge(
    'quorate_hint_oldest_age_seconds_by_target',
    'Age of the oldest hint for each member.',
    targets.map((target) => [{ target: target.node }, target.oldestMs / 1000]),
  )
}

function addPeers(set: MetricSet, source: MetricsSource): void {
  set.gauge(
    'quorate_peer_reachable',
    '1 while this node has a working link to the member.',
    source.status.peers().map(({ name, reachable }) => [{ peer: name }, reachable ? 1 : 0]),
  )
}

function addRepair(set: MetricSet, source: MetricsSource): void {
  const status = source.status.repair()
  set.counter('quorate_repair_rounds_total', 'Anti-entropy rounds.', status.rounds)
  set.counter('quorate_repair_round_failures_total', 'Anti-entropy rounds that failed.', status.roundFailures)
  set.counter('quorate_repair_comparisons_total', 'Partitions compared by anti-entropy.', status.comparisons)
  set.counter(
    'quorate_repair_keys_total',
    'Keys in which anti-entropy added or removed a live value.',
    status.keysRepaired,
  )
  set.counter('quorate_repair_sent_bytes_total', 'Bytes sent by anti-entropy.', status.bytesSent)
  set.counter('quorate_repair_received_bytes_total', 'Bytes received by anti-entropy.', status.bytesReceived)
  set.counter('quorate_read_repairs_total', 'Keys repaired by reads.', status.readRepairs)
  set.counter('quorate_collected_total', 'Tombstones and expired versions purged.', status.collected)
  set.gauge(
    'quorate_partitions_filling',
    'Partitions that this node is still bootstrapping; the number may fall only at the end of a rebuild.',
    status.filling,
  )
  set.gauge(
    'quorate_repair_oldest_comparison_age_seconds',
    'Longest time since an anti-entropy round with any peer, or since the start if there was none; absent without peers.',
    status.oldestComparisonMs === null ? null : status.oldestComparisonMs / 1000,
  )
  const synced = status.peers.filter(({ lastRoundMs }) => lastRoundMs !== null)
  set.gauge(
    'quorate_repair_last_round_age_seconds',
    'Time since the last anti-entropy round with the peer.',
    synced.map(({ node, lastRoundMs }) => [{ peer: node }, Number(lastRoundMs) / 1000]),
  )
  set.gauge(
    'quorate_repair_differing',
    'Partitions that differed in the last anti-entropy round with the peer.',
    synced.map(({ node, differing }) => [{ peer: node }, differing]),
  )
}

/**
 * A round covers every partition that two nodes share, so a partition's age is that of the oldest round with its other
 * replicas.
 */
function addPartitions(set: MetricSet, source: MetricsSource): void {
  const roundMs = new Map(source.status.repair().peers.map(({ node, lastRoundMs }) => [node, lastRoundMs]))
  const ring = ifStarted(() => source.status.ring())
  const names = ring?.members.map(({ name }) => name) ?? []
  const self = names.indexOf(source.name)
  const samples: Sample[] = []
  for (const [partition, replicas] of ring?.preferenceLists.entries() ?? []) {
    if (!replicas.includes(self)) continue
    const agesMs = replicas.filter((index) => index !== self).map((index) => roundMs.get(names[index] ?? '') ?? null)
    if (agesMs.length > 0 && !agesMs.includes(null))
      samples.push([{ partition }, Math.max(...agesMs.map(Number)) / 1000])
  }
  set.gauge(
    'quorate_partition_comparison_age_seconds',
    'Time since the partition was compared with all its other replicas; absent until it has been.',
    samples,
  )
}
