// The plan of an atomic seed: a small cluster with one atomic bucket, and a few simulated seconds that are dense in faults.
// At most one storage is lost at a time, so a majority of every key's primary replicas keeps its state.

import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { DEFAULT_REPAIR_OPTIONS } from '../../../src/server/node/options.ts'
import { ATOMIC_BUCKET, basePlanOf, type FaultKind, type SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

/** The workload creates and deletes this bucket repeatedly. */
export const RECREATED_BUCKET = 'atomic-recreated'
export const TTLS_MS: readonly (number | null)[] = [null, null, null, 30, 150, 600]

/** A seed takes the network faults and some of the other groups. */
const NETWORK: readonly FaultKind[] = ['isolate', 'split', 'bridge', 'ring', 'one-way', 'flapping', 'slow-link']
const FRAMES: readonly FaultKind[] = ['lossy-network', 'duplicates', 'resets', 'broken-link', 'pause', 'slow-node']
const CRASHES: readonly FaultKind[] = ['kill', 'kill', 'graceful-stop']
const DISKS: readonly FaultKind[] = [
  'power-cut',
  'restart-all',
  'restart-all',
  'crash-at-io',
  'slow-disk',
  'failed-sync',
]
const LOSSES: readonly FaultKind[] = ['wipe', 'wipe', 'wipe', 'bit-rot']
const CLOCKS: readonly FaultKind[] = ['clock-jump', 'clock-step', 'all-clocks-step']
const MEMBERS: readonly FaultKind[] = ['join', 'leave', 'leave', 'replace', 'reweigh', 'split-minds', 'split-minds']

/** The share of the clients' operations that are commands of the Redis port. */
export function commandRateOf(seed: number): number {
  return new SeededRandom(`atomic commands ${seed}`).pick([0, 0.4, 0.8])
}

export function atomicPlanOf(seed: number): SeedPlan {
  const random = new SeededRandom(`atomic plan ${seed}`)
  const n = random.pick([3, 3, 3, 3, 3, 3, 3, 4, 5, 2, 1])
  const moves = random.chance(0.4)
  const nodes = Math.max(n, random.pick(moves ? [3, 4, 5] : [3, 3, 3, 4]))
  const mayLose = n >= 3
  const memory = mayLose && random.chance(0.2)
  const sometimes = (chance: number, kinds: readonly FaultKind[]): readonly FaultKind[] =>
    random.chance(chance) ? kinds : []
  return {
    ...basePlanOf(seed),
    nodes,
    partitions: 8,
    memory,
    secrets: [],
    buckets: [{ name: ATOMIC_BUCKET, settings: { ...DEFAULT_BUCKET, n, conflict: 'atomic' }, keys: [] }],
    repairOptions: DEFAULT_REPAIR_OPTIONS,
    strategies: [],
    faults: [
      'isolate',
      ...random.shuffle(NETWORK).slice(0, 3),
      ...sometimes(0.5, random.shuffle(FRAMES).slice(0, 3)),
      ...sometimes(memory ? 1 : 0.5, CRASHES),
      ...sometimes(memory ? 0 : 0.5, DISKS),
      ...sometimes(mayLose && !memory ? 0.45 : 0, LOSSES),
      ...sometimes(0.4, CLOCKS),
      ...(moves ? MEMBERS : []),
      'repair-now',
    ],
    meanFaultIntervalMs: random.pick([200, 350]),
    meanFaultDurationMs: random.pick([80, 200, 400]),
    meanThinkMs: random.pick([25, 60]),
    lossesMax: mayLose ? 1 : 0,
    bytesMax: 1 << 26,
    partBytes: 64 << 10,
    timings: {
      heartbeatMs: 150,
      failureTimeoutMs: 450,
      reachGraceMs: 100,
      antiEntropyIntervalMs: random.pick([300, 800]),
      purgeIntervalMs: random.pick([100, 400]),
      hedgeMs: random.pick([10, 40]),
      repairBudgetMs: 500,
      clockStepHoldMs: 1000,
    },
    files: { segmentBytesMax: 64 << 10, checkpointBytesMin: 128 << 10 },
  }
}
