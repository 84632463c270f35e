// Holds the coordinator on behalf of `KvService`, and hands it out only for an authorized request, with every call
// behind admission control. An operation that names no permission has no coordinator to call, and a new method of the
// coordinator is admitted like the others without being listed here.

import type { Coordinator, KeyOptions } from '../coordinator/operations.ts'
import type { Step } from '../core/atomic/steps.ts'
import type { Content } from '../core/causality/version.ts'
import type { NodeApi } from '../node/api.ts'
import type { AccessControl } from './access-control.ts'
import type { Admission } from './admission.ts'
import { applyDeadline } from './checks.ts'
import type { BucketRequest, Rejected } from './requests.ts'
import type { BucketPermission } from './scopes.ts'

/** Each call may wait for its turn, and may be rejected instead of being started. */
export type AdmittedCoordinator = {
  readonly [Method in keyof Coordinator]: (
    ...options: Parameters<Coordinator[Method]>
  ) => Promise<Awaited<ReturnType<Coordinator[Method]>> | Rejected>
}

export interface Grant {
  readonly type: 'granted'
  readonly coordinator: AdmittedCoordinator
}

export type GuardDeps = Pick<NodeApi, 'coordinator' | 'readiness' | 'nowMs' | 'getBucket' | 'place'>

/** What admission control reads from the options of any operation. */
type Options = Pick<KeyOptions, 'bucket' | 'r' | 'w'> & {
  readonly key?: string
  readonly content?: Content
  readonly steps?: readonly Step[]
  timeoutMs: number
  retryAgeMs?: number
}

interface Granted {
  readonly request: BucketRequest
  readonly permission: BucketPermission
}

export class CoordinatorGuard {
  readonly #node: GuardDeps
  readonly #access: AccessControl
  readonly #admission: Admission | null
  readonly #admitting: ProxyHandler<Granted> = {
    get: (granted, method: keyof Coordinator) => (options: Options) => this.#admit(granted, method, options),
  }

  constructor(node: GuardDeps, access: AccessControl, admission: Admission | null) {
    this.#node = node
    this.#access = access
    this.#admission = admission
  }

  /** `operation` names the call in the audit log. */
  authorize(request: BucketRequest, permission: BucketPermission, operation: string): Grant | Rejected {
    const rejection = this.#access.authorize(request.principal, permission, { operation, bucket: request.bucket })
    if (rejection !== null) return rejection
    const coordinator: unknown = new Proxy({ request, permission }, this.#admitting)
    return { type: 'granted', coordinator: coordinator as AdmittedCoordinator }
  }

  #admit({ request, permission }: Granted, method: keyof Coordinator, options: Options): Promise<unknown> {
    const firstSentAtMs = options.retryAgeMs === undefined ? null : this.#node.nowMs() - options.retryAgeMs
    const start = (hasWaited: boolean): Promise<unknown> => {
      if (hasWaited && firstSentAtMs !== null)
        options.retryAgeMs = Math.max(options.retryAgeMs ?? 0, Math.ceil(this.#node.nowMs() - firstSentAtMs))
      // A write that starts after the client's deadline could overwrite what the client has written since.
      const rejection = hasWaited ? applyDeadline(request.deadlineMs, this.#node, options) : null
      return rejection === null ? this.#node.coordinator[method](options as never) : Promise.resolve(rejection)
    }
    if (this.#admission === null) return start(false)
    return this.#admission.run({
      caller: request.caller,
      bytes:
        options.content?.bytes.length ??
        options.steps?.reduce((sum, step) => sum + (step.content?.bytes.length ?? 0), 0) ??
        0,
      timeoutMs: options.timeoutMs,
      lane: () => this.#laneOf(permission, options),
      start,
    })
  }

  /** The number of lanes does not depend on the number of buckets or keys, so clients cannot multiply the reserves. */
  #laneOf(permission: BucketPermission, { bucket, key, r, w }: Options): string {
    if (key === undefined) return 'listing'
    // A node that has stopped cannot place a key, and its coordinator refuses the operation.
    const readiness = this.#node.readiness()
    if (!readiness.ready && readiness.finishes !== true) return 'not-ready'
    const { settings } = this.#node.getBucket(bucket)
    const replicas = this.#node.place(bucket, key).preferenceList.toSorted().join()
    const quorum = permission === 'read' ? (r ?? settings.r) : `${w ?? settings.w} ${settings.durability}`
    return `${replicas} ${permission} ${quorum}`
  }
}
