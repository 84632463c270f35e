// The simulated counterpart of the HTTP and Redis ports. Every client's request passes through the node's `KvService`,
// and so through validation, admission control and the intake. Checkers reason about dots, so this file seals the
// contexts and leases of requests and opens those of results, which gives a result the form of a coordinator's outcome.

import { fenceText } from '../../clients/client/retries/fences.ts'
import type { Call, Method, OutcomeOf } from '../../dynamo/coordinator/calls.ts'
import { type Coordinator, coordinatorOf } from './coordinator-of.ts'
import type { Failure, GetOutcome, PutOptions } from '../../dynamo/coordinator/operations.ts'
import { EMPTY_CONTEXT, openContext, sealContext } from '../../core/causality/context-token.ts'
import type { Dot } from '../../core/causality/dot.ts'
import { openLease, sealLease } from '../../core/causality/lease-token.ts'
import type { Touch, Version } from '../../core/causality/version.ts'
import type { ChangesOptions, ChangesOutcome } from '../../server/node/api.ts'
import type { QuorateNode } from '../../server/node/node.ts'
import type { Clock } from '../../support/ports/clock.ts'
import { ANONYMOUS } from '../../server/service/access-control.ts'
import { Admission, type Pools } from '../../server/service/admission.ts'
import { KvService, type ServiceDeps } from '../../server/service/kv-service.ts'
import type { Rejected, ResultOf, WatchedState } from '../../server/service/requests.ts'

/** The length of an iteration of the event loop, for operations that admission control holds back. */
const ITERATION_MS = 0.05

type Name = Pick<PutOptions, 'bucket' | 'key'>

export class FrontEnd {
  /** A request that the service rejects for a valid reason ends with `not-serving`. See `rejectionOf`. */
  readonly operations: Coordinator = coordinatorOf((calls) => calls.forEach((call) => this.#run(call)))
  /** For the requests of snapshots, whose results the checkers take as they are. */
  readonly service: KvService
  readonly admission: Admission
  /** How often a request has left operations waiting in the queues of admission control. */
  waits = 0
  readonly #node: QuorateNode
  /** The service shows a touched version under the dot of its PUT, but the checkers need the touch's own. */
  readonly #touchDots = new WeakMap<Touch, Dot>()

  constructor(node: QuorateNode, clock: Clock, pools: Pools | undefined) {
    this.#node = node
    const loop = {
      monotonic: () => clock.monotonic(),
      after: (delayMs: number, callback: () => void) => clock.after(delayMs, callback),
      nextIteration: (callback: () => void) => clock.after(ITERATION_MS, callback),
    }
    this.admission = new Admission(loop, pools)
    const deps: ServiceDeps = {
      coordinator: { run: (calls) => node.coordinator.run(calls.map((call) => this.#notingTouches(call))) },
      clusterId: node.clusterId,
      sealer: node.sealer,
      endOfIteration: node.endOfIteration.bind(node),
      readiness: node.readiness.bind(node),
      nowMs: node.nowMs.bind(node),
      getBucket: node.getBucket.bind(node),
      status: node.status,
      callers: node.callers,
      get snapshots() {
        return node.snapshots
      },
      watch: (name, listener) => node.watch(name, listener),
      changes: (options) => node.changes(options),
    }
    this.service = new KvService(deps, undefined, undefined, this.admission)
  }

  /** Returns the function that ends the watch, or null if the node refuses it. */
  watch(name: Name, listener: (outcome: GetOutcome) => void): (() => void) | null {
    const watcher = this.service.watchers.watch(
      { ...name, principal: ANONYMOUS },
      (result) => listener(this.#opened(name, result) as GetOutcome),
      () => {},
    )
    return watcher.type === 'open' ? () => watcher.close() : null
  }

  async changes(options: ChangesOptions): Promise<ChangesOutcome | Rejected> {
    const { bucket, prefix, limit, timeoutMs, shard, cursor, waitMs, lastEventId } = options
    const request = { principal: ANONYMOUS, bucket, prefix, limit, timeoutMs, shard: shard ?? undefined }
    const feed = this.service.watchers.follow(request)
    if (feed.type !== 'open') return feed as Rejected
    const page = await feed.next(cursor, waitMs, lastEventId).finally(() => feed.close())
    if (page.type !== 'changes') return page
    const changes = page.changes.map(({ key, state }) => ({ key, outcome: this.#opened({ bucket, key }, state) }))
    return { ...page, changes } as ChangesOutcome
  }

  #run(call: Call): void {
    const { sealer } = this.#node
    const options = call.options as PutOptions & { readonly cursor?: string | null }
    const { bucket, key, context, lease, cursor, fence } = options
    const request = {
      ...options,
      principal: ANONYMOUS,
      items: call.items,
      cursor: cursor ?? undefined,
      context: typeof context === 'object' ? sealContext(context, bucket, key, sealer) : context,
      fence: fence && fenceText(fence),
      leaseToken: lease && sealLease(lease, bucket, key, sealer),
    }
    this.service.run(call.method, request, {
      resolve: (result, at) => {
        if (result.type !== 'rejected') call.resolve(this.#opened(options, result), at)
        else if (this.#mayReject(options, result)) call.resolve(this.#failureOf(result), at)
        else call.reject(new Error(`a valid ${call.method} in ${bucket} is rejected: ${result.detail}`), at)
      },
      reject: (error, at) => call.reject(error, at),
    })
    if (this.admission.stats().waiting > 0) this.waits++
  }

  #mayReject({ bucket, content, expiresAtMs = Infinity }: PutOptions, { reason }: Rejected): boolean {
    if (reason === 'value-too-large') return content !== undefined && this.#node.getBucket(bucket).settings.eviction
    if (reason === 'bad-option') return expiresAtMs <= this.#node.nowMs()
    return reason === 'not-ready' || reason === 'deadline-passed' || (reason === 'overloaded' && this.waits > 0)
  }

  #failureOf({ reason, detail, nowMs }: Rejected): Failure & Pick<Rejected, 'reason' | 'nowMs'> {
    const counts = { n: 0, required: 0, replied: 0, hinted: 0, durable: 0, ring: 0 }
    const receipt = { ...counts, guarantee: 'eventual', node: this.#node.name } as const
    return { type: 'not-serving', reason, detail, receipt, ...(nowMs !== undefined && { nowMs }) }
  }

  #opened({ bucket, key }: Name, result: ResultOf<Method> | WatchedState): OutcomeOf<Method> {
    if (!('context' in result)) return result as OutcomeOf<Method>
    const { sealer } = this.#node
    const { context: token } = result
    const outcome: Record<string, unknown> = { ...result }
    if (token !== null) outcome['context'] = token === '' ? EMPTY_CONTEXT : openContext(token, bucket, key, sealer)
    if (result.type === 'found') outcome['versions'] = result.versions.map((version) => this.#asStored(version))
    if ('lease' in result && result.lease.token !== undefined)
      outcome['lease'] = { ...result.lease, granted: openLease(result.lease.token, bucket, key, sealer) }
    return outcome as OutcomeOf<Method>
  }

  #asStored(version: Version): Version {
    const dot = version.touch && this.#touchDots.get(version.touch)
    return dot ? { ...version, dot } : version
  }

  #notingTouches(call: Call): Call {
    const { method, options, items } = call
    const resolve: Call['resolve'] = (outcome, at) => {
      if (outcome.type === 'found')
        for (const { touch, dot } of outcome.versions) if (touch) this.#touchDots.set(touch, dot)
      call.resolve(outcome, at)
    }
    return { method, options, items, resolve, reject: (error, at) => call.reject(error, at) }
  }
}

/** Why the service rejected a request. Null if the failure is the coordinator's. */
export function rejectionOf(failure: Failure): Rejected['reason'] | null {
  return 'reason' in failure ? (failure.reason as Rejected['reason']) : null
}
