// Passes each call of a batch to the engine that serves its bucket's mode. Each call is already bound to one generation
// of its bucket (`generation-binder.ts`), so it cannot reach a bucket that is recreated after a deletion.

import type { AtomicCoordinator } from '../../../extensions/atomic/atomic-coordinator.ts'
import type { HotKeys } from '../../../extensions/cache/hot-keys.ts'
import type { Leases } from '../../../extensions/cache/leases.ts'
import type { BucketRegistry } from '../../../dynamo/cluster/buckets/bucket-registry.ts'
import { adviceOnUnknownMode } from '../../../dynamo/cluster/buckets/unknown-modes.ts'
import { RequestBatch } from '../../../dynamo/coordinator/request-batch.ts'
import {
  type AnyCall,
  type Call,
  isWrite,
  type Method,
  optionsAt,
  type OutcomeOf,
  singlesOf,
  sizeOf,
} from '../../../dynamo/coordinator/calls.ts'
import { emptyReceipt, type StartDeps } from '../../../dynamo/coordinator/plan.ts'
import { answer, type Item } from '../../../core/receiver.ts'
import type { KeyCoordinator } from '../../../dynamo/coordinator/key-coordinator.ts'
import type { ReadFastPath } from '../../../dynamo/coordinator/read/fast-read.ts'
import { whyNotAfterContext } from '../../../dynamo/coordinator/write/after-context.ts'
import type { FeatureSupport } from '../../../core/feature-levels.ts'
import type { Failure, KeyOptions, Operations, RetryOptions } from '../../../dynamo/coordinator/operations.ts'
import type { Replicas } from '../../../dynamo/coordinator/replicas/replicas.ts'
import { bucketNameOf, parseStoredName } from '../../../core/bucket-generation.ts'
import { EMPTY_CONTEXT } from '../../../core/causality/context-token.ts'
import { type ConflictMode, MERGE_POLICIES, type MergePolicy } from '../../../core/causality/merge-policy.ts'
import { type ClusterView, NOT_FINALIZED, type SettingsInForce } from '../../../core/membership/cluster-view.ts'
import { hasMajorities } from '../../../core/quorum/cover.ts'
import { mayWrite } from '../../../extensions/atomic/model/operations.ts'
import { isReading } from '../../../extensions/key-commands/model/steps.ts'
import type { DataTypeCoordinator } from '../../../extensions/data-types/data-type-coordinator.ts'

/** Serves the keys of the buckets of one mode. */
type Engine = Engines[MergePolicy['servedBy']]

export interface Engines {
  readonly versions: KeyCoordinator
  readonly registers: AtomicCoordinator
  readonly 'data-types': DataTypeCoordinator
}

export interface DispatcherDeps extends StartDeps {
  readonly buckets: BucketRegistry
  readonly replicas: Replicas
  readonly featureLevels: FeatureSupport
  /** Returns the reason why this node takes no writes, or null if it does. */
  readonly whyReadOnly: () => string | null
  readonly engines: Engines
  readonly hotKeys: HotKeys
  readonly leases: Leases
  readonly list: Operations['list']
}

/** A call's fast path for reads: undefined until the first key needs it, and null if the engine has none for it. */
type LazyFastPath = ReadFastPath | null | undefined

/** The methods that a bucket in the default mode, `siblings`, refuses. */
const NOT_FOR_SIBLINGS: ReadonlySet<Method> = new Set([
  'touch',
  'increment',
  'update',
  'transact',
  'leaseRead',
  'renewLease',
])

export class Dispatcher {
  readonly #deps: DispatcherDeps

  constructor(deps: DispatcherDeps) {
    this.#deps = deps
  }

  /** Starts each call, or refuses it. All calls are on one bucket. */
  run(calls: readonly Call[]): void {
    const deps = this.#deps
    const stored = calls[0]?.options.bucket ?? ''
    const inForce = deps.buckets.settingsOf(stored)
    const { settings, version } = inForce
    const { conflict } = settings
    const batch = new RequestBatch(deps)
    const isModeUnknown = version === NOT_FINALIZED && deps.buckets.unknownModes.has(bucketNameOf(stored))
    const whyReadOnly = deps.whyReadOnly()
    for (const call of calls) {
      const isAlone = calls.length === 1 && sizeOf(call) === 1
      if (isModeUnknown) refuse(call, adviceOnUnknownMode(bucketNameOf(stored)), batch.view)
      else if (whyReadOnly !== null && isWrite(call)) refuse(call, whyReadOnly, batch.view)
      else if (
        !refuseWriter(call, inForce, batch.view) &&
        !refuseHedge(call, conflict, batch.view) &&
        !refuseForMode(deps, call, conflict, batch.view) &&
        !refuseTimestamp(deps, call as AnyCall, inForce, batch.view)
      )
        start(deps, call as AnyCall, conflict, batch, isAlone)
    }
  }
}

function refuse(call: Call, detail: string, view: ClusterView | null): void {
  const receipt = emptyReceipt(0, view?.self ?? '', 0)
  for (const one of singlesOf(call)) one.resolve({ type: 'not-serving', detail, receipt })
}

/**
 * Refuses a client's write to a standby, and a mirror's write to any other bucket (`core/membership/standby.ts`).
 * Returns whether it did.
 */
function refuseWriter(call: Call, { settings, standbyEpoch = 0 }: SettingsInForce, view: ClusterView | null): boolean {
  const { mirrorEpoch }: Pick<KeyOptions, 'bucket' | 'mirrorEpoch'> = call.options
  const isWriter = settings.standby ? mirrorEpoch === standbyEpoch : mirrorEpoch === undefined
  if (isWriter || !needsWriter(call as AnyCall)) return false
  if (mirrorEpoch !== undefined && mirrorEpoch > standbyEpoch) {
    refuse(call, 'this node has not yet learned that the bucket is a standby; use another node', view)
    return true
  }
  const receipt = emptyReceipt(0, view?.self ?? '', 0)
  const refusal: Failure = { type: mirrorEpoch === undefined ? 'standby' : 'not-standby', receipt }
  for (const one of singlesOf(call)) one.resolve(refusal)
  return true
}

/** Whether the call may change a key, or holds a lease to do so. */
function needsWriter(call: AnyCall): boolean {
  if (call.method === 'execute') return !call.options.steps.every((step) => isReading(step) || step.op === 'strlen')
  if (call.method === 'transact') return mayWrite(call.options)
  if (call.method === 'leaseRead') return call.options.leaseMs !== null
  return call.method !== 'get' && call.method !== 'list'
}

/**
 * Refuses a hedged write that is not safe here, and returns whether it did. A client hedges by sending the write to a
 * second node while the first attempt is still open. That is unsafe if the client names another generation of the
 * bucket, because the record of the other attempt may have been deleted with it, or if the mode ignores the fence.
 */
function refuseHedge(call: Call, conflict: ConflictMode, view: ClusterView | null): boolean {
  const { bucket, hedgeGeneration, fence }: RetryOptions & { readonly bucket: string } = call.options
  if (hedgeGeneration === undefined) return false
  const { generation } = parseStoredName(bucket)
  const ignoresFence = fence !== undefined && MERGE_POLICIES[conflict].servedBy !== 'versions'
  if (generation === hedgeGeneration && !ignoresFence) return false
  const receipt = emptyReceipt(0, view?.self ?? '', 0)
  const refusal: Failure = ignoresFence
    ? { type: 'hedge-refused', receipt }
    : { type: 'hedge-refused', generation, receipt }
  for (const one of singlesOf(call)) one.resolve(refusal)
  return true
}

/** Refuses a call that needs a bucket of another mode, and returns whether it did. */
function refuseForMode(deps: DispatcherDeps, call: Call, conflict: ConflictMode, view: ClusterView | null): boolean {
  const { bucket, expectConflict: expected = conflict } = call.options
  const isExpectedMode = expected === conflict
  const isUnsupported = conflict === 'siblings' && NOT_FOR_SIBLINGS.has(call.method)
  if (isExpectedMode && !isUnsupported) return false

  const doubt = missedCreation(deps, view, bucket)
  // The engine itself refuses an operation that the mode does not support.
  if (doubt === null && isExpectedMode) return false
  for (const one of singlesOf(call)) one.resolve(doubt ?? wrongMode(deps.buckets, view, bucket, expected))
  return true
}

/** Refuses a write that asks to be backdated and cannot be, and returns whether it did. */
function refuseTimestamp(
  { featureLevels }: DispatcherDeps,
  call: AnyCall,
  { settings }: SettingsInForce,
  view: ClusterView | null,
): boolean {
  if (call.method !== 'put' && call.method !== 'delete' && call.method !== 'update') return false
  if (call.options.timestamp === undefined) return false
  const why = featureLevels.allSupport('afterContext')
    ? whyNotAfterContext(call.method, call.options, settings)
    : 'cannot be used while a member runs an earlier release; upgrade all members'
  if (why === null) return false
  const receipt = emptyReceipt(0, view?.self ?? '', 0)
  for (const one of singlesOf(call)) one.resolve({ type: 'timestamp-refused', why, receipt })
  return true
}

/** `isAlone` says that the call is the batch's only one, and has one key. */
function start(
  deps: DispatcherDeps,
  call: AnyCall,
  conflict: ConflictMode,
  batch: RequestBatch,
  isAlone: boolean,
): void {
  const { engines, hotKeys, leases } = deps
  const engine: Engine = engines[MERGE_POLICIES[conflict].servedBy]
  if (call.method === 'transact') {
    const { bucket, keys, unlockedKeys } = call.options
    const onlyReads = !mayWrite(call.options)
    hotKeys.countTransaction(bucket, keys, (key) => onlyReads || unlockedKeys?.has(key) === true, batch.startedAt)
  } else if (isWrite(call)) hotKeys.countWrites(call, batch.startedAt)
  switch (call.method) {
    case 'get':
      return startReads(deps, engine, call, batch, isAlone)
    case 'put':
      return startWrites(deps, conflict, call, batch)
    case 'delete':
      return startDelete(deps, engine, call)
    case 'touch':
      return each(call, () => engine.touch(call.options))
    case 'increment':
      return each(call, () => engine.increment(call.options))
    case 'update':
      return each(call, () => engines['data-types'].update(call.options))
    case 'execute':
      return startCommand(deps, call, conflict, batch)
    case 'transact':
      if (engine !== engines.registers)
        return call.resolve(wrongMode(deps.buckets, batch.view, call.options.bucket, 'atomic'))
      return each(call, () => engines.registers.transact(call.options))
    case 'leaseRead':
      return each(call, () => leases.read(call.options))
    case 'renewLease':
      return each(call, () => leases.renew(call.options))
    case 'list':
      return each(call, () => deps.list(call.options))
  }
}

/** Each key is served by the first of these that takes it: the hot keys, the fast path, and the engine's full read. */
function startReads(
  deps: DispatcherDeps,
  engine: Engine,
  call: Call<'get'>,
  batch: RequestBatch,
  isAlone: boolean,
): void {
  const { engines, hotKeys } = deps
  const { startedAt } = batch
  if (call.options.salvage) return each(call, (_item, at) => engine.get(optionsAt(call, at)))
  // No answer of an atomic bucket includes a context, so a coalesced read with one would be repeated until the
  // deadline.
  const dropsContext = call.options.context && engine === engines.registers
  const options = dropsContext ? { ...call.options, context: EMPTY_CONTEXT } : call.options
  let fastPath: LazyFastPath
  each(call, (item, at) => {
    const shared = hotKeys.share(options, item.key, isAlone, startedAt)
    if (shared !== null) return shared
    if (fastPath === undefined) fastPath = 'readFastPath' in engine ? engine.readFastPath(call, batch) : null
    return fastPath?.tryStart(item, at) ? undefined : engine.get(optionsAt(call, at))
  })
}

function startWrites(deps: DispatcherDeps, conflict: ConflictMode, call: Call<'put'>, batch: RequestBatch): void {
  const { engines, leases } = deps
  const { options } = call
  const { lease } = options
  // Only the `versions` engine checks leases. It gets every lease write, because the token may predate the bucket's
  // mode.
  if (lease) return each(call, () => leases.ending(options, lease, engines.versions.put(options)))
  switch (MERGE_POLICIES[conflict].servedBy) {
    case 'versions':
      return each(call, (_item, at) => engines.versions.put(optionsAt(call, at), batch))
    case 'registers':
      return each(call, engines.registers.putterOf(call, batch))
    case 'data-types':
      return each(call, (_item, at) => engines['data-types'].put(optionsAt(call, at)))
  }
}

function startDelete({ engines, leases }: DispatcherDeps, engine: Engine, call: Call<'delete'>): void {
  const { options } = call
  const { lease } = options
  if (lease) each(call, () => leases.ending(options, lease, engines.versions.delete(options)))
  else each(call, () => engine.delete(options))
}

/** A command is a list of steps on one key. Only atomic buckets and caches run them, and both take the same route. */
function startCommand(deps: DispatcherDeps, call: Call<'execute'>, conflict: ConflictMode, batch: RequestBatch): void {
  const { buckets, engines } = deps
  const isAtomic = MERGE_POLICIES[conflict].servedBy === 'registers'
  const runsCommands = isAtomic || buckets.settingsOf(call.options.bucket).settings.eviction
  if (!runsCommands) return call.resolve({ type: 'not-atomic', conflict })
  each(call, () => engines.registers.execute(call, batch))
}

/**
 * Starts the operation of each item, and answers the call with its outcome. `startOne` returns nothing if the operation
 * will answer the call itself.
 */
function each<M extends Method>(
  call: Call<M>,
  startOne: (item: Item, at: number) => Promise<OutcomeOf<M>> | void,
): void {
  for (let at = 0; at < sizeOf(call); at++) {
    try {
      const outcome = startOne(call.items?.[at] ?? (call.options as Item), at)
      if (outcome !== undefined) answer(call, outcome, at)
    } catch (error) {
      call.reject(error, at)
    }
  }
}

/**
 * Returns `not-serving` if the unreachable members are enough to have created the bucket without this node, and
 * otherwise null. Clients take a refusal for the bucket's mode as final, whereas they retry this one at another node.
 */
function missedCreation(
  { buckets, replicas }: DispatcherDeps,
  view: ClusterView | null,
  bucket: string,
): Failure | null {
  const { settings, configured } = buckets.stateOf(bucketNameOf(bucket))
  if (configured || view === null) return null
  const { ring, self } = view
  const reached = ring.members.filter((member) => replicas.reachable(member))
  if (reached.length === ring.members.length) return null
  // The last argument names the members that would have been absent from that creation.
  const mayBeCreatedByOthers = hasMajorities(ring, settings.n, reached)
  if (!mayBeCreatedByOthers) return null
  const detail =
    'this node reaches no majority, so it cannot tell whether the bucket has been created; use another node'
  return { type: 'not-serving', detail, receipt: emptyReceipt(0, self, 0) }
}

function wrongMode(buckets: BucketRegistry, view: ClusterView | null, bucket: string, expected: ConflictMode): Failure {
  const { settings, configured } = buckets.stateOf(bucketNameOf(bucket))
  const n = Math.min(settings.n, view?.ring.members.length ?? 0)
  const receipt = emptyReceipt(n, view?.self ?? '', view?.ring.version ?? 0)
  return { type: 'wrong-bucket-mode', expected, conflict: settings.conflict, configured, receipt }
}
