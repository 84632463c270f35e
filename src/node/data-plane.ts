// Builds the third layer of a node: the replica service that answers coordinators, and the coordinator that answers
// clients.

import { HotKeys } from '../cache/hot-keys.ts'
import { LeaseTable } from '../cache/lease-table.ts'
import { Leases } from '../cache/leases.ts'
import { DotAllocator } from '../coordinator/dot-allocator.ts'
import { KeyCoordinator, type KeyCoordinatorDeps } from '../coordinator/key-coordinator.ts'
import { list, type ListingDeps } from '../coordinator/listing.ts'
import type {
  Coordinator,
  DeleteOptions,
  ExecuteOptions,
  ExecuteOutcome,
  Found,
  GetManyOptions,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  KeyOptions,
  Many,
  NotFound,
  PutManyOptions,
  PutOptions,
  PutOutcome,
  TouchOptions,
  UpdateOptions,
} from '../coordinator/operations.ts'
import type { Batching } from '../coordinator/replica-batches.ts'
import { Replicas } from '../coordinator/replicas.ts'
import { type FinalizingDeps, onceFinalized } from '../coordinator/bucket-finalization.ts'
import { NONE_RETIRED } from '../core/causality/actor.ts'
import type { Actor } from '../core/causality/dot.ts'
import { policyOf } from '../core/causality/merge-policy.ts'
import { DataTypeCoordinator } from '../data-types/data-type-coordinator.ts'
import { EMPTY_CONTEXT } from '../core/causality/context-token.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { CoarseClock } from '../link/coarse-clock.ts'
import { afterMicrotasks } from '../link/outbox.ts'
import { BATCH_LEVEL } from '../protocol/batch-messages.ts'
import { RESYNC_LEVEL } from '../protocol/messages.ts'
import { listKeys } from '../replica/list.ts'
import { registerReplicaHandlers } from '../replica/peer-handlers.ts'
import { ReplicaService } from '../replica/replica-service.ts'
import { type AtomicPlane, buildAtomicPlane } from './atomic-plane.ts'
import { bucketsHeldHere } from './bucket-listing.ts'
import { hasExpectedMode, inExpectedMode, type ModeOptions, type WrongMode } from './bucket-mode.ts'
import type { ControlPlane } from './control-plane.ts'
import { type HintWriteDeps, keepHint } from './hint-writes.ts'
import { KEYS_PER_MEMBER_MAX } from './hot-key-report.ts'
import type { LifecycleHooks } from './lifecycle-hooks.ts'
import type { NodeOptions } from './options.ts'
import type { StorageLayer } from './storage-layer.ts'

export interface DataPlane {
  readonly replicas: Replicas
  readonly coordinator: Coordinator
  /** The part of `coordinator` that serves `siblings` and `lww` buckets, below the coalescing of reads. */
  readonly keyCoordinator: KeyCoordinator
  readonly hotKeys: HotKeys
  readonly atomic: AtomicPlane
  readonly leases: Leases
  /** The last actor whose retirement a counter has asked for. */
  readonly wantedRetired: () => Actor
  readonly hintWrites: HintWriteDeps
  /** The number of read repairs since the start. */
  readonly readRepairs: () => number
}

export function buildDataPlane(
  options: NodeOptions,
  lifecycle: LifecycleHooks,
  below: StorageLayer & ControlPlane,
): DataPlane {
  const { clock, random, timings } = options
  const { storage, clusterViewCache, bootstrap, replica, writes, links, buckets, pushPull } = below
  const { hybrid, counted } = lifecycle
  const clusterView = clusterViewCache.required
  const monotonic = (): number => clock.monotonic()

  replica.evictor.follow(() => buckets.withEviction)
  const service = new ReplicaService({
    clusterView: clusterViewCache.current,
    replica,
    storage,
    serving: lifecycle.serving,
    isResyncing: (partition) => below.resync.isResyncing(partition),
  })
  const listDeps = { memtable: storage.memtable, bootstrap, service, clusterView, hybrid, clock }
  const listHere = listKeys.bind(null, listDeps)
  const knowsResync = (member: string): boolean => below.featureLevels.of(member) >= RESYNC_LEVEL
  registerReplicaHandlers(below.requests, { service, listHere, knowsResync })
  below.requests.registerGuarded('buckets', () => bucketsHeldHere(below))

  const { hybridNow } = below.peerClocks
  const batching: Batching = {
    schedule: options.schedule ?? afterMicrotasks,
    keysMin: options.limits.batchKeysMin,
    isUnderstoodBy: (member) => below.featureLevels.of(member) >= BATCH_LEVEL,
  }
  const replicas = new Replicas({
    clusterView,
    peers: links,
    service,
    corrections: pushPull,
    monotonic,
    hybridNow,
    batching,
  })
  const hintWrites = { clusterView, clock, storage, buckets, replica, replicas }
  let readRepairs = 0
  const deps: KeyCoordinatorDeps = {
    clusterView: clusterViewCache.current,
    notServing: lifecycle.notServing,
    membersBelow: (level) => below.featureLevels.membersBelow(level),
    replicas,
    clock: new CoarseClock(clock),
    hybrid,
    pauses: lifecycle.pauses,
    random,
    dotAllocator: new DotAllocator(random, () => clusterView().epochBounds.epoch),
    clockBoundMs: timings.clockBoundMs,
    hedgeMs: timings.hedgeMs,
    reachGraceMs: timings.reachGraceMs,
    readAllRate: options.repairOptions.readAllRate,
    readRepair: options.repairOptions.readRepair,
    onReadRepair: () => void readRepairs++,
    keepHint: (write, target) => {
      if (options.repairOptions.handoff) keepHint(hintWrites, write, target)
    },
    onFullyReplicated: (elapsedMs) => lifecycle.replicationLatency.observe(elapsedMs / 1000),
    inProgress: (dot) => {
      const end = lifecycle.background.begin()
      writes.begin(dot)
      return () => {
        writes.end(dot)
        end()
      }
    },
  }
  const keys = new KeyCoordinator(deps)
  const atomic = buildAtomicPlane(deps, service, lifecycle, below)
  let wantedRetired = NONE_RETIRED
  const dataTypes = new DataTypeCoordinator(
    {
      ...deps,
      replica,
      isFull: () => storage.isFull,
      background: (work) => lifecycle.background.own(work),
      wantRetired: (actor) => void (wantedRetired = actor > wantedRetired ? actor : wantedRetired),
    },
    keys,
  )
  below.requests.registerDirect('increment', (_from, request, budgetMs, sentAt) => {
    const served = dataTypes.increments.serve(request, budgetMs, msFromHybrid(sentAt))
    return typeof served === 'string' ? below.requests.refuse(served) : served
  })
  const servers = { versions: keys, registers: atomic.coordinator, 'data-types': dataTypes }
  const keysOf = ({
    bucket,
  }: Pick<KeyOptions, 'bucket'>): Pick<Coordinator, 'get' | 'put' | 'delete' | 'touch' | 'increment'> =>
    servers[policyOf(buckets.settingsOf(bucket).settings).servedBy]
  const hotKeys = new HotKeys({
    clock,
    nowMs: () => msFromHybrid(hybrid.read(clock.now())),
    clusterView: clusterViewCache.current,
    notServing: lifecycle.notServing,
    read: (options) => keysOf(options).get(options),
    hedgeMs: timings.hedgeMs,
    memoryBytesMax: options.limits.bytesMax,
  })
  buckets.onDeleted((bucket) => hotKeys.bucketDeleted(bucket))
  below.requests.registerGuarded('rates', () => ({ type: 'rates', keys: hotKeys.hottest(KEYS_PER_MEMBER_MAX) }))
  const table = new LeaseTable({ monotonic, latestTimestamp: (name) => replica.latestTimestamp(name) })
  below.requests.registerGuarded('lease', (_from, request) => ({ type: 'lease', isTaken: table.handle(request) }))
  const leases = new Leases({
    ...deps,
    clock,
    clusterView,
    peers: links,
    table,
    nowMs: () => msFromHybrid(hybrid.read(clock.now())),
    isReady: lifecycle.isReady,
    reserve: (plan, lease) => keys.reserve(plan, lease),
    read: (options) => hotKeys.get(options),
  })
  const listing: ListingDeps = { ...deps, listHere, getAtomic: (options) => atomic.coordinator.get(options) }
  const finalizing: FinalizingDeps = {
    clock,
    isFinalized: (bucket) => buckets.isFinalized(bucket),
    generationOf: (bucket) => buckets.generationOf(bucket),
  }
  // Only the key coordinator checks leases, and a token may be older than its bucket's conflict mode.
  const changes = {
    put: hotKeys.writing((options: PutOptions) => (options.lease ? keys : keysOf(options)).put(options)),
    delete: hotKeys.writing((options: DeleteOptions) => (options.lease ? keys : keysOf(options)).delete(options)),
    execute: hotKeys.writing(async (options: ExecuteOptions): Promise<ExecuteOutcome> => {
      const { conflict } = buckets.settingsOf(options.bucket).settings
      return conflict === 'atomic'
        ? atomic.coordinator.execute(options, options.steps)
        : { type: 'not-atomic', conflict }
    }),
    touch: hotKeys.writing((options: TouchOptions) => keysOf(options).touch(options)),
    increment: hotKeys.writing((options: IncrementOptions) => keysOf(options).increment(options)),
    update: hotKeys.writing((options: UpdateOptions) => dataTypes.update(options)),
  }
  // No answer of an atomic bucket includes a context, so a shared read would be repeated for it until the deadline.
  const get = (options: GetOptions): Promise<GetOutcome> =>
    hotKeys.get(
      options.context && keysOf(options) === servers.registers ? { ...options, context: EMPTY_CONTEXT } : options,
    )
  const getMany = (options: GetManyOptions): Promise<Many<Found | NotFound>> => {
    const usual = hotKeys.countReads(options)
    return keys.getMany(options, keysOf(options) === keys ? usual : usual.map(() => null))
  }
  const putMany = (options: PutManyOptions): Promise<Many<PutOutcome>> =>
    keysOf(options) === keys && hasExpectedMode(buckets, options)
      ? hotKeys.writeMany(options, () => keys.putMany(options))
      : Promise.resolve({ type: 'many', outcomes: options.entries.map(() => null) })
  const entry = <Options extends ModeOptions, Outcome extends { readonly type: string }>(
    ask: (options: Options) => Promise<Outcome>,
    access?: 'read',
  ): ((given: Options) => Promise<Outcome | WrongMode>) => {
    const checked = inExpectedMode({ buckets, clusterView }, ask)
    return (given) => counted(onceFinalized(finalizing, given, checked, access))
  }
  const coordinator: Coordinator = {
    get: entry(get, 'read'),
    put: entry(leases.ending(changes.put)),
    getMany: (given) => counted(onceFinalized(finalizing, given, getMany, 'read')),
    putMany: (given) => counted(onceFinalized(finalizing, given, putMany)),
    delete: entry(leases.ending(changes.delete)),
    touch: entry(changes.touch),
    increment: entry(changes.increment),
    execute: entry(changes.execute),
    leaseRead: entry((options) => leases.read(options), 'read'),
    renewLease: entry((options) => leases.renew(options)),
    update: entry(changes.update),
    list: entry((options) => list(listing, options), 'read'),
  }
  return {
    replicas,
    coordinator,
    keyCoordinator: keys,
    hotKeys,
    leases,
    atomic,
    hintWrites,
    wantedRetired: () => wantedRetired,
    readRepairs: () => readRepairs,
  }
}
