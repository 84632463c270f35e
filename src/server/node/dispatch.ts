// Passes each call of a batch to the engine that serves its bucket's mode. Each call is already bound to one generation of
// its bucket (coordinator/bucket-finalization.ts), so it cannot reach a bucket that is recreated after a deletion.

import type { AtomicCoordinator } from '../../extensions/atomic/atomic-coordinator.ts'
import type { HotKeys } from '../../extensions/cache/hot-keys.ts'
import type { Leases } from '../../extensions/cache/leases.ts'
import type { BucketRegistry } from '../../dynamo/cluster/bucket-registry.ts'
import { RequestBatch, type RequestBatchDeps } from '../../dynamo/coordinator/batch.ts'
import {
  type Call,
  type Method,
  optionsAt,
  type OutcomeOf,
  type Run,
  singlesOf,
  sizeOf,
} from '../../dynamo/coordinator/calls.ts'
import { emptyReceipt } from '../../dynamo/coordinator/plan.ts'
import { answer, type Item } from '../../core/receiver.ts'
import type { KeyCoordinator } from '../../dynamo/coordinator/key-coordinator.ts'
import type { FastPath } from '../../dynamo/coordinator/fast-path.ts'
import type { Failure, Operations } from '../../dynamo/coordinator/operations.ts'
import type { Replicas } from '../../dynamo/coordinator/replicas.ts'
import { bucketNameOf } from '../../core/bucket-generation.ts'
import { EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { type ConflictMode, MERGE_POLICIES, type MergePolicy } from '../../core/causality/merge-policy.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { hasMajorities } from '../../core/quorum/cover.ts'
import type { DataTypeCoordinator } from '../../extensions/data-types/data-type-coordinator.ts'

/**
 * Serves the keys of the buckets of one mode. Operations that have no fast path, or that it declines, run
 * one by one.
 */
export interface Engine extends Pick<Operations, 'get' | 'put' | 'delete' | 'touch' | 'increment'> {
  readFastPath?(call: Call<'get'>, batch: RequestBatch): FastPath<Item> | null
  writeFastPath?(call: Call<'put'>, batch: RequestBatch): FastPath<Item> | null
}

export interface Engines extends Record<MergePolicy['servedBy'], Engine> {
  readonly versions: KeyCoordinator
  readonly registers: AtomicCoordinator
  readonly 'data-types': DataTypeCoordinator
}

export interface DispatchDeps extends RequestBatchDeps {
  readonly buckets: BucketRegistry
  readonly replicas: Replicas
  readonly engines: Engines
  readonly hotKeys: HotKeys
  readonly leases: Leases
  readonly list: Operations['list']
}

type AnyCall = { [M in Method]: Call<M> }[Method]

const NOT_FOR_SIBLINGS: ReadonlySet<Method> = new Set([
  'touch',
  'increment',
  'update',
  'transact',
  'leaseRead',
  'renewLease',
])

export function dispatcher(deps: DispatchDeps): Run {
  return (calls) => {
    const { conflict } = deps.buckets.settingsOf(calls[0]?.options.bucket ?? '').settings
    const batch = new RequestBatch(deps)
    for (const call of calls) {
      const { bucket, expectConflict: expected = conflict } = call.options
      const needsMode = expected !== conflict || (conflict === 'siblings' && NOT_FOR_SIBLINGS.has(call.method))
      const doubt = needsMode ? missedCreation(deps, batch.view, bucket) : null
      if (doubt !== null) for (const one of singlesOf(call)) one.resolve(doubt)
      else if (expected === conflict) start(deps, call as AnyCall, conflict, batch, calls.length + sizeOf(call) === 2)
      else for (const one of singlesOf(call)) one.resolve(wrongMode(deps.buckets, batch.view, bucket, expected))
    }
  }
}

function start(deps: DispatchDeps, call: AnyCall, conflict: ConflictMode, batch: RequestBatch, isAlone: boolean): void {
  const { engines, hotKeys, leases } = deps
  const engine: Engine = engines[MERGE_POLICIES[conflict].servedBy]
  const { startedAt } = batch
  switch (call.method) {
    case 'get': {
      if (call.options.salvage) return each(call, () => engine.get(call.options))
      // Drop the context. No answer of an atomic bucket includes one, so a coalesced read would be repeated until the
      // deadline.
      const options =
        call.options.context && conflict === 'atomic' ? { ...call.options, context: EMPTY_CONTEXT } : call.options
      let fastPath: FastPath<Item> | null | undefined
      return each(call, (item, at) => {
        const shared = hotKeys.share(options, item.key, isAlone, startedAt)
        if (shared === null && fastPath === undefined) fastPath = engine.readFastPath?.(call, batch) ?? null
        return shared ?? (fastPath?.tryStart(item, at) ? null : engine.get(optionsAt(call, at)))
      })
    }
    case 'put': {
      const { options } = call
      const { lease } = options
      const writing = hotKeys.writing(call, startedAt)
      // Only the `versions` engine checks leases. It gets every lease write, because the token may predate the bucket's
      // mode.
      if (lease) return each(writing, () => leases.ending(options, lease, engines.versions.put(options)))
      let fastPath: FastPath<Item> | null | undefined
      return each(writing, (item, at) => {
        if (fastPath === undefined) fastPath = engine.writeFastPath?.(writing, batch) ?? null
        return fastPath?.tryStart(item, at) ? null : engine.put(optionsAt(call, at))
      })
    }
    case 'delete': {
      const { options } = call
      const { lease } = options
      return each(hotKeys.writing(call), () =>
        lease ? leases.ending(options, lease, engines.versions.delete(options)) : engine.delete(options),
      )
    }
    case 'touch':
      return each(hotKeys.writing(call), () => engine.touch(call.options))
    case 'increment':
      return each(hotKeys.writing(call), () => engine.increment(call.options))
    case 'update':
      return each(hotKeys.writing(call), () => engines['data-types'].update(call.options))
    case 'execute': {
      if (conflict !== 'atomic' && !deps.buckets.settingsOf(call.options.bucket).settings.eviction)
        return call.resolve({ type: 'not-atomic', conflict })
      const writing = hotKeys.writing(call)
      return each(writing, () => {
        engines.registers.execute(writing, batch)
        return null
      })
    }
    case 'transact':
      if (conflict !== 'atomic') return call.resolve(wrongMode(deps.buckets, batch.view, call.options.bucket, 'atomic'))
      return each(hotKeys.writing(call), () => engines.registers.transact(call.options))
    case 'leaseRead':
      return each(call, () => leases.read(call.options))
    case 'renewLease':
      return each(call, () => leases.renew(call.options))
    case 'list':
      return each(call, () => deps.list(call.options))
  }
}

/** `startOne` returns null if the operation will answer the call itself. */
function each<M extends Method>(
  call: Call<M>,
  startOne: (item: Item, at: number) => Promise<OutcomeOf<M>> | null,
): void {
  for (let at = 0; at < sizeOf(call); at++) {
    try {
      const outcome = startOne(call.items?.[at] ?? (call.options as Item), at)
      if (outcome !== null) answer(call, outcome, at)
    } catch (error) {
      call.reject(error, at)
    }
  }
}

/**
 * Clients take a refusal for the bucket's mode as final. So if the unreachable members are enough to have created the
 * bucket without this node, it sends the client to another node instead.
 */
function missedCreation({ buckets, replicas }: DispatchDeps, view: ClusterView | null, bucket: string): Failure | null {
  const { settings, configured } = buckets.stateOf(bucketNameOf(bucket))
  if (configured || view === null) return null
  const { ring, self } = view
  const reached = ring.members.filter((member) => replicas.reachable(member))
  if (reached.length === ring.members.length || !hasMajorities(ring, settings.n, reached)) return null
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
