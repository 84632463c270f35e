// The one way from a protocol front end to the coordinator. It authorizes and validates a request, checks that the node
// is ready, opens the client's context token and seals the one that goes back. A front end only parses and formats, so
// no check can be missing from one of them.
//
// Expected outcomes are values. A call rejects its promise only if the coordinator throws.

import type {
  DeleteOptions,
  ExecuteOptions,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  KeyOptions,
  LeaseReadOptions,
  ListOptions,
  PutOptions,
  PutOutcome,
  RetryOptions,
  TouchOptions,
  UpdateOptions,
} from '../coordinator/operations.ts'
import { isInt64 } from '../core/atomic/steps.ts'
import { withContentEncoding } from '../core/causality/content-encoding.ts'
import { type CausalContext, openContext, sealContext } from '../core/causality/context-token.ts'
import { openLease, sealLease } from '../core/causality/lease-token.ts'
import { asWritten } from '../core/causality/touch.ts'
import type { NodeApi } from '../node/api.ts'
import { AccessControl } from './access-control.ts'
import type { Admission } from './admission.ts'
import {
  applyDeadline,
  checkBudget,
  checkContent,
  checkElements,
  checkExpiry,
  checkIdempotencyKey,
  checkNames,
  checkPrefix,
  checkRange,
  checkSteps,
  checkTtl,
} from './checks.ts'
import { CONTENT_CODINGS_WANTED, normalContentEncoding } from './content-codings.ts'
import { CoordinatorGuard, type GuardDeps } from './coordinator-guard.ts'
import { readAndWait } from './lease-reads.ts'
import {
  CURSOR_CHARS_MAX,
  LEASE_MS_MAX,
  LIST_LIMIT_DEFAULT,
  LIST_LIMIT_MAX,
  LIST_OFFSETS,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  SERVICE_LIMITS,
  type ServiceLimits,
  TTL_SECONDS_MAX,
} from './limits.ts'
import { getMany, type ManyDeps, type PutEntry, putMany, type PutManyRequest } from './many.ts'
import {
  type DeleteRequest,
  type DeleteResult,
  type ExecuteRequest,
  type ExecuteResult,
  type GetResult,
  type IncrementRequest,
  type IncrementResult,
  type KeyRequest,
  type LeaseReadRequest,
  type LeaseReadResult,
  type ListRequest,
  type ListResult,
  type ManyRequest,
  type UpdateRequest,
  type UpdateResult,
  type PutRequest,
  type PutResult,
  type Rejected,
  rejected,
  type RenewRequest,
  type RenewResult,
  type TouchRequest,
  type TouchResult,
} from './requests.ts'

export type ServiceDeps = GuardDeps & Pick<NodeApi, 'clusterId' | 'sealer'>

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

const BAD_CONTEXT = rejected('bad-context', 'the context is altered, or belongs to another key or cluster')
const BAD_AMOUNT = rejected('bad-option', 'the amount of an increment must be a signed 64-bit integer')
const BAD_LEASE_TOKEN = rejected(
  'bad-lease-token',
  'the lease token is altered, or belongs to another key or cluster; send the one from a lease read of this key unchanged',
)
const CONDITIONAL_FILL = rejected(
  'bad-option',
  'a write with a lease token takes no precondition or idempotency key: it already applies at most once, and only if the key has not changed',
)
const NO_TTL = rejected('bad-option', 'a touch needs a TTL: the new time to live, or none to remove the expiry')

export class KvService {
  readonly access: AccessControl
  /** The only way to the coordinator. */
  readonly #guard: CoordinatorGuard
  readonly #node: Omit<ServiceDeps, 'coordinator'>
  readonly #limits: ServiceLimits
  readonly #many: ManyDeps

  /** Without `admission`, every operation starts at once. */
  constructor(
    node: ServiceDeps,
    limits: ServiceLimits = SERVICE_LIMITS,
    access: AccessControl = new AccessControl(null),
    admission: Admission | null = null,
  ) {
    this.access = access
    this.#guard = new CoordinatorGuard(node, access, admission)
    this.#node = node
    this.#limits = limits
    this.#many = {
      access,
      guard: this.#guard,
      admit: ({ bucket, arrivedBeforeDrain }) => this.admit(bucket, undefined, arrivedBeforeDrain),
      checkValue: (bucket, { content, ttlMs }) =>
        checkContent(content, limits) ?? checkBudget(content, bucket, node) ?? checkTtl(ttlMs),
      get: (request) => this.get(request),
      put: (request) => this.put(request),
      readResult: (request, key, outcome) => this.#readResult(request, key, outcome),
      putResult: (request, key, outcome) => this.#putResult(request, key, outcome),
    }
  }

  /** Null if the node serves requests now. */
  checkReady(arrivedBeforeDrain = false): Rejected | null {
    const readiness = this.#node.readiness()
    if (!readiness.ready && !(arrivedBeforeDrain && readiness.finishes)) return rejected('not-ready', readiness.reason)
    // The key that seals contexts is derived from the cluster id.
    return this.#node.clusterId === null ? rejected('not-ready', 'the cluster is not formed yet') : null
  }

  /** The checks that every operation starts with: the names, then readiness. Null if both pass. */
  admit(bucket: string, key?: string, arrivedBeforeDrain = false): Rejected | null {
    return checkNames(bucket, key) ?? this.checkReady(arrivedBeforeDrain)
  }

  async get(request: KeyRequest): Promise<GetResult> {
    const grant = this.#guard.authorize(request, 'read', 'get')
    if (grant.type === 'rejected') return grant
    const { bucket, key } = request
    const options: Mutable<GetOptions> = { bucket, key, timeoutMs: 0, trace: null }
    const rejection = this.#prepare(request, options) ?? this.#openContext(request, options)
    if (rejection !== null) return rejection
    if (request.times !== undefined) options.times = request.times
    return this.#readResult(request, key, await grant.call('get', options))
  }

  /** Reads several keys, each as `get` would. It is much cheaper where the replicas agree. */
  getMany(request: ManyRequest, keys: readonly string[]): Promise<GetResult[]> {
    return getMany(this.#many, request, keys)
  }

  /** Writes several distinct keys without a context, each as `put` would. */
  putMany(request: PutManyRequest, entries: readonly PutEntry[]): Promise<PutResult[]> {
    return putMany(this.#many, request, entries)
  }

  /** A read with stampede protection. A principal that may not write never gets a lease, which would keep others waiting. */
  leaseRead(request: LeaseReadRequest): Promise<LeaseReadResult> {
    const { principal, bucket, key } = request
    return readAndWait(request, {
      attempt: (asked) => this.#attemptLeaseRead(asked),
      release: (leaseToken) => this.renewLease({ principal, bucket, key, leaseToken, leaseMs: 0 }),
      checkReady: () => this.checkReady(),
    })
  }

  async #attemptLeaseRead(request: LeaseReadRequest): Promise<LeaseReadResult> {
    const grant = this.#guard.authorize(request, 'read', 'get')
    if (grant.type === 'rejected') return grant
    const { principal, bucket, key } = request
    const leaseMs = this.access.allows(principal, 'write', bucket) ? request.leaseMs : null
    const options: Mutable<LeaseReadOptions> = { bucket, key, timeoutMs: 0, trace: null, leaseMs }
    const rejection =
      this.#prepare(request, options) ?? checkLease(request.leaseMs) ?? this.#openContext(request, options)
    if (rejection !== null) return rejection
    const outcome = await grant.call('leaseRead', options)
    if (!('lease' in outcome)) return outcome
    const result = this.#readResult(request, key, outcome)
    if (result.type !== 'found' && result.type !== 'not-found') return result
    const { granted, ...lease } = outcome.lease
    return {
      ...result,
      lease: granted ? { ...lease, token: sealLease(granted, bucket, key, this.#node.sealer) } : lease,
    }
  }

  async renewLease(request: RenewRequest): Promise<RenewResult> {
    const grant = this.#guard.authorize(request, 'write', 'renew-lease')
    if (grant.type === 'rejected') return grant
    const { bucket, key, leaseToken, leaseMs } = request
    const options: Mutable<KeyOptions> = { bucket, key, timeoutMs: 0, trace: null }
    const rejection = this.#prepare(request, options) ?? (leaseMs === 0 ? null : checkLease(leaseMs))
    if (rejection !== null) return rejection
    const lease = openLease(leaseToken, bucket, key, this.#node.sealer)
    return lease === null ? BAD_LEASE_TOKEN : await grant.call('renewLease', { ...options, lease, leaseMs })
  }

  #readResult(request: ManyRequest, key: string, outcome: GetOutcome | Rejected): GetResult {
    if (outcome.type !== 'found' && outcome.type !== 'not-found') return outcome
    const context = this.#seal(request, key, outcome.context)
    if (context !== null && outcome.type === 'found')
      return { ...outcome, versions: asWritten(outcome.versions), context }
    if (outcome.type === 'not-found' && (context !== null || outcome.context === null)) return { ...outcome, context }
    // A client that got the values without their context could never supersede them.
    const { receipt, explain } = outcome
    return { type: 'context-too-large', receipt, ...(explain !== undefined && { explain }) }
  }

  async put(request: PutRequest): Promise<PutResult> {
    const grant = this.#guard.authorize(request, 'write', 'put')
    if (grant.type === 'rejected') return grant
    const { bucket, key, content, ttlMs } = request
    const options: Mutable<PutOptions> = { bucket, key, timeoutMs: 0, trace: null, content }
    const rejection =
      this.#prepare(request, options) ??
      checkContent(content, this.#limits) ??
      checkBudget(content, bucket, this.#node) ??
      this.#prepareWrite(request, options) ??
      this.#prepareValue(request, options) ??
      checkTtl(ttlMs) ??
      prepareRetry(request, options)
    if (rejection !== null) return rejection
    if (ttlMs !== undefined) options.ttlMs = ttlMs
    if (request.returnRepresentation === true) options.returnRepresentation = true
    return this.#putResult(request, key, await grant.call('put', options))
  }

  #putResult(request: ManyRequest, key: string, outcome: PutOutcome | Rejected): PutResult {
    return outcome.type === 'stored' ? { ...outcome, context: this.#seal(request, key, outcome.context) } : outcome
  }

  async delete(request: DeleteRequest): Promise<DeleteResult> {
    const grant = this.#guard.authorize(request, 'write', 'delete')
    if (grant.type === 'rejected') return grant
    const options: Mutable<DeleteOptions> = { bucket: request.bucket, key: request.key, timeoutMs: 0, trace: null }
    const rejection =
      this.#prepare(request, options) ?? this.#prepareWrite(request, options) ?? prepareRetry(request, options)
    if (rejection !== null) return rejection
    const outcome = await grant.call('delete', options)
    return outcome.type === 'deleted'
      ? { ...outcome, context: this.#seal(request, request.key, outcome.context) }
      : outcome
  }

  async touch(request: TouchRequest): Promise<TouchResult> {
    const grant = this.#guard.authorize(request, 'write', 'touch')
    if (grant.type === 'rejected') return grant
    const { bucket, key, ttlMs, expiresAtMs } = request
    const options: Mutable<TouchOptions> = { bucket, key, timeoutMs: 0, trace: null, ttlMs: ttlMs ?? null }
    const rejection =
      this.#prepare(request, options) ??
      // A touch always applies to the latest value.
      (request.context === 'latest' ? null : this.#openContext(request, options)) ??
      (ttlMs === undefined && expiresAtMs === undefined ? NO_TTL : checkTtl(ttlMs)) ??
      prepareRetry(request, options) ??
      (expiresAtMs === undefined ? null : checkExpiry(expiresAtMs, this.#node.nowMs()))
    if (rejection !== null) return rejection
    if (expiresAtMs !== undefined) options.expiresAtMs = expiresAtMs
    if (request.precondition !== undefined) options.precondition = request.precondition
    const outcome = await grant.call('touch', options)
    if (outcome.type !== 'touched' && outcome.type !== 'not-found') return outcome
    return { ...outcome, context: this.#seal(request, request.key, outcome.context) }
  }

  async increment(request: IncrementRequest): Promise<IncrementResult> {
    const grant = this.#guard.authorize(request, 'write', 'increment')
    if (grant.type === 'rejected') return grant
    const { bucket, key, by, ttlMs, expiresAtMs, precondition } = request
    const options: Mutable<IncrementOptions> = { bucket, key, timeoutMs: 0, trace: null, by }
    const rejection =
      this.#prepare(request, options) ??
      (isInt64(by) ? null : BAD_AMOUNT) ??
      checkTtl(ttlMs) ??
      (expiresAtMs === undefined ? null : checkExpiry(expiresAtMs, this.#node.nowMs())) ??
      prepareRetry(request, options)
    if (rejection !== null) return rejection
    if (ttlMs !== undefined) options.ttlMs = ttlMs
    if (expiresAtMs !== undefined) options.expiresAtMs = expiresAtMs
    if (precondition !== undefined) options.precondition = precondition
    return await grant.call('increment', options)
  }

  async update(request: UpdateRequest): Promise<UpdateResult> {
    const grant = this.#guard.authorize(request, 'write', 'update')
    if (grant.type === 'rejected') return grant
    const { bucket, key, add, set, remove, ttlMs, expiresAtMs, precondition } = request
    const options: Mutable<UpdateOptions> = { bucket, key, timeoutMs: 0, trace: null, add, set, remove }
    const rejection =
      this.#prepare(request, options) ??
      (request.context === 'latest' ? null : this.#openContext(request, options)) ??
      checkElements([...(add ?? []), ...remove, ...(set ?? []).map(([field]) => field)]) ??
      checkTtl(ttlMs) ??
      (expiresAtMs === undefined ? null : checkExpiry(expiresAtMs, this.#node.nowMs())) ??
      prepareRetry(request, options)
    if (rejection !== null) return rejection
    if (ttlMs !== undefined) options.ttlMs = ttlMs
    if (expiresAtMs !== undefined) options.expiresAtMs = expiresAtMs
    if (precondition !== undefined) options.precondition = precondition
    const outcome = await grant.call('update', options)
    return outcome.type === 'updated'
      ? { ...outcome, context: this.#seal(request, request.key, outcome.context) }
      : outcome
  }

  /** Runs several steps on one key of an atomic bucket as one linearizable write. */
  async execute(request: ExecuteRequest): Promise<ExecuteResult> {
    const grant = this.#guard.authorize(request, 'write', 'execute')
    if (grant.type === 'rejected') return grant
    const limits = this.#limits
    const steps = request.steps.map((step) =>
      step.op === 'append' ? { ...step, by: BigInt(limits.valueBytesMax) } : step,
    )
    const { bucket, key } = request
    const options: Mutable<ExecuteOptions> = { bucket, key, timeoutMs: 0, trace: null, steps }
    return (
      this.#prepare(request, options) ??
      checkSteps(steps, limits, this.#node.nowMs()) ??
      (await grant.call('execute', options))
    )
  }

  async list(request: ListRequest): Promise<ListResult> {
    const grant = this.#guard.authorize(request, 'read', 'list')
    if (grant.type === 'rejected') return grant
    const {
      bucket,
      prefix = '',
      limit = LIST_LIMIT_DEFAULT,
      cursor = '',
      timeoutMs = OPERATION_TIMEOUT_MS,
      r,
    } = request
    const rejection =
      this.admit(bucket) ??
      checkPrefix(prefix) ??
      checkRange('the limit', limit, LIST_LIMIT_MAX) ??
      checkTimeout(timeoutMs)
    if (rejection !== null) return rejection
    const { fromOffset = 0 } = request
    const isOffset = Number.isInteger(fromOffset) && fromOffset >= 0 && fromOffset < LIST_OFFSETS
    if (cursor.length > CURSOR_CHARS_MAX || !isOffset) return { type: 'bad-cursor' }
    // The coordinator decodes the cursor, which is a position in its hash space.
    const options: Mutable<ListOptions> = { bucket, prefix, limit, cursor: cursor === '' ? null : cursor, timeoutMs }
    if (r !== undefined) options.r = r
    if (typeof request.trace === 'string') options.trace = request.trace
    if (request.fromOffset !== undefined) options.fromOffset = fromOffset
    if (request.expectConflict !== undefined) options.expectConflict = request.expectConflict
    if (request.cursorPerKey === true) options.cursorPerKey = true
    return await grant.call('list', options)
  }

  /**
   * Admits the request and copies the common options. An undefined option stays absent, so that the bucket's setting
   * applies.
   */
  #prepare(request: KeyRequest, options: Mutable<KeyOptions>): Rejected | null {
    const { r, w, sloppy, timeoutMs = OPERATION_TIMEOUT_MS } = request
    options.timeoutMs = timeoutMs
    options.trace = request.trace ?? null
    if (r !== undefined) options.r = r
    if (w !== undefined) options.w = w
    if (sloppy !== undefined) options.sloppy = sloppy
    if (request.explain === true) options.explain = true
    if (request.expectConflict !== undefined) options.expectConflict = request.expectConflict
    return (
      this.admit(request.bucket, request.key, request.arrivedBeforeDrain) ??
      checkTimeout(timeoutMs) ??
      applyDeadline(request.deadlineMs, this.#node, options)
    )
  }

  #prepareFill(request: DeleteRequest, token: string, options: Mutable<DeleteOptions>): Rejected | null {
    if (request.precondition !== undefined || request.idempotencyKey !== undefined) return CONDITIONAL_FILL
    const lease = openLease(token, request.bucket, request.key, this.#node.sealer)
    if (lease === null) return BAD_LEASE_TOKEN
    options.lease = lease
    return null
  }

  #prepareWrite(request: DeleteRequest, options: Mutable<DeleteOptions>): Rejected | null {
    if (request.leaseToken !== undefined) return this.#prepareFill(request, request.leaseToken, options)
    if (request.precondition !== undefined) options.precondition = request.precondition
    if (request.context !== 'latest') return this.#openContext(request, options)
    options.context = 'latest'
    return null
  }

  #prepareValue({ content, contentEncoding, expiresAtMs }: PutRequest, options: Mutable<PutOptions>): Rejected | null {
    const encoding = contentEncoding === undefined ? '' : normalContentEncoding(contentEncoding)
    if (encoding === null) return rejected('bad-encoding', `the content encoding must be ${CONTENT_CODINGS_WANTED}`)
    if (encoding !== '') options.content = withContentEncoding(content, encoding)
    if (expiresAtMs === undefined) return null
    options.expiresAtMs = expiresAtMs
    return checkExpiry(expiresAtMs, this.#node.nowMs())
  }

  #openContext({ bucket, key, context: token }: KeyRequest, options: Mutable<DeleteOptions>): Rejected | null {
    if (token === undefined) return null
    const context = openContext(token, bucket, key, this.#node.sealer)
    if (context === null) return BAD_CONTEXT
    options.context = context
    return null
  }

  /** Null if there is no context, or if its token would exceed 4 KiB. */
  #seal({ bucket, ignoresContext }: ManyRequest, key: string, context: CausalContext | null): string | null {
    if (context === null) return null
    return ignoresContext ? '' : sealContext(context, bucket, key, this.#node.sealer)
  }
}

function prepareRetry({ idempotencyKey, retryAgeMs }: DeleteRequest, options: Mutable<RetryOptions>): Rejected | null {
  if (idempotencyKey === undefined) return null
  options.idempotencyKey = idempotencyKey
  if (retryAgeMs === undefined || retryAgeMs === 0) return checkIdempotencyKey(idempotencyKey)
  options.retryAgeMs = retryAgeMs
  return (
    checkIdempotencyKey(idempotencyKey) ??
    checkRange('the age of a retry in milliseconds', retryAgeMs, TTL_SECONDS_MAX * 1000)
  )
}

function checkLease(leaseMs: number): Rejected | null {
  return checkRange('the lease in milliseconds', leaseMs, LEASE_MS_MAX)
}

function checkTimeout(timeoutMs: number): Rejected | null {
  return checkRange('the timeout in milliseconds', timeoutMs, OPERATION_TIMEOUT_MS_MAX)
}
