// Derives a run's plan from its seed: the cluster's size and settings, the clients and the kinds of faults. A plan
// never allows more losses than the guarantees tolerate for its W.

import type { BucketSettings, Level } from '../../core/membership/bucket-settings.ts'
import { DEFAULT_BUCKET } from '../../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import {
  DEFAULT_REPAIR_OPTIONS,
  DEFAULT_TIMINGS,
  type RepairOptions,
  type NodeLimits,
  type NodeTimings,
} from '../../server/node/options.ts'
import type { Pools } from '../../server/service/admission.ts'
import type { ValueLimits } from '../../dynamo/storage/values/value-store.ts'
import { SeededRandom } from '../machines/seeded-random.ts'

/**
 * How a client uses contexts. A `session` client sends the union of all contexts it has received, on reads too, and
 * mostly uses its own key. A `pipeline` client sends requests on several keys at once, and ignores contexts in `lww`
 * buckets, as a Redis client does. A `mirror` writes only with the epoch of a standby.
 */
export type ContextStrategy = 'session' | 'careful' | 'blind' | 'stale' | 'latest' | 'pipeline' | 'mirror'

/** The buckets of the workloads in `scripts/simulator`. That of a data type is named after the type. */
export const ATOMIC_BUCKET = 'atomic'
export const DATA_TYPES = ['counter', 'set', 'map'] as const

export interface PlannedBucket {
  readonly name: string
  readonly settings: BucketSettings
  readonly keys: readonly string[]
}

const FAULT_KINDS = [
  'kill',
  'power-cut',
  'crash-at-io',
  'pause',
  'isolate',
  'split',
  'long-split',
  'ring',
  'bridge',
  'one-way',
  'flapping',
  'slow-link',
  'slow-node',
  'slow-disk',
  'lossy-network',
  'duplicates',
  'resets',
  'corrupted-bytes',
  'refused-connections',
  'broken-link',
  'fragments',
  'impaired-links',
  'graceful-stop',
  'clock-jump',
  'failed-sync',
  'full-disk',
  'restart-all',
  'hostile-peer',
  'repair-now',
  'wipe',
  'bit-rot',
  'misdirected-write',
  'failed-read',
  'lost-record',
  'old-disk',
  'clone',
  'burst',
  'hot-key',
  'sibling-flood',
  'huge-values',
] as const

/**
 * Membership changes, added in some seeds. `split-minds` rarely catches a change in progress but is the most revealing,
 * so it has three times the weight.
 */
const MEMBER_KINDS = ['join', 'leave', 'replace', 'reweigh', 'split-minds', 'split-minds', 'split-minds'] as const

/**
 * Added in the seeds with lost disks that have membership changes or three nodes. With three, no fallback's hint hides a
 * loss.
 */
const REMOVAL_KINDS = ['remove', 'remove', 'remove'] as const

/** Added in some seeds. */
const BUCKET_KINDS = ['settings'] as const

/** Added in some seeds with anti-entropy, because nothing else repairs the generations that follow a deletion. */
const DELETION_KINDS = ['bucket-deletion', 'bucket-deletion', 'bucket-deletion'] as const

/**
 * Added in more seeds if the cluster has fallbacks, because sloppy availability is checked only on routes that have
 * long been free of faults.
 */
const LONG_KINDS = ['long-split'] as const

/** Only in some seeds, because each step widens the tolerance for expiry times. */
const CLOCK_KINDS = ['clock-step', 'all-clocks-step', 'all-clocks-step'] as const

/** Added in the seeds that have a bucket with eviction. */
const EVICTION_KINDS = ['memory-pressure', 'missed-eviction', 'missed-eviction'] as const

/** Added in the seeds that have a bucket with `memory` durability. */
const VOLATILE_KINDS = ['forgetful-quorum', 'forgetful-quorum'] as const

/** Added in the seeds that have values on disk. */
export const VALUE_KINDS = ['value-placement', 'slow-value-files', 'slow-value-files', 'slow-wal'] as const

/**
 * Added in most of the seeds that have values on disk and anti-entropy. Nothing else replaces a damaged version that is
 * also outdated.
 */
export const VALUE_DAMAGE_KINDS = ['value-rot', 'value-rot', 'value-file-loss', 'value-file-loss'] as const

/** Added by `strain-plan.ts`. */
const STRAIN_KINDS = ['slow-member', 'filling-disks', 'machine-crash', 'machine-isolation'] as const

/** Added by `full-plan.ts`. */
export const UNSENT_KINDS = ['pause-before-send', 'kill-before-send'] as const

/** Added by `quota-plan.ts`. */
export const QUOTA_KINDS = ['quota', 'standby'] as const

export const EVERY_FAULT_KIND = [
  ...FAULT_KINDS,
  ...STRAIN_KINDS,
  ...UNSENT_KINDS,
  ...QUOTA_KINDS,
  ...MEMBER_KINDS,
  ...REMOVAL_KINDS,
  ...BUCKET_KINDS,
  ...DELETION_KINDS,
  ...CLOCK_KINDS,
  ...EVICTION_KINDS,
  ...VOLATILE_KINDS,
  ...VALUE_KINDS,
  ...VALUE_DAMAGE_KINDS,
] as const

export type FaultKind = (typeof EVERY_FAULT_KIND)[number]

/** Faults that destroy copies. At most W − 1 of them occur between two completed repairs. */
const DESTRUCTIVE: ReadonlySet<FaultKind> = new Set([
  'wipe',
  'bit-rot',
  'misdirected-write',
  'failed-read',
  'lost-record',
  'old-disk',
])

/** Faults that need a disk. */
const OF_DISKS: ReadonlySet<FaultKind> = new Set([
  'power-cut',
  'crash-at-io',
  'slow-disk',
  'failed-sync',
  'full-disk',
  'restart-all',
  'clone',
])

/** Whether the plan may lose whole disks. Clients then never ask for W=1, which would not survive that. */
export function losesDisks({ faults }: Pick<SeedPlan, 'faults'>): boolean {
  return (['wipe', 'bit-rot', 'misdirected-write', 'failed-read'] as const).some((kind) => faults.includes(kind))
}

export interface FollowerPlan {
  /** The bucket that is listed in order. Unless its settings say so, it becomes `ordered` during the run. */
  readonly listed: string | null
  readonly watchers: number
  /** The mean pause between a follower's requests. */
  readonly meanPauseMs: number
}

export interface SeedPlan {
  readonly seed: number
  readonly nodes: number
  /** If set, the nodes are processes on this many machines. */
  readonly machines?: number
  /** Replaces the limits of admission control. */
  readonly pools?: Pools
  /** The number of partitions (Q). */
  readonly partitions: number
  /** No node has a disk. */
  readonly memory: boolean
  readonly secrets: readonly string[]
  readonly buckets: readonly PlannedBucket[]
  readonly repairOptions: RepairOptions
  readonly strategies: readonly ContextStrategy[]
  /** Keys are drawn with weights 1/rank^skew. */
  readonly skew: number
  readonly faults: readonly FaultKind[]
  readonly meanFaultIntervalMs: number
  readonly meanFaultDurationMs: number
  readonly meanThinkMs: number
  readonly operationsMin: number
  readonly faultsMin: number
  /** How many disks, or diskless processes, may be lost at a time. */
  readonly lossesMax: number
  /** Whether the nodes run with `--remove-after`. By default they do if a fault removes members. */
  readonly removesDeadHosts?: boolean
  /** The largest offset of a wall clock from true time, in either direction. */
  readonly clockOffsetMsMax: number
  /** Replaces the bound on the replies that a node awaits from one peer (G14). */
  readonly inFlightMax?: number
  /** Whether a bucket has about a thousand keys, which a listing must not read in tiny pages. */
  readonly hasManyKeys?: boolean
  /** Replaces each node's budget for snapshots. */
  readonly snapshotBytesMax?: number
  readonly hintBytesMax: number
  readonly bytesMax: number
  readonly siblingsMax: number
  /** Requests may ask for their own R, W and sloppy. */
  readonly ownLevels: boolean
  readonly sloppyAllowed: boolean
  readonly valueBytesMax: number
  /** Timings that vary between seeds. */
  readonly timings: Partial<NodeTimings>
  readonly files: Pick<NodeLimits, 'segmentBytesMax' | 'checkpointBytesMin'>
  /** Null for the defaults, with which values move to disk only if `bytesMax` is small. */
  readonly valueLimits: ValueLimits | null
  /** Null if nothing lists in order, watches or follows a feed. */
  readonly followers: FollowerPlan | null
  /** Whether the run ends with clients that retry as the Node client does (`retries/run.ts`). */
  readonly retriesWrites?: boolean
  /** Larger messages are sent in parts, and frame faults do not apply to parts. */
  readonly partBytes: number
  /**
   * Exercises the batch paths: requests that start together share a batch, few use `explain` (which bypasses the fast
   * path), and even a single read or write is sent to a replica as a batch.
   */
  readonly pipelined: boolean
  /**
   * A negative value retires actors even when there are few. At 1000 none is ever retired, as in a newly formed
   * cluster.
   */
  readonly endedActorsMax: number
}

/** The plan without followers and values on disk. The other workloads start from it. */
export function basePlanOf(seed: number): SeedPlan {
  const random = new SeededRandom(`plan ${seed}`)
  const nodes = random.pick([3, 3, 4, 5, 5, 5, 6, 7, 9])
  const memory = random.chance(0.12)
  const destructive = memory || random.chance(0.4)
  const repairOptions = repairOptionsOf(random, destructive)
  const sloppyAllowed = repairOptions.handoff && !random.chance(0.15)
  const buckets = bucketsOf(random, nodes, { destructive, sloppyAllowed, memory })
  // Hints of a bucket with eviction may be dropped, so its replicas converge only through anti-entropy.
  const caches = repairOptions.antiEntropy ? cacheBucketsOf(random.fork('eviction'), { sloppyAllowed, memory }) : []
  const lossesMax =
    Math.min(...buckets.map(({ settings }) => effectiveQuorum(settings.w, Math.min(settings.n, nodes)))) - 1
  // Membership changes need anti-entropy, which streams the data to new primaries.
  const areStable = !repairOptions.antiEntropy || !random.fork('members').chance(0.35)
  const hasFallbacks = buckets.some(({ settings }) => settings.sloppy && settings.n < nodes)
  const pipelined = random.fork('pipelined').chance(0.35)
  const faults = [
    ...faultsOf(random, { destructive, memory, repairOptions, lossesMax }),
    ...(areStable ? [] : MEMBER_KINDS),
    ...(hasFallbacks && random.fork('long').chance(0.4) ? LONG_KINDS : []),
    ...(random.fork('buckets').chance(0.3) ? BUCKET_KINDS : []),
    ...(repairOptions.antiEntropy && random.fork('deletions').chance(0.3) ? DELETION_KINDS : []),
    ...(random.fork('clock steps').chance(0.25) ? CLOCK_KINDS : []),
    ...(caches.length > 0 ? EVICTION_KINDS : []),
    ...([...buckets, ...caches].some(({ settings }) => settings.durability === 'memory') ? VOLATILE_KINDS : []),
  ]
  if ((!areStable || nodes === 3) && !memory && losesDisks({ faults })) faults.push(...REMOVAL_KINDS)
  return {
    seed,
    nodes,
    partitions: random.pick([8, 16, 32]),
    memory,
    secrets: random.chance(0.2) ? ['old secret of the simulated cluster', 'another one'] : [],
    buckets: [...buckets, ...caches],
    repairOptions,
    strategies: [
      'session',
      ...Array.from({ length: random.integer(3, 6) }, () =>
        random.pick<ContextStrategy>(['session', 'careful', 'careful', 'blind', 'stale', 'latest']),
      ),
      ...(pipelined ? (['pipeline'] as const) : []),
    ],
    skew: random.pick([0.5, 1, 1.5]),
    faults,
    meanFaultIntervalMs: random.pick([350, 700, 1200]),
    meanFaultDurationMs: random.pick([500, 1200, 2500]),
    meanThinkMs: random.pick([40, 100, 200]),
    operationsMin: random.integer(220, 300),
    faultsMin: random.integer(10, 14),
    lossesMax,
    clockOffsetMsMax: random.pick([0, 20, 100, 240]),
    hintBytesMax: random.chance(0.15) ? 2_000 : 1 << 20,
    bytesMax: random.chance(0.1) && !memory ? 12_000 : 1 << 26,
    siblingsMax: random.chance(0.15) ? 4 : 100,
    ownLevels: random.chance(0.7),
    sloppyAllowed,
    partBytes: random.fork('parts').pick([1 << 10, 64 << 10]),
    pipelined,
    endedActorsMax: random.fork('lives').pick([-1000, -1000, 0, 1000]),
    valueBytesMax: random.pick([60, 300, 3000]),
    valueLimits: null,
    followers: null,
    ...constantsOf(random.fork('constants')),
  }
}

/**
 * With fast failure detection, most faults break links. With the production timings, most faults end first and requests
 * wait them out.
 */
const DETECTIONS = [
  { heartbeatMs: 100, failureTimeoutMs: 500 },
  { heartbeatMs: 250, failureTimeoutMs: 750 },
  { heartbeatMs: 400, failureTimeoutMs: 1000 },
  { heartbeatMs: DEFAULT_TIMINGS.heartbeatMs, failureTimeoutMs: DEFAULT_TIMINGS.failureTimeoutMs },
] as const

function constantsOf(random: SeededRandom): Pick<SeedPlan, 'timings' | 'files'> {
  const segmentBytesMax = random.pick([16 << 10, 64 << 10, 256 << 10])
  return {
    timings: {
      antiEntropyIntervalMs: random.pick([800, 1500, 3000]),
      purgeIntervalMs: random.pick([400, 1000, 2000]),
      hintIntervalMs: random.pick([100, 200, 500]),
      hedgeMs: random.pick([20, 60, 150]),
      repairBudgetMs: random.pick([500, 1000]),
      ...random.pick(DETECTIONS),
    },
    files: { segmentBytesMax, checkpointBytesMin: 2 * segmentBytesMax },
  }
}

/** Disables some repair mechanisms, provided that the remaining ones are sufficient. */
function repairOptionsOf(random: SeededRandom, destructive: boolean): RepairOptions {
  // Only anti-entropy restores destroyed copies.
  const unlessDestructive = (...means: (keyof RepairOptions)[]): (keyof RepairOptions)[] => (destructive ? [] : means)
  const off = random.pick<readonly (keyof RepairOptions)[]>([
    [],
    [],
    ['readRepair'],
    ['handoff'],
    unlessDestructive('antiEntropy'),
    unlessDestructive('antiEntropy', 'handoff'),
  ])
  return {
    ...DEFAULT_REPAIR_OPTIONS,
    readAllRate: random.pick([0, 0.1, 1]),
    readRepair: !off.includes('readRepair'),
    handoff: !off.includes('handoff'),
    antiEntropy: !off.includes('antiEntropy'),
  }
}

function bucketsOf(
  random: SeededRandom,
  nodes: number,
  given: { destructive: boolean; sloppyAllowed: boolean; memory: boolean },
): PlannedBucket[] {
  const { destructive, sloppyAllowed, memory } = given
  const sloppy = sloppyAllowed && random.chance(0.7)
  // Keys mix ASCII, Latin-1 and CJK characters, which take different encoding paths.
  const keys = (prefix: string): string[] =>
    Array.from({ length: random.integer(2, 5) }, (_, i) => `${prefix}${['', 'é', '漢'][i % 3]}${i}`)
  const buckets: PlannedBucket[] = [
    { name: 'siblings', settings: { ...DEFAULT_BUCKET, sloppy }, keys: keys('s') },
    { name: 'última', settings: { ...DEFAULT_BUCKET, conflict: 'lww', sloppy }, keys: keys('l') },
  ]
  if (random.chance(0.5)) {
    const n = random.pick(destructive ? [3, 3, 5] : [1, 2, 3, 5])
    const effective = Math.min(n, nodes)
    const leastW = destructive ? Math.min(2, effective) : 1
    const w = random.integer(leastW, effective + 1)
    // Prefer overlapping quorums, because freshness can be checked only for those.
    const r: Level = random.chance(0.7)
      ? Math.min(effective, effective - w + 1 + random.integer(0, 2))
      : random.pick<Level>(['one', 'quorum', 'all'])
    const conflict = random.chance(0.7) ? 'siblings' : 'lww'
    buckets.push({
      name: 'varied',
      settings: { ...DEFAULT_BUCKET, n, r, w, sloppy: sloppyAllowed && random.chance(0.5), conflict },
      keys: keys('v'),
    })
  }
  if (!memory && random.chance(0.25)) {
    buckets.push({ name: 'volatile', settings: { ...DEFAULT_BUCKET, durability: 'memory', sloppy }, keys: keys('m') })
  }
  const caching = random.fork('local cache')
  return buckets.map((one) => ({ ...one, settings: { ...one.settings, localCacheMs: caching.pick([0, 30, 1000]) } }))
}

/** Two seeds in five get a bucket with eviction. Its budget holds a few values, or is whatever the other buckets leave. */
function cacheBucketsOf(random: SeededRandom, given: { sloppyAllowed: boolean; memory: boolean }): PlannedBucket[] {
  if (!random.chance(0.4)) return []
  const settings: BucketSettings = {
    ...DEFAULT_BUCKET,
    conflict: 'lww',
    eviction: true,
    durability: !given.memory && random.chance(0.2) ? 'memory' : 'durable',
    sloppy: given.sloppyAllowed && random.chance(0.5),
    maxBytes: random.pick([400, 1500, 8000, null]),
    staleWhileRevalidateSeconds: random.pick([0, 2]),
    negativeTtlSeconds: random.fork('negative entries').pick([0, 1]),
  }
  return [{ name: 'cache', settings, keys: Array.from({ length: random.integer(3, 9) }, (_, i) => `e${i}`) }]
}

function faultsOf(
  random: SeededRandom,
  given: { destructive: boolean; memory: boolean; repairOptions: RepairOptions; lossesMax: number },
): FaultKind[] {
  const { destructive, memory, repairOptions, lossesMax } = given
  const possible = FAULT_KINDS.filter((kind) => {
    if (DESTRUCTIVE.has(kind)) {
      return destructive && lossesMax > 0 && !(memory && kind !== 'lost-record')
    }
    if (memory && OF_DISKS.has(kind)) return false
    if (memory && (kind === 'kill' || kind === 'graceful-stop')) return lossesMax > 0
    if (kind === 'clock-jump') return random.chance(0.2)
    if (kind === 'repair-now') return repairOptions.antiEntropy
    return true
  })
  const wanted = Math.min(possible.length, random.integer(5, 12))
  const chosen = random.shuffle(possible).slice(0, wanted)
  for (const kind of possible)
    if (DESTRUCTIVE.has(kind) && !chosen.includes(kind) && random.chance(0.5)) chosen.push(kind)
  // At least one fault must be possible in every state of the cluster.
  if (!chosen.includes('isolate')) chosen.push('isolate')
  return chosen
}
