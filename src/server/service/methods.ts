// The rules of each operation that do not depend on the protocol: the permission that it needs, the checks that turn
// its request into the coordinator's options, and the opening and sealing of context tokens.

import { PAGE_OF_LINES_KEYS_MAX } from '../../support/export-record.ts'
import type { Method, OptionsOf, OutcomeOf } from '../../dynamo/coordinator/calls.ts'
import type { Item } from '../../core/receiver.ts'
import type {
  DeleteOptions,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  KeyOptions,
  LeaseReadOptions,
  ListOptions,
  Page,
  PutOptions,
  RetryOptions,
  TouchOptions,
  UpdateOptions,
} from '../../dynamo/coordinator/operations.ts'
import type { ExecuteOptions } from '../../extensions/key-commands/model/operations.ts'
import { openSnapshotId } from '../../extensions/snapshots/model/snapshot.ts'
import { isInt64 } from '../../extensions/key-commands/model/steps.ts'
import { withContentEncoding } from '../../core/causality/content-encoding.ts'
import { type CausalContext, EMPTY_CONTEXT, openContext, sealContext } from '../../core/causality/context-token.ts'
import { openLease, sealLease } from '../../core/causality/lease-token.ts'
import { asWritten } from '../../core/causality/touch.ts'
import { parseFence } from '../../core/at-most-once/fence.ts'
import { HANDED_DOWN_ROWS, type OperationName, type OptionValues } from '../../support/key-options.ts'
import { readNarrowed } from '../../support/narrowed-context.ts'
import type { NodeApi } from '../node/node.ts'
import type { AccessControl } from './access-control.ts'
import {
  applyDeadline,
  checkBound,
  checkDelimiter,
  checkBudget,
  checkContent,
  checkElements,
  checkExpiry,
  checkIdempotencyKey,
  checkKey,
  checkNames,
  checkPrefix,
  checkRange,
  checkReady,
  checkSteps,
  checkTtl,
} from './checks.ts'
import { CONTENT_CODINGS_WANTED, normalContentEncoding } from './content-codings.ts'
import {
  CURSOR_CHARS_MAX,
  LEASE_MS_MAX,
  LIST_LIMIT_DEFAULT,
  LIST_LIMIT_MAX,
  LIST_OFFSETS,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  type ServiceLimits,
  SMALL_VALUE_BYTES,
  TTL_SECONDS_MAX,
} from './limits.ts'
import {
  type DeleteRequest,
  type GetResult,
  type ItemState,
  type KeyRequest,
  LISTING_OPTIONS,
  type ListRequest,
  type ListResult,
  type PageResult,
  type PutRequest,
  type Rejected,
  rejected,
  type RequestOf,
  type ResultOf,
} from './requests.ts'
import type { BucketPermission } from './scopes.ts'
import { type SingleRequest, transactOptions, transactResult } from './transactions.ts'

export interface MethodDeps {
  readonly node: Pick<NodeApi, 'clusterId' | 'sealer' | 'readiness' | 'nowMs' | 'getBucket' | 'callers'>
  readonly limits: ServiceLimits
  readonly access: AccessControl
}

export interface MethodRules<M extends Method> {
  readonly permission: BucketPermission
  /** Its name in the audit log. */
  readonly operation: string
  /** Validates the request, and returns the coordinator's options. If the request is refused, returns the result. */
  readonly optionsOf: (request: RequestOf<M>, deps: MethodDeps) => OptionsOf<M> | ResultOf<M>
  readonly resultOf: (outcome: OutcomeOf<M>, request: RequestOf<M>, deps: MethodDeps) => ResultOf<M>
}

type ExpiryFields = Pick<PutRequest, 'ttlMs' | 'expiresAtMs'>
type Mutable<T> = { -readonly [K in keyof T]: T[K] }

const BAD_AMOUNT = rejected('bad-option', 'the amount of an increment must be a signed 64-bit integer')
const BAD_LEASE_TOKEN = rejected(
  'bad-lease-token',
  'the lease token is altered, or belongs to another key or cluster; send the one from a lease read of this key unchanged',
)
const CONDITIONAL_LEASE_WRITE = rejected(
  'bad-option',
  'a write with a lease token takes no precondition or idempotency key: it already applies at most once, and only if the key has not changed',
)
const NOT_WITH_LINES = rejected(
  'bad-option',
  'lines are listed in the order of the keys’ hashes and with a quorum, so they take no order, start, end, delimiter or salvage',
)
const NOT_WITH_SNAPSHOT = rejected(
  'bad-option',
  'a snapshot is listed in the order of the keys’ hashes, so it takes no order, start, end, delimiter or salvage',
)
const NO_TTL = rejected('bad-option', 'a touch needs a TTL: the new time to live, or none to remove the expiry')
const NOTHING_TO_KEEP = rejected(
  'bad-option',
  'a TTL of keep needs a condition such as If-Match, or Quorate-Context: latest, and no lease token; otherwise send the Quorate-Expires that a read has returned',
)
const TOUCH_KEEPS = rejected('bad-option', 'a touch changes the expiry, so its TTL cannot be keep')

export const METHODS: { readonly [M in Method]: MethodRules<M> } = {
  get: {
    permission: 'read',
    operation: 'get',
    optionsOf: (request, deps) => {
      const options: Mutable<GetOptions> = { bucket: request.bucket, key: request.key, timeoutMs: 0, trace: null }
      if (request.times !== undefined) options.times = request.times
      if (request.salvage === true) options.salvage = true
      return prepare(request, options, deps, 'get') ?? prepareContext(request, options, deps) ?? options
    },
    resultOf: readResult,
  },
  put: {
    permission: 'write',
    operation: 'put',
    optionsOf: (request, deps) => {
      const { bucket, key, content } = request
      const options: Mutable<PutOptions> = { bucket, key, timeoutMs: 0, trace: null, content }
      if (request.returnRepresentation === true) options.returnRepresentation = true
      if (request.keepsTtl === true) options.keepsTtl = true
      return (
        prepare(request, options, deps, 'put') ??
        checkContent(content, deps.limits) ??
        checkBudget(content, bucket, deps.node) ??
        prepareWrite(request, options, deps) ??
        prepareEncoding(request, options) ??
        prepareExpiry(request, options, deps) ??
        prepareTtl(request, options) ??
        prepareRetry(request, options) ??
        options
      )
    },
    resultOf: (outcome, request, deps) =>
      outcome.type === 'stored' ? { ...outcome, context: seal(request, outcome.context, deps) } : outcome,
  },
  delete: {
    permission: 'write',
    operation: 'delete',
    optionsOf: (request, deps) => {
      const options: Mutable<DeleteOptions> = { bucket: request.bucket, key: request.key, timeoutMs: 0, trace: null }
      return (
        prepare(request, options, deps, 'delete') ??
        prepareWrite(request, options, deps) ??
        prepareRetry(request, options) ??
        options
      )
    },
    resultOf: (outcome, request, deps) =>
      outcome.type === 'deleted' ? { ...outcome, context: seal(request, outcome.context, deps) } : outcome,
  },
  touch: {
    permission: 'write',
    operation: 'touch',
    optionsOf: (request, deps) => {
      const { bucket, key, ttlMs, expiresAtMs, precondition } = request
      const options: Mutable<TouchOptions> = { bucket, key, timeoutMs: 0, trace: null, ttlMs: ttlMs ?? null }
      if (precondition !== undefined) options.precondition = precondition
      return (
        prepare(request, options, deps, 'touch') ??
        // A touch always applies to the latest value.
        (request.context === 'latest' ? null : prepareContext(request, options, deps)) ??
        (request.keepsTtl === true ? TOUCH_KEEPS : null) ??
        (ttlMs === undefined && expiresAtMs === undefined ? NO_TTL : checkTtl(ttlMs)) ??
        prepareRetry(request, options) ??
        prepareExpiry(request, options, deps) ??
        options
      )
    },
    resultOf: (outcome, request, deps) =>
      outcome.type === 'touched' || outcome.type === 'not-found'
        ? { ...outcome, context: seal(request, outcome.context, deps) }
        : outcome,
  },
  increment: {
    permission: 'write',
    operation: 'increment',
    optionsOf: (request, deps) => {
      const { bucket, key, by, precondition } = request
      const options: Mutable<IncrementOptions> = { bucket, key, timeoutMs: 0, trace: null, by }
      if (request.context === 'latest') options.trustsAbsence = true
      if (precondition !== undefined) options.precondition = precondition
      return (
        prepare(request, options, deps, 'increment') ??
        (isInt64(by) ? null : BAD_AMOUNT) ??
        prepareTtl(request, options) ??
        prepareExpiry(request, options, deps) ??
        prepareRetry(request, options) ??
        options
      )
    },
    resultOf: (outcome) => outcome,
  },
  update: {
    permission: 'write',
    operation: 'update',
    optionsOf: (request, deps) => {
      const { bucket, key, add, set, remove, precondition } = request
      const options: Mutable<UpdateOptions> = { bucket, key, timeoutMs: 0, trace: null, add, set, remove }
      if (request.context === 'latest') options.trustsAbsence = true
      if (precondition !== undefined) options.precondition = precondition
      return (
        prepare(request, options, deps, 'update') ??
        (request.context === 'latest' ? null : prepareContext(request, options, deps)) ??
        checkElements([...(add ?? []), ...remove, ...(set ?? []).map(([field]) => field)]) ??
        prepareTtl(request, options) ??
        prepareExpiry(request, options, deps) ??
        prepareRetry(request, options) ??
        options
      )
    },
    resultOf: (outcome, request, deps) =>
      outcome.type === 'updated' ? { ...outcome, context: seal(request, outcome.context, deps) } : outcome,
  },
  execute: {
    permission: 'write',
    operation: 'execute',
    optionsOf: (request, deps) => {
      const { node, limits } = deps
      const lengthMax = BigInt(limits.valueBytesMax)
      const steps = request.steps.map((step) =>
        step.op === 'append' && (step.by === null || step.by > lengthMax) ? { ...step, by: lengthMax } : step,
      )
      const options: Mutable<ExecuteOptions> = {
        bucket: request.bucket,
        key: request.key,
        timeoutMs: 0,
        trace: null,
        steps,
      }
      return (
        prepare(request, options, deps, 'put') ??
        checkSteps(steps, limits, node.nowMs()) ??
        prepareRetry(request, options) ??
        options
      )
    },
    resultOf: (outcome) => outcome,
  },
  transact: {
    // A transaction that may write is authorized a second time.
    permission: 'read',
    operation: 'transaction',
    optionsOf: (request, deps) => {
      const options = transactOptions(request, deps, (single) => rulesOf(single).optionsOf(single, deps))
      if ('type' in options) return options
      const anchored = { ...request, key: options.key }
      return prepare(anchored, options, deps, 'transaction') ?? prepareRetry(anchored, options) ?? options
    },
    resultOf: (outcome, request, deps) =>
      transactResult(outcome, request, (one, single) => rulesOf(single).resultOf(one, single, deps)),
  },
  leaseRead: {
    permission: 'read',
    operation: 'get',
    optionsOf: (request, deps) => {
      const { principal, bucket, key } = request
      // A principal that may not write never gets a lease, which would keep others waiting.
      const leaseMs = deps.access.allows(principal, 'write', bucket) ? request.leaseMs : null
      const options: Mutable<LeaseReadOptions> = { bucket, key, timeoutMs: 0, trace: null, leaseMs }
      return (
        prepare(request, options, deps, 'get') ??
        checkLease(request.leaseMs) ??
        prepareContext(request, options, deps) ??
        options
      )
    },
    resultOf: (outcome, request, deps) => {
      if (!('lease' in outcome)) return outcome
      const result = readResult(outcome, request, deps)
      if (result.type !== 'found' && result.type !== 'not-found') return result
      const { granted, ...lease } = outcome.lease
      const token = granted && sealLease(granted, request.bucket, request.key, deps.node.sealer)
      return { ...result, lease: token ? { ...lease, token } : lease }
    },
  },
  renewLease: {
    permission: 'write',
    operation: 'renew-lease',
    optionsOf: (request, deps) => {
      const { bucket, key, leaseToken, leaseMs } = request
      const options: Mutable<KeyOptions> = { bucket, key, timeoutMs: 0, trace: null }
      const rejection = prepare(request, options, deps, 'renew') ?? (leaseMs === 0 ? null : checkLease(leaseMs))
      if (rejection !== null) return rejection
      const lease = openLease(leaseToken, bucket, key, deps.node.sealer)
      return lease === null ? BAD_LEASE_TOKEN : { ...options, lease, leaseMs }
    },
    resultOf: (outcome) => outcome,
  },
  list: {
    permission: 'read',
    operation: 'list',
    optionsOf: listOptions,
    resultOf: (outcome, request, deps) => (outcome.type === 'page' ? pageResult(outcome, request, deps) : outcome),
  },
}

function rulesOf({ op }: SingleRequest): MethodRules<Exclude<SingleRequest['op'], 'check'>> {
  return METHODS[op === 'check' ? 'get' : op] as ReturnType<typeof rulesOf>
}

/** Whether an item passes the same checks as its request's first item, and is small enough to be admitted with it. */
export function isPlain({ key, content, ttlMs }: Item, first: KeyRequest & Item, deps: MethodDeps): boolean {
  if (checkKey(key) !== null) return false
  if (content === undefined) return first.content === undefined
  const { bytes, contentType, meta } = content
  if (contentType !== first.content?.contentType || meta.length > 0 || checkTtl(ttlMs) !== null) return false
  const isSmall = bytes.length <= SMALL_VALUE_BYTES && bytes.length <= deps.limits.valueBytesMax
  return isSmall && checkBudget(content, first.bucket, deps.node) === null
}

function readResult(outcome: GetOutcome, request: KeyRequest, deps: MethodDeps): GetResult {
  if (outcome.type !== 'found' && outcome.type !== 'not-found') return outcome
  const context = seal(request, outcome.context, deps)
  if (context !== null && outcome.type === 'found')
    return { ...outcome, versions: asWritten(outcome.versions), context }
  if (outcome.type === 'not-found' && (context !== null || outcome.context === null)) return { ...outcome, context }
  // A client that got the values without their context could never supersede them.
  const { receipt, explain } = outcome
  return { type: 'context-too-large', receipt, ...(explain !== undefined && { explain }) }
}

function listOptions(request: ListRequest, { node }: MethodDeps): ListOptions | ListResult {
  const { bucket, prefix = '', limit = LIST_LIMIT_DEFAULT, cursor = '', timeoutMs = OPERATION_TIMEOUT_MS } = request
  const { start = '', end = '', delimiter = '', order = start || end || delimiter ? 'asc' : undefined } = request
  const rejection =
    checkNames(bucket) ??
    checkReady(node) ??
    checkPrefix(prefix) ??
    checkBound('start', start) ??
    checkBound('end', end) ??
    checkDelimiter(delimiter) ??
    checkRange('the limit', limit, request.lines ? PAGE_OF_LINES_KEYS_MAX : LIST_LIMIT_MAX) ??
    checkTimeout(timeoutMs)
  if (rejection !== null) return rejection
  const { fromOffset = 0 } = request
  const isOffset = Number.isInteger(fromOffset) && fromOffset >= 0 && fromOffset < LIST_OFFSETS
  if (cursor.length > CURSOR_CHARS_MAX || !isOffset) return { type: 'bad-cursor' }
  // The coordinator decodes the cursor, which is a position in the order of the listing.
  const options: Mutable<ListOptions> = { bucket, prefix, limit, cursor: cursor === '' ? null : cursor, timeoutMs }
  if (order !== undefined) options.order = order
  if (start !== '') options.start = start
  if (end !== '') options.end = end
  if (delimiter !== '') options.delimiter = delimiter
  if (typeof request.trace === 'string') options.trace = request.trace
  for (const name of LISTING_OPTIONS)
    if (request[name] !== undefined && request[name] !== false) Reflect.set(options, name, request[name])
  if (request.lines !== undefined && (order !== undefined || request.salvage === true)) return NOT_WITH_LINES
  if (request.snapshot === undefined) return options
  if (order !== undefined || request.salvage === true) return NOT_WITH_SNAPSHOT
  const snapshot = openSnapshotId(request.snapshot, node.sealer)
  return snapshot === null ? { type: 'bad-snapshot', cause: 'altered' } : { ...options, snapshot }
}

/** A value from a snapshot gets the empty context that every read of an atomic key has. */
function pageResult(
  { found, agreed, ...page }: Page,
  { principal, bucket }: ListRequest,
  deps: MethodDeps,
): PageResult {
  if (agreed !== undefined) {
    const requestAt = (at: number): KeyRequest => ({ principal, bucket, key: page.keys[at] as string })
    return { ...page, agreed: agreed.map((read, at) => read && readResult(read, requestAt(at), deps)) }
  }
  if (found === undefined) return page
  const states = found.map((value, at): ItemState => {
    const context = seal({ bucket, key: page.keys[at] as string }, EMPTY_CONTEXT, deps)
    return { type: 'found', ...value, context }
  })
  return { ...page, found: states }
}

/**
 * Validates the request and copies the common options. An undefined option stays absent, so that the bucket's setting
 * applies.
 */
function prepare(
  request: KeyRequest,
  options: Mutable<KeyOptions>,
  deps: MethodDeps,
  operation: OperationName,
): Rejected | null {
  const { timeoutMs = OPERATION_TIMEOUT_MS } = request
  options.timeoutMs = timeoutMs
  options.trace = request.trace ?? null
  const values: OptionValues = options
  for (const { name, operations } of HANDED_DOWN_ROWS) {
    const value = request[name]
    if (value !== undefined && operations.includes(operation)) values[name] = value
  }
  if (request.ignoresContext === true) options.ignoresContext = true
  if (request.relaxesLimits === true) options.relaxesLimits = true
  if (request.exceedsQuota === true)
    options.exceedsQuota = deps.access.allows(request.principal, 'admin') ? 'any' : 'small'
  if (request.mirrorEpoch !== undefined) options.mirrorEpoch = request.mirrorEpoch
  return (
    checkNames(request.bucket, request.key) ??
    checkReady(deps.node, request.arrivedBeforeDrain) ??
    checkTimeout(timeoutMs) ??
    applyDeadline(request.deadlineMs, deps.node, options)
  )
}

function prepareLeaseWrite(
  request: DeleteRequest,
  token: string,
  options: Mutable<DeleteOptions>,
  deps: MethodDeps,
): Rejected | null {
  if (request.precondition !== undefined || request.idempotencyKey !== undefined) return CONDITIONAL_LEASE_WRITE
  const lease = openLease(token, request.bucket, request.key, deps.node.sealer)
  if (lease === null) return BAD_LEASE_TOKEN
  options.lease = lease
  return null
}

function prepareWrite(request: DeleteRequest, options: Mutable<DeleteOptions>, deps: MethodDeps): Rejected | null {
  if (request.leaseToken !== undefined) return prepareLeaseWrite(request, request.leaseToken, options, deps)
  if (request.precondition !== undefined) options.precondition = request.precondition
  if (request.context !== 'latest') return prepareContext(request, options, deps)
  options.context = 'latest'
  return null
}

function prepareEncoding({ content, contentEncoding }: PutRequest, options: Mutable<PutOptions>): Rejected | null {
  const encoding = contentEncoding === undefined ? '' : normalContentEncoding(contentEncoding)
  if (encoding === null) return rejected('bad-encoding', `the content encoding must be ${CONTENT_CODINGS_WANTED}`)
  if (encoding !== '') options.content = withContentEncoding(content, encoding)
  return null
}

/** Only a write that replaces whatever it finds can keep the expiry that it finds. */
function prepareTtl(
  request: DeleteRequest & Pick<PutRequest, 'ttlMs' | 'keepsTtl'>,
  options: Mutable<ExpiryFields>,
): Rejected | null {
  const { ttlMs, keepsTtl, precondition, context, leaseToken } = request
  const replacesFound = leaseToken === undefined && (precondition !== undefined || context === 'latest')
  if (keepsTtl === true && !replacesFound) return NOTHING_TO_KEEP
  if (ttlMs !== undefined) options.ttlMs = ttlMs
  return checkTtl(ttlMs)
}

function prepareExpiry(
  { expiresAtMs }: ExpiryFields,
  options: Mutable<ExpiryFields>,
  deps: MethodDeps,
): Rejected | null {
  if (expiresAtMs === undefined) return null
  options.expiresAtMs = expiresAtMs
  return checkExpiry(expiresAtMs, deps.node.nowMs())
}

function prepareContext(
  { bucket, key, context: token }: KeyRequest,
  options: Mutable<DeleteOptions>,
  deps: MethodDeps,
): Rejected | null {
  if (token === undefined) return null
  const narrowed = readNarrowed(token)
  const context = openContext(narrowed?.token ?? token, bucket, key, deps.node.sealer)
  if (context === null) return rejected('bad-context', whyBadContext(token))
  options.context = narrowed === null ? context : { ...context, spares: narrowed.spares }
  return null
}

/** What programs send for a variable that holds nothing. */
const NOTHING = /^(?:|""|null|undefined|None|nil)$/

function whyBadContext(token: string): string {
  if (NOTHING.test(token))
    return `Quorate-Context is empty${token && ` (${token})`}; a new key needs none, so leave it out if the read returned none`
  if (token !== 'latest' && token.toLowerCase() === 'latest')
    return 'Quorate-Context is case-sensitive; to replace all values of the key, send `latest` in lower case'
  if (token.includes('\r')) return 'Quorate-Context has a carriage return; remove the line ending from it'
  return 'Quorate-Context is altered, or belongs to another key or cluster; send the one from a response for this key unchanged (`latest` works on PUT and DELETE only)'
}

/** Seals a context into its token. Null if there is no context, or if the token would exceed 4 KiB. */
export function seal(
  { bucket, key, ignoresContext }: Pick<KeyRequest, 'bucket' | 'key' | 'ignoresContext'>,
  context: CausalContext | null,
  deps: MethodDeps,
): string | null {
  if (context === null) return null
  return ignoresContext ? '' : sealContext(context, bucket, key, deps.node.sealer)
}

function prepareRetry(request: DeleteRequest, options: Mutable<RetryOptions>): Rejected | null {
  const { idempotencyKey, retryAgeMs, combines, hedgeGeneration, fence } = request
  if (combines !== undefined) options.combines = combines
  if (hedgeGeneration !== undefined) options.hedgeGeneration = hedgeGeneration
  if (fence !== undefined) options.fence = parseFence(fence)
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
