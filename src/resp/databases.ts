// Maps Redis's numbered databases to buckets, and creates a bucket when its database is first used.

import type { NodeApi } from '../node/api.ts'
import type { Principal } from '../service/access-control.ts'
import type { KvService } from '../service/kv-service.ts'
import { errorOf, errorOfRejected } from './failures.ts'
import { ReplyError } from './reply.ts'

/** As in Redis. A mapping can add higher numbers. */
const DEFAULT_DATABASES = 16

/** `absent`: the bucket is not configured, and the client may only read it, so it was not created. */
export type Mode = 'atomic' | 'lww' | 'absent'

type DatabaseNode = Pick<NodeApi, 'getBucket' | 'putBucket'>

export class Databases {
  /** By database number. */
  readonly buckets: ReadonlyMap<number, string>
  readonly #node: DatabaseNode
  readonly #service: KvService
  readonly #creating = new Map<string, Promise<Mode>>()

  /** Each entry of `mapping` is `number=bucket`. */
  constructor(node: DatabaseNode, service: KvService, mapping: readonly string[]) {
    this.#node = node
    this.#service = service
    this.buckets = new Map([
      ...Array.from({ length: DEFAULT_DATABASES }, (_, index) => [index, `redis-${index}`] as const),
      ...mapping.map((entry) => [Number.parseInt(entry, 10), entry.slice(entry.indexOf('=') + 1)] as const),
    ])
  }

  /** The bucket's `conflict`. Null if it is not configured, or if the node cannot tell now. */
  conflictOf(bucket: string): string | null {
    if (this.#service.checkReady(true) !== null) return null
    const { configured, settings } = this.#node.getBucket(bucket)
    return configured ? settings.conflict : null
  }

  /** Throws a `ReplyError` if the bucket cannot be a database. */
  modeOf(bucket: string): Mode {
    const conflict = this.conflictOf(bucket) ?? 'absent'
    if (conflict === 'atomic' || conflict === 'lww' || conflict === 'absent') return conflict
    throw unusable(bucket, conflict)
  }

  /** Fails with a `ReplyError`. The token is checked first, so that an error tells nothing about others' buckets. */
  open(bucket: string, principal: Principal, permission: 'read' | 'write'): Mode | Promise<Mode> {
    const { access } = this.#service
    const refusal = access.authorize(principal, permission, { operation: 'redis-command', bucket })
    if (refusal !== null) throw errorOfRejected(refusal)
    const mode = this.modeOf(bucket)
    if (mode !== 'absent') return mode
    const rejection = this.#service.admit(bucket, undefined, true)
    if (rejection !== null) throw errorOfRejected(rejection)
    if (!access.allows(principal, 'write', bucket)) return mode
    const creation = this.#creating.get(bucket) ?? this.#create(bucket).finally(() => this.#creating.delete(bucket))
    this.#creating.set(bucket, creation)
    return creation
  }

  async #create(bucket: string): Promise<Mode> {
    const outcome = await this.#node.putBucket(bucket, { conflict: 'atomic' }, ({ configured }) => !configured)
    if (outcome.type === 'ok') return 'atomic'
    // Another node may have created the bucket meanwhile.
    const mode = this.modeOf(bucket)
    if (mode !== 'absent') return mode
    throw outcome.type === 'bucket-fixed' ? unusable(bucket, 'siblings') : errorOf(outcome)
  }
}

export function unusable(bucket: string, conflict: string): ReplyError {
  return new ReplyError(
    `ERR the bucket "${bucket}" has conflict=${conflict}, but a Redis database needs atomic or lww; map the database to another bucket with --resp-databases`,
  )
}

export function needsAtomic(what: string, bucket: string): ReplyError {
  return new ReplyError(`ERR ${what} needs a bucket with conflict=atomic, but "${bucket}" has conflict=lww`)
}
