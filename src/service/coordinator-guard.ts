// Holds the coordinator on behalf of `KvService`, and hands it out only for an authorized request, with every call
// behind admission control. An operation that names no permission has no coordinator to call, and a new method of the
// coordinator is admitted like the others without being listed here.

import type { Coordinator, KeyOptions, Many } from '../coordinator/operations.ts'
import type { Step } from '../core/atomic/steps.ts'
import type { Content } from '../core/causality/version.ts'
import type { NodeApi } from '../node/api.ts'
import type { AccessControl } from './access-control.ts'
import type { Admission, Work } from './admission.ts'
import { applyDeadline } from './checks.ts'
import type { BucketRequest, Caller, Rejected } from './requests.ts'
import type { BucketPermission } from './scopes.ts'

export interface Grant {
  readonly type: 'granted'
  /** Calls the coordinator. The call may wait for its turn, and may be rejected instead of being started. */
  call<Method extends keyof Coordinator>(
    method: Method,
    options: Parameters<Coordinator[Method]>[0],
  ): Promise<Awaited<ReturnType<Coordinator[Method]>> | Rejected>
}

export type GuardDeps = Pick<NodeApi, 'coordinator' | 'readiness' | 'nowMs' | 'getBucket' | 'place'>

/** What admission control reads from the options of any operation. */
type Options = Pick<KeyOptions, 'bucket' | 'r' | 'w'> & {
  readonly key?: string
  readonly content?: Content
  readonly steps?: readonly Step[]
  readonly keys?: readonly string[]
  readonly entries?: readonly unknown[]
  timeoutMs: number
  readonly idempotencyKey?: string
  retryAgeMs?: number
  arrivedAt?: number
}

const NOT_TRIED: Many<never> = { type: 'many', outcomes: [] }

export class CoordinatorGuard {
  readonly #node: GuardDeps
  readonly #access: AccessControl
  readonly #admission: Admission | null

  constructor(node: GuardDeps, access: AccessControl, admission: Admission | null) {
    this.#node = node
    this.#access = access
    this.#admission = admission
  }

  /** `operation` names the call in the audit log. */
  authorize(request: BucketRequest, permission: BucketPermission, operation: string): Grant | Rejected {
    const rejection = this.#access.authorize(request.principal, permission, { operation, bucket: request.bucket })
    if (rejection !== null) return rejection
    const call = (method: keyof Coordinator, options: Options): Promise<unknown> => {
      const work = new Operation(this.#node, request, permission, method, options)
      return this.#admission === null ? work.start(false) : this.#admission.run(work)
    }
    return { type: 'granted', call: call as Grant['call'] }
  }
}

/** One call of the coordinator, as admission control sees it. */
class Operation implements Work<unknown> {
  readonly caller: Caller | undefined
  readonly weight: number
  readonly splitOutcome: unknown
  readonly bytes: number
  readonly timeoutMs: number
  readonly #node: GuardDeps
  readonly #deadlineMs: number | undefined
  readonly #permission: BucketPermission
  readonly #method: keyof Coordinator
  readonly #options: Options
  readonly #firstSentAtMs: number | null

  constructor(
    node: GuardDeps,
    request: BucketRequest,
    permission: BucketPermission,
    method: keyof Coordinator,
    options: Options,
  ) {
    const { content, steps, keys, entries, retryAgeMs } = options
    const arrivedAt = request.caller?.arrivedAt
    if (options.idempotencyKey !== undefined && arrivedAt !== undefined) options.arrivedAt = arrivedAt
    this.caller = request.caller
    this.weight = (keys ?? entries)?.length ?? 1
    this.splitOutcome = (keys ?? entries) && NOT_TRIED
    this.bytes = content?.bytes.length ?? steps?.reduce((sum, step) => sum + (step.content?.bytes.length ?? 0), 0) ?? 0
    this.timeoutMs = options.timeoutMs
    this.#node = node
    this.#deadlineMs = request.deadlineMs
    this.#permission = permission
    this.#method = method
    this.#options = options
    this.#firstSentAtMs = retryAgeMs === undefined ? null : node.nowMs() - retryAgeMs
  }

  start(hasWaited: boolean): Promise<unknown> {
    const node = this.#node
    const options = this.#options
    if (hasWaited && this.#firstSentAtMs !== null)
      options.retryAgeMs = Math.max(options.retryAgeMs ?? 0, Math.ceil(node.nowMs() - this.#firstSentAtMs))
    // A write that starts after the client's deadline could overwrite what the client has written since.
    const rejection = hasWaited ? applyDeadline(this.#deadlineMs, node, options) : null
    return rejection === null ? node.coordinator[this.#method](options as never) : Promise.resolve(rejection)
  }

  /** The number of lanes does not depend on the number of buckets or keys, so clients cannot multiply the reserves. */
  lane(): string {
    const { bucket, key, r, w } = this.#options
    if (this.#method === 'list') return 'listing'
    // A node that has stopped cannot place a key, and its coordinator refuses the operation.
    const readiness = this.#node.readiness()
    if (!readiness.ready && readiness.finishes !== true) return 'not-ready'
    const { settings } = this.#node.getBucket(bucket)
    const replicas = key === undefined ? 'any' : this.#node.place(bucket, key).preferenceList.toSorted().join()
    const quorum = this.#permission === 'read' ? (r ?? settings.r) : `${w ?? settings.w} ${settings.durability}`
    return `${replicas} ${this.#permission} ${quorum}`
  }
}
