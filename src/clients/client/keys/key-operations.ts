// Decides which context each operation sends, and what to change when a node refuses it. Except for locks and leases,
// the caller holds the key's place in its queue.
//
// A remembered context goes with reads, which then include all that this client has seen or written. It goes with a
// write only as the fallback of `set`, which is meant to replace those values. `update` never uses it for its write:
// another call may have added a value to it that the update has not merged.

import { shown } from '../arguments.ts'
import type { Call } from '../routing/call.ts'
import { ConflictError, isConflict, type Outcome, type QuorateError } from '../errors/errors.ts'
import { bucketPath, jsonReplyOf } from '../transport/http.ts'
import { refusesExpiry } from './kept-expiry.ts'
import { isLinearizable, type Failure, keyId, type Operation, type Success } from '../operations.ts'
import { PROBE_TIMEOUT_MS } from '../routing/probes.ts'
import type { Session } from '../session/session.ts'
import { isMajority } from '../session/settings-cache.ts'
import { clock } from '../time.ts'

/** How many nodes are asked before the client does without a context or a read quorum that is out of reach. */
const NODES_ASKED_MAX = 3
/** The time allowed for an acknowledged write to reach the remaining replicas. */
const REPLICATION_MS = 1000
/** The time allowed for a node to hear of a bucket that was just created through another. */
export const SETTINGS_SPREAD_MS = 200

/**
 * Returns a function to call with each failure. It returns true when the client should do without a context or quorum
 * that a node reported as unreachable (`isReport`). That node may be cut off, so others are asked first if time allows.
 */
function outOfReach(
  session: Session,
  call: Call,
  isReport: (failure: Failure) => boolean,
): (failure: Failure) => boolean {
  let asked = 0
  let wasReported = false
  return (failure) => {
    if (failure.fault !== 'cluster') return false
    wasReported ||= isReport(failure)
    const now = clock.now()
    const { endpoints, mayBeBalanced } = session.topology
    const nodes = mayBeBalanced ? Infinity : endpoints.filter((endpoint) => endpoint.isUsable(now)).length
    const hasAskedAll = ++asked >= Math.min(NODES_ASKED_MAX, nodes)
    return wasReported && (hasAskedAll || call.deadline - now < call.timeoutMs * 0.75)
  }
}

/** Reads under the remembered context, unless the operation has its own or `isExplicit` says that it wants none. */
export async function read(session: Session, call: Call, operation: Operation, isExplicit = false): Promise<Success> {
  const id = keyId(operation.bucket, operation.key)
  const preparing = session.settings.prepare(operation.bucket, call)
  if (preparing !== null) await preparing
  let remembered = recall(session, operation, id)
  if (!isExplicit && remembered !== undefined && expectsStrict(session, operation, id)) {
    const result = await session.execute(call, operation)
    if (result.receipt.guarantee === 'strict') {
      if (recall(session, operation, id) === remembered)
        remember(session, operation, id, result, result.values.length > 0)
      return result
    }
  }
  if (!isExplicit) operation.context = remembered
  const isOutOfReach = outOfReach(session, call, ({ code }) => code === 'context-not-reached')
  const result = await session.execute(call, operation, (failure) => {
    if (isExplicit || remembered === undefined) return undefined
    if (failure.code !== 'bad-context' && !isOutOfReach(failure)) return undefined
    session.contexts.forget(id)
    operation.context = remembered = undefined
    return 'again'
  })
  // The result may take the place of the remembered context only if it includes it.
  const current = recall(session, operation, id)
  if (current === undefined || current === operation.context)
    remember(session, operation, id, result, result.values.length > 0)
  return result
}

/**
 * Whether the read can be sent without the remembered context. A strict read includes every earlier strict result (G9),
 * so it needs no context, which saves the node the work of checking one. A read that turns out not to be strict is
 * repeated with the context.
 */
function expectsStrict(session: Session, { bucket, r }: Operation, id: string): boolean {
  const settings = session.settings.known(bucket)
  if (settings === undefined || session.contexts.get(id)?.isStrict !== true) return false
  return isMajority(r ?? settings.r, settings.n)
}

/** Replaces whatever is stored. */
export async function replace(session: Session, call: Call, operation: Operation): Promise<Success> {
  const { bucket, key } = operation
  const id = keyId(bucket, key)
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  const isLww = session.settings.known(bucket)?.isLww === true
  const isConditional = operation.ifMatch !== undefined || operation.ifNoneMatch !== undefined
  operation.context = isLww || session.settings.known(bucket)?.isAtomic === true ? undefined : 'latest'
  const isOutOfReach = outOfReach(session, call, isReadFailure)
  const result = await session.execute(call, operation, (failure) => {
    if (failure.code === 'too-many-siblings') {
      // Concurrent writers filled the key after this write's read. The next read covers their values.
      operation.context = 'latest'
      return 'later'
    }
    if (failure.code === 'bad-context' && operation.context !== undefined) {
      session.contexts.forget(id)
      operation.context = undefined
      return 'again'
    }
    if (operation.context !== 'latest' || isConditional || !isOutOfReach(failure)) return undefined
    operation.context = recall(session, operation, id)
    return 'again'
  })
  if (isLww && !isConditional && result.siblings > 1) {
    // The bucket was deleted and created again as a `siblings` bucket, so the blind write replaced nothing.
    session.settings.forget(bucket)
    call.setDoubt(true)
    return write(session, call, { ...operation, context: 'latest' })
  }
  remember(session, operation, id, result, true)
  return result
}

function isReadFailure({ code, problem }: Failure): boolean {
  return code === 'quorum-not-met' && problem?.['operation'] === 'read'
}

/**
 * Sends an increment, or a change of a set or map. Its idempotency key makes it safe to repeat, and it sends no
 * remembered context.
 */
export async function change(session: Session, call: Call, operation: Operation): Promise<Success> {
  const { bucket, key } = operation
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  const result = await session.execute(call, operation, ({ code }) =>
    code === 'too-many-siblings' ? 'later' : undefined,
  )
  // Without a new context, forget the old one and its `isStrict` flag, because neither covers this write.
  if (result.context === null) session.contexts.forget(keyId(bucket, key))
  else remember(session, operation, keyId(bucket, key), result, true)
  return result
}

/** Sends a put, delete or touch under exactly the operation's context. */
export async function write(session: Session, call: Call, operation: Operation): Promise<Success> {
  const { op, bucket, key } = operation
  const id = keyId(bucket, key)
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  const hadValue = session.contexts.get(id)?.hasValue === true
  const result = await session.execute(call, operation, (failure) => {
    // After an unknown outcome, only the same write may be repeated. It succeeds once another writer has merged the
    // key.
    if (failure.code === 'too-many-siblings' && (call.isInDoubt || operation.context === 'latest')) return 'later'
    if (!call.isInDoubt || operation.isExpiryKept !== true || !refusesExpiry(failure)) return undefined
    // The kept expiry has passed, but an earlier attempt may have been applied. Repeat it with the shortest TTL.
    operation.expiresAtMs = undefined
    operation.ttlMs = 1
    return 'again'
  })
  if (op !== 'touch' || result.status !== 404) remember(session, operation, id, result, op !== 'delete')
  // An earlier attempt of this delete may have removed the value.
  if (op === 'delete' && call.isInDoubt && hadValue && result.receipt.superseded === 0)
    return { ...result, receipt: { ...result.receipt, superseded: 1 } }
  return result
}

/** Throws unless the bucket is atomic, or its first write makes it so. Cached settings are trusted only if they say that it is. */
export async function requireAtomic(session: Session, call: Call, bucket: string, verb: string): Promise<void> {
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  for (let asked = 1; session.settings.known(bucket)?.isAtomic !== true; asked++) {
    const { json, headers } = await session.reply(call, () => ({ method: 'GET', path: bucketPath(bucket) }))
    // A write that expects a mode does not recreate a deleted bucket, so the generation must be 0.
    const becomesAtomic = headers['quorate-new-buckets'] === 'atomic' && headers['quorate-generation'] === '0'
    if (json['conflict'] === 'atomic' || becomesAtomic)
      return session.settings.learn(bucket, { ...json, conflict: 'atomic' })
    if (asked === 2 && (await isAtomicAnywhere(session, call, bucket))) return
    const state =
      'quorate-new-buckets' in headers
        ? 'is not configured, or was deleted'
        : `has conflict=${String(json['conflict'])}`
    if (asked === 2) throw notAtomic(verb, bucket, state, 'not-applied')
    await call.pause(Math.min(SETTINGS_SPREAD_MS, call.timeoutMs / 4))
  }
}

/**
 * Whether any usable node reports the bucket as atomic. A partitioned node does not know the buckets that the others
 * have created meanwhile.
 */
async function isAtomicAnywhere({ topology }: Session, call: Call, bucket: string): Promise<boolean> {
  const request = { method: 'GET', path: bucketPath(bucket) } as const
  const timeoutMs = Math.ceil(Math.min(PROBE_TIMEOUT_MS, call.timeoutMs / 4))
  const usable = topology.endpoints.filter((endpoint) => endpoint.isUsable(clock.now()))
  if (usable.length < 2) return false
  const responses = await Promise.all(usable.map((endpoint) => endpoint.send(request, timeoutMs)))
  return responses.map(jsonReplyOf).some((reply) => reply.ok && reply.json['conflict'] === 'atomic')
}

/** Writes the key if it has no value. Returns null if it has one. */
export async function create(session: Session, call: Call, put: Operation, verb: string): Promise<Success | null> {
  await requireAtomic(session, call, put.bucket, verb)
  try {
    const result = await session.execute(call, {
      ...put,
      ifNoneMatch: '*',
      expectConflict: put.expectConflict ?? 'atomic',
    })
    if (isLinearizable(result)) return result
    throw notAtomic(verb, put.bucket, 'was deleted and is no longer atomic', 'unknown')
  } catch (error) {
    if (isConflict(error, 'precondition-failed')) return null
    if (!isConflict(error, 'wrong-bucket-mode') || put.expectConflict !== undefined) throw error
    const { configured, conflict } = error.problem ?? {}
    const state = configured === true ? `has conflict=${String(conflict)}` : 'was deleted and is no longer atomic'
    throw notAtomic(verb, put.bucket, state, error.outcome ?? 'unknown')
  }
}

function notAtomic(verb: string, bucket: string, state: string, outcome: Outcome): QuorateError {
  const advice = 'use a bucket from db.atomic, which has conflict=atomic'
  const message = `${verb} needs an atomic bucket, but ${shown(bucket)} ${state}; ${advice}`
  return new ConflictError('bucket-not-atomic', message, { outcome })
}

/**
 * Sends a request for `getOrCompute`, possibly outside the key's queue. A lease read includes this client's recent
 * writes, so that it does not return a deleted value. Later reads include a lease write.
 */
export async function sendLeaseRequest(session: Session, call: Call, operation: Operation): Promise<Success> {
  const id = keyId(operation.bucket, operation.key)
  const before = session.contexts.get(id)
  if (operation.op === 'get') {
    const get = { ...operation, context: recall(session, operation, id) }
    return session.execute(call, get, ({ code }) => {
      if (get.context === undefined || (code !== 'bad-context' && code !== 'context-not-reached')) return undefined
      get.context = undefined
      return 'again'
    })
  }
  const result = await session.execute(call, operation)
  const isLeaseWrite = operation.op === 'put' || operation.op === 'delete'
  if (isLeaseWrite && session.contexts.get(id) === before)
    remember(session, operation, id, result, operation.op === 'put')
  return result
}

/**
 * Returns the remembered context to send, if any. A bucket with eviction may have dropped what a context names, and a
 * read under it would then keep missing. So such a bucket gets only the context of a write, and only while a replica or
 * a node's local cache may still have the value before it.
 */
function recall(session: Session, { bucket }: Operation, id: string): string | undefined {
  const settings = session.settings.known(bucket)
  const remembered = session.contexts.get(id)
  if (remembered === undefined || settings?.evicts !== true) return remembered?.context
  return clock.now() - remembered.at < settings.localCacheMs + REPLICATION_MS ? remembered.context : undefined
}

function remember(
  session: Session,
  { op, bucket }: Operation,
  id: string,
  { context, receipt }: Success,
  hasValue: boolean,
): void {
  // A linearizable read includes every earlier write, so it needs no context.
  if (receipt.guarantee === 'linearizable') return
  if (context !== null && (op !== 'get' || session.settings.known(bucket)?.evicts !== true))
    session.contexts.set(id, { context, hasValue, isStrict: receipt.guarantee === 'strict', at: clock.now() })
}
