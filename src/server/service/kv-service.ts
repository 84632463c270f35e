// The one way from a protocol front end to the coordinator. `run` authorizes and validates a request (`methods.ts`),
// and hands it to admission control and the batch of its bucket (`intake.ts`). A front end only parses and formats, so
// no check can be missing from one of them.
//
// Expected outcomes are values. An operation is rejected with an error only if the coordinator throws.

import type { Method } from '../../dynamo/coordinator/calls.ts'
import { type Receiver, receiverAt, withItem } from '../../core/receiver.ts'
import type { NodeApi } from '../node/node.ts'
import { AccessControl } from './access-control.ts'
import type { Admission } from './admission.ts'
import { checkNames, checkReady } from './checks.ts'
import { countScriptTime } from './costs.ts'
import { Intake, type IntakeNode } from './intake.ts'
import { lookupOf } from './late-copies.ts'
import { readAndWait } from './lease-reads.ts'
import { SERVICE_LIMITS, type ServiceLimits } from './limits.ts'
import { isPlain, METHODS, type MethodDeps } from './methods.ts'
import type { NewBuckets } from './new-buckets.ts'
import type {
  BucketRequest,
  KeyRequest,
  LeaseReadRequest,
  LeaseReadResult,
  Rejected,
  RequestOf,
  ResultOf,
} from './requests.ts'
import { Snapshots, type SnapshotsNode } from './snapshots.ts'
import { Watchers, type WatchersNode } from './watchers.ts'

export type ServiceDeps = IntakeNode & WatchersNode & SnapshotsNode & Pick<NodeApi, 'clusterId' | 'sealer' | 'callers'>

export class KvService {
  readonly access: AccessControl
  readonly watchers: Watchers
  readonly snapshots: Snapshots
  /** Applies `--new-buckets`. Null under the default policy, which needs no check. */
  readonly newBuckets: NewBuckets | null
  readonly #deps: MethodDeps
  /** The only way to the coordinator. */
  readonly #intake: Intake

  /** Without `admission`, no operation waits or is refused. */
  constructor(
    node: ServiceDeps,
    limits: ServiceLimits = SERVICE_LIMITS,
    access: AccessControl = new AccessControl(null),
    admission: Admission | null = null,
    newBuckets: NewBuckets | null = null,
  ) {
    this.access = access
    this.#deps = { node, limits, access }
    this.newBuckets = newBuckets
    this.#intake = new Intake(node, this.#deps, admission, newBuckets)
    this.watchers = new Watchers(node, this.#deps)
    this.snapshots = new Snapshots(node, this.#deps)
  }

  /** Null if the node serves requests now. */
  checkReady(arrivedBeforeDrain = false): Rejected | null {
    return checkReady(this.#deps.node, arrivedBeforeDrain)
  }

  /** The checks that every operation starts with: the names, then readiness. Null if both pass. */
  validate(bucket: string, key?: string, arrivedBeforeDrain = false): Rejected | null {
    return checkNames(bucket, key) ?? this.checkReady(arrivedBeforeDrain)
  }

  /** Runs a request in one batch with the others of this iteration of the event loop. A rejection may come at once. */
  run<M extends Method>(method: M, request: RequestOf<M>, receiver: Receiver<ResultOf<M>>): void {
    const { permission, operation, optionsOf } = METHODS[method]
    const { items } = request as KeyRequest
    const { principal, bucket } = request
    if (items && !this.access.allows(principal, permission, bucket)) return this.#runEach(method, request, receiver)
    const options =
      this.access.authorize(principal, permission, { operation, bucket, client: request.caller?.address }) ??
      optionsOf(request, this.#deps)
    const isRefused = 'type' in options
    if (items && (isRefused || !items.every((item) => isPlain(item, request as KeyRequest, this.#deps))))
      this.#runEach(method, request, receiver)
    else if (isRefused) this.#refuse(method, request, options, receiver)
    else this.#intake.add(method, request, options, items, receiver)
  }

  /** Answers with the refusal, unless the request is the late copy of an earlier write (`late-copies.ts`). */
  #refuse<M extends Method>(
    method: M,
    request: RequestOf<M>,
    refusal: ResultOf<M>,
    receiver: Receiver<ResultOf<M>>,
  ): void {
    const isBadOption = refusal.type === 'rejected' && refusal.reason === 'bad-option'
    const lookup = isBadOption ? lookupOf(request, this.#deps.node) : null
    if (lookup === null) return receiver.resolve(refusal)
    this.run(method, lookup, {
      resolve: (result) => receiver.resolve(result.type === 'retry-too-old' ? refusal : result),
      reject: (error) => receiver.reject(error),
    })
  }

  /** Runs each item as a request of its own, so that it is refused and audited on its own. */
  #runEach<M extends Method>(method: M, request: RequestOf<M>, receiver: Receiver<ResultOf<M>>): void {
    for (const [at, item] of ((request as KeyRequest).items ?? []).entries())
      this.run(method, withItem({ ...request, items: undefined }, item), receiverAt(receiver, at))
  }

  /** `run`, with a promise as the receiver. */
  call<M extends Method>(method: M, request: RequestOf<M>): Promise<ResultOf<M>> {
    return new Promise((resolve, reject) => this.run(method, request, { resolve, reject }))
  }

  /** Charges a script's run time to the caller. */
  countScript(request: BucketRequest, runMs: number): void {
    countScriptTime(this.#deps, request, runMs)
  }

  /** A read with stampede protection, which may wait for another holder of the lease. */
  leaseRead(request: LeaseReadRequest): Promise<LeaseReadResult> {
    const { principal, bucket, key } = request
    return readAndWait(request, {
      tenant: this.access.tenantOf(principal),
      attempt: (asked) => this.call('leaseRead', asked),
      release: (leaseToken) => this.call('renewLease', { principal, bucket, key, leaseToken, leaseMs: 0 }),
      checkReady: () => this.checkReady(),
    })
  }
}
