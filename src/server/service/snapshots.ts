// Authorizes and validates the requests that take and end a snapshot, and seals its id. A snapshot is read with `list`.

import { openSnapshotId, sealSnapshotId } from '../../extensions/snapshots/model/snapshot.ts'
import type { WrongBucketMode } from '../../dynamo/coordinator/operations.ts'
import type { BadSnapshot } from '../../extensions/snapshots/model/operations.ts'
import type { NoSnapshot } from '../node/api.ts'
import type { NodeApi } from '../node/node.ts'
import { checkNames, checkRange, checkReady } from './checks.ts'
import { OPERATION_TIMEOUT_MS, OPERATION_TIMEOUT_MS_MAX, SNAPSHOT_BUCKETS_MAX } from './limits.ts'
import type { MethodDeps } from './methods.ts'
import type { Principal, Rejected } from './requests.ts'

export type SnapshotsNode = Pick<NodeApi, 'snapshots'>

export interface TakeRequest {
  readonly principal: Principal
  readonly buckets: readonly string[]
  readonly timeoutMs?: number | undefined
}

export type TakeResult =
  | { readonly type: 'taken'; readonly id: string; readonly takenAtMs: number }
  | NoSnapshot
  | (WrongBucketMode & { readonly bucket: string })
  | Rejected

export interface EndRequest {
  readonly principal: Principal
  readonly id: string
}

export type EndResult = { readonly type: 'ended' } | BadSnapshot | Rejected

export class Snapshots {
  readonly #node: SnapshotsNode
  readonly #deps: MethodDeps

  constructor(node: SnapshotsNode, deps: MethodDeps) {
    this.#node = node
    this.#deps = deps
  }

  async take({ principal, buckets: given, timeoutMs = OPERATION_TIMEOUT_MS }: TakeRequest): Promise<TakeResult> {
    const { node } = this.#deps
    const buckets = [...new Set(given)]
    const rejection =
      checkRange('the number of buckets', buckets.length, SNAPSHOT_BUCKETS_MAX) ??
      this.#authorize(principal, 'take-snapshot', buckets) ??
      firstRejection(buckets, checkNames) ??
      checkRange('the timeout in milliseconds', timeoutMs, OPERATION_TIMEOUT_MS_MAX) ??
      checkReady(node)
    if (rejection !== null) return rejection
    for (const bucket of buckets) {
      const { settings, configured } = node.getBucket(bucket)
      const { conflict } = settings
      if (conflict !== 'atomic') return { type: 'wrong-bucket-mode', bucket, expected: 'atomic', conflict, configured }
    }
    const outcome = await this.#node.snapshots.take(buckets, timeoutMs, this.#deps.access.tenantOf(principal))
    if (outcome.type !== 'taken') return outcome
    return { type: 'taken', id: sealSnapshotId(outcome.id, node.sealer), takenAtMs: outcome.id.takenAtMs }
  }

  /** Whoever may take a snapshot may end it. Ending one that has already ended changes nothing. */
  async end(request: EndRequest): Promise<EndResult> {
    const { node, access } = this.#deps
    const notReady = checkReady(node)
    if (notReady !== null) return notReady
    const id = openSnapshotId(request.id, node.sealer)
    if (id === null) return { type: 'bad-snapshot', cause: 'altered' }
    const { snapshots } = this.#node
    if (access.isEnabled) {
      const buckets = await snapshots.bucketsOf(id)
      const rejection = this.#authorize(request.principal, 'end-snapshot', buckets)
      if (rejection !== null) return rejection
      // No reachable member holds a part of the snapshot. An unreachable one drops its part after a minute.
      if (buckets.length === 0) return { type: 'ended' }
    }
    await snapshots.end(id)
    return { type: 'ended' }
  }

  #authorize(principal: Principal, operation: string, buckets: readonly string[]): Rejected | null {
    return firstRejection(buckets, (bucket) => this.#deps.access.authorize(principal, 'read', { operation, bucket }))
  }
}

function firstRejection(buckets: readonly string[], check: (bucket: string) => Rejected | null): Rejected | null {
  for (const bucket of buckets) {
    const rejection = check(bucket)
    if (rejection !== null) return rejection
  }
  return null
}
