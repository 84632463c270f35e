// A scripted simulator world for testing the checkers. A test declares the writes, what each had seen, and what each
// replica stores. The checkers and storage engines are real, but the nodes are stubs with only the parts that checkers
// inspect. No time passes and no message is sent unless the test causes it.
//
// In these tests, a title that starts with a guarantee, such as "G1:", describes a violation that the checker must
// report.

import type { TokenTombstone } from '../../../src/core/at-most-once/tokens.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Content, Version } from '../../../src/core/causality/version.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import { type BucketSettings, DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { PartitionIndexes } from '../../../src/dynamo/replica/partition-index.ts'
import { HybridClock } from '../../../src/core/causality/hybrid-clock.ts'
import { Replica } from '../../../src/dynamo/replica/replica.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { BootstrapState } from '../../../src/dynamo/replica/bootstrap-state.ts'
import type { QuorateNode } from '../../../src/server/node/node.ts'
import { planOf } from '../../../src/simulator/plans/full-plan.ts'
import { History, type KeyHistory, WriteRecord } from '../../../src/simulator/evidence/history.ts'
import type { SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { type Host, SIMULATED_LIMITS, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { Stability } from '../../../src/simulator/evidence/stability.ts'
import { valueFor } from '../../../src/simulator/clients/values.ts'
import { type Violation, Violations } from '../../../src/simulator/reports/violation.ts'
import type { World } from '../../../src/simulator/world.ts'
import { PackedMemtable } from '../../../src/dynamo/storage/memtable/packed-memtable.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'

export const ACTOR = 'aaaaaaaaaaaaaaaa'
export const OTHER_ACTOR = 'bbbbbbbbbbbbbbbb'

const PARTITIONS = 4

export interface SceneOptions {
  readonly nodes?: number
  readonly bucket?: Partial<BucketSettings>
  readonly plan?: Partial<SeedPlan>
  /** Whether storage uses simulated disks instead of memory only. */
  readonly disks?: boolean
}

/** The parts of a node that the checkers inspect. Tests overwrite them to set up a case. */
export interface Components {
  storage: Storage
  bootstrap: Pick<BootstrapState, 'isActive' | 'isBootstrapping'>
  readonly indexes: PartitionIndexes
  readonly replica: Replica
  membership: {
    ring: Ring | null
    waitingFor: string | null
    leaving: string[]
    peers: { name: string }[]
    table: { transitions: { step: string; digest: string } }
  }
  links: {
    reachable: (member: string) => boolean
    status: () => { member: string; pendingBytes: number; inFlight: number }[]
  }
}

/** One attempt of a write. */
export interface StagedWrite {
  readonly write: WriteRecord
  readonly version: Version
  /** Its own dot and all dots that it supersedes. */
  readonly seen: DotSet
}

export interface WriteSpec {
  /** The writes that its client had seen. The context also covers what they had seen. */
  readonly on?: readonly StagedWrite[]
  readonly kind?: 'put' | 'delete'
  readonly fate?: WriteRecord['fate']
  readonly startedAt?: number
  readonly endedAt?: number
  readonly timestamp?: number
  readonly ttlMs?: number
  readonly hasToken?: boolean
  /** Limits the context to the dots of `on`, without what those writes had seen. */
  readonly barely?: boolean
  /** Makes this another attempt of the given write. */
  readonly again?: StagedWrite
  /** Whether the coordinator never sent the write. */
  readonly unsent?: boolean
  readonly required?: number
}

export class Scene {
  readonly world: World
  readonly settings: BucketSettings
  #counter = 0

  private constructor(world: World, settings: BucketSettings) {
    this.world = world
    this.settings = settings
  }

  static async open({ nodes = 3, bucket = {}, plan = {}, disks = false }: SceneOptions = {}): Promise<Scene> {
    const settings = { ...DEFAULT_BUCKET, ...bucket }
    const cluster = new SimulatedCluster({ seed: 'scene', nodes, partitions: PARTITIONS })
    const ring = Ring.ofInitialLayout(
      cluster.hosts.map(({ name }) => name),
      PARTITIONS,
    )
    for (const host of cluster.hosts) await equip(host, cluster, ring, disks)
    const history = new History(
      () => settings,
      (bucketName, key) => ring.partitionIdOf(bucketName, key, settings.n),
    )
    const world: World = {
      plan: { ...planOf(1), nodes, memory: false, clockOffsetMsMax: 20, lossesMax: 0, ...plan },
      cluster,
      history,
      violations: new Violations(
        () => 0,
        () => {},
      ),
      stability: new Stability(() => cluster.time.now),
      trace: () => {},
      operations: new Map(),
      faults: new Map(),
      leftOut: { faults: new Set(), operations: new Set() },
      begun: { faults: new Set(), operations: new Set() },
      load: null,
      membersMove: { now: 0, at: -Infinity },
      isWatched: true,
      disksTrusted: true,
      clockStepsMs: 0,
    }
    return new Scene(world, settings)
  }

  get key(): KeyHistory {
    return this.world.history.of('b', 'k')
  }

  get found(): readonly Violation[] {
    return this.world.violations.found
  }

  /** The guarantee of each violation so far, in order. */
  get guarantees(): string[] {
    return this.found.map(({ guarantee }) => guarantee)
  }

  /** The key's primary replicas, in preference order. */
  get primaries(): Host[] {
    const ring = this.components('node-0').membership.ring
    return (ring?.primaries(this.key.partition) ?? []).map((name) => this.world.cluster.host(name))
  }

  components(host: string): Components {
    return this.world.cluster.host(host).node?.components as unknown as Components
  }

  /** Records one attempt of a write in the history. It is not stored on any replica until `store` is called. */
  write(id: string, spec: WriteSpec = {}): StagedWrite {
    const { on = [], kind = 'put', fate = 'acknowledged', startedAt = 0, endedAt = startedAt, ttlMs, again } = spec
    const key = this.key
    const context = spec.barely ? DotSet.of(...on.map(({ version: { dot } }) => dot)) : seenOf(...on)
    const write =
      again?.write ??
      new WriteRecord({
        id,
        kind,
        startedAt,
        ttlMs: ttlMs ?? null,
        context,
        hasToken: spec.hasToken ?? again !== undefined,
      })
    if (!again) key.note(write)
    const dot: Dot = { actor: ACTOR, counter: ++this.#counter }
    const content = kind === 'put' ? contentOf(key, id) : null
    const expiresAtMs = ttlMs === undefined ? null : startedAt + ttlMs
    const version: Version = { dot, timestamp: spec.timestamp ?? this.#counter, expiresAtMs, token: null, content }
    const seen = context.union(DotSet.of(dot))
    if (!spec.unsent) key.noteAttempt(write, version, seen, startedAt)
    if (fate === 'acknowledged') key.noteAcknowledged(write, dot, endedAt, spec.required ?? 2)
    else if (write.fate !== 'acknowledged') write.fate = fate
    if (fate !== 'pending') write.lastEndedAt = Math.max(write.lastEndedAt, endedAt)
    return { write, version, seen }
  }

  /** Merges the attempt into the storage of each of these hosts. */
  async store(
    { version, seen }: StagedWrite,
    primaries: readonly Host[],
    tokenTombstones: readonly TokenTombstone[] = [],
  ): Promise<void> {
    const { partition, bucket, key, conflict } = this.key
    const keyState = { ...writeKeyState(version, seen, []), tokenTombstones }
    for (const { name } of primaries) {
      const { replica } = this.components(name)
      const options = { intent: 'repair', conflict, durable: false, returnContext: false } as const
      const result = await replica.write({ partition, bucket, key }, keyState, options)
      if (result.type === 'refused') throw new Error(result.reason)
    }
  }
}

/** Removes the key's record from a host but leaves its dots in the partition clock. */
export function forget(scene: Scene, { name }: Host): void {
  const { memtable } = scene.components(name).storage
  if (!(memtable instanceof PackedMemtable)) throw new TypeError('records cannot be taken out of this memtable')
  memtable.remove(scene.key.partition, scene.key.bucket, scene.key.key)
}

export function contentOf(key: Pick<KeyHistory, 'bucket' | 'key'>, id: string): Content {
  const bytes = valueFor({ bucket: key.bucket, key: key.key, writeId: id }, 60)
  return { contentType: 'text/plain', meta: [['write', id]], bytes }
}

/** The union of these writes' dots and everything that they had seen. */
export function seenOf(...spec: readonly StagedWrite[]): DotSet {
  return spec.reduce((union, { seen }) => union.union(seen), DotSet.empty())
}

async function equip(host: Host, cluster: SimulatedCluster, ring: Ring, disks: boolean): Promise<void> {
  const process = new SimulatedProcess(cluster.time, host.name)
  const opening = Storage.open({
    disk: disks ? host.disk.attach(process) : null,
    clock: process.clock,
    random: new SeededRandom(host.name),
    logger: SILENT_LOGGER,
    ...SIMULATED_LIMITS,
  })
  const storage = await (disks ? cluster.time.runToCompletion(opening) : opening)
  const indexes = new PartitionIndexes(storage.memtable, () => PARTITIONS)
  const bootstrap = new BootstrapState(storage)
  const limits = { siblingsMax: 100, siblingBytesMax: 1 << 20, clockBoundMs: 1e15 }
  const replica = new Replica({
    formats: VALUE_FORMATS,
    storage,
    indexes,
    bootstrap,
    hybrid: new HybridClock(),
    clock: process.clock,
    limits,
    isClockOff: () => false,
  })
  const components: Components = {
    storage,
    bootstrap,
    indexes,
    replica,
    membership: {
      ring,
      waitingFor: null,
      leaving: [],
      peers: [],
      table: { transitions: { step: 'committed', digest: '' } },
    },
    links: { reachable: () => true, status: () => [] },
  }
  host.process = process
  host.node = { components } as unknown as QuorateNode
  host.serving = true
}
