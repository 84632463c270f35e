// Decides which context each operation sends, and what to change when a node refuses it. The caller holds the key's
// place in its queue.
//
// A remembered context goes with reads, which then include all that this client has seen or written. It goes with a
// write only as the fallback of `set`, which is meant to replace those values. `update` never uses it for its write:
// another call may have added a value to it that the update has not merged.

import type { Call } from './call.ts'
import { keyId } from './context-memory.ts'
import type { Failure, Operation, Success } from './operations.ts'
import type { Session } from './session.ts'

/** How many nodes must report a context or a read quorum out of reach before the client does without it. */
const REPORTS_NEEDED = 2

/** Counts reports that something is out of reach. One node alone may be cut off, so another is asked if time allows. */
function outOfReach(session: Session, call: Call): () => boolean {
  let reports = 0
  return () => {
    const now = performance.now()
    const usable = session.topology.endpoints.filter((endpoint) => endpoint.isUsable(now)).length
    return ++reports >= Math.min(REPORTS_NEEDED, usable) || call.deadline - now < call.timeoutMs / 2
  }
}

/** Reads under the remembered context, unless the operation has its own or `isExplicit` says that it wants none. */
export async function read(session: Session, call: Call, operation: Operation, isExplicit = false): Promise<Success> {
  const id = keyId(operation.bucket, operation.key)
  const preparing = session.settings.prepare(operation.bucket, call)
  if (preparing !== null) await preparing
  const remembered = recall(session, operation, id)
  if (isExplicit || remembered === undefined) {
    const result = await session.execute(call, operation)
    // This result need not include the remembered context, so it must not take its place.
    if (remembered === undefined) remember(session, operation, id, result, result.values.length > 0)
    return result
  }
  operation.context = remembered
  const isOutOfReach = outOfReach(session, call)
  const result = await session.execute(call, operation, ({ code }) => {
    const isUseless = code === 'bad-context' || (code === 'context-not-reached' && isOutOfReach())
    if (!isUseless || operation.context === undefined) return undefined
    session.contexts.forget(id)
    operation.context = undefined
    return 'again'
  })
  remember(session, operation, id, result, result.values.length > 0)
  return result
}

/** Replaces whatever is stored. */
export async function replace(session: Session, call: Call, operation: Operation): Promise<Success> {
  const { bucket, key } = operation
  const id = keyId(bucket, key)
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  const isLww = session.settings.known(bucket)?.isLww === true
  const isConditional = operation.ifMatch !== undefined || operation.ifNoneMatch !== undefined
  operation.context = isLww ? undefined : 'latest'
  const isOutOfReach = outOfReach(session, call)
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
    if (operation.context !== 'latest' || isConditional || !isReadFailure(failure) || !isOutOfReach()) return undefined
    operation.context = recall(session, operation, id)
    return 'again'
  })
  if (isLww && result.siblings > 1) {
    // The bucket was deleted and created again as a `siblings` bucket, so the blind write replaced nothing.
    session.settings.forget(bucket)
    call.isInDoubt = true
    return write(session, call, { ...operation, context: 'latest' })
  }
  remember(session, operation, id, result, true)
  return result
}

function isReadFailure({ code, problem }: Failure): boolean {
  return code === 'quorum-not-met' && problem?.['operation'] === 'read'
}

/** A put, delete or touch under exactly the operation's context. */
export async function write(session: Session, call: Call, operation: Operation): Promise<Success> {
  const { op, bucket, key } = operation
  const id = keyId(bucket, key)
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  const hadValue = session.contexts.get(id)?.hasValue === true
  const result = await session.execute(call, operation, ({ code }) =>
    // After an unknown outcome, only the same write may be repeated. It fits once another writer has merged the key.
    code === 'too-many-siblings' && (call.isInDoubt || operation.context === 'latest') ? 'later' : undefined,
  )
  if (op !== 'touch' || result.status !== 404) remember(session, operation, id, result, op !== 'delete')
  // An earlier attempt of this delete may have removed the value.
  if (op === 'delete' && call.isInDoubt && hadValue && result.receipt.superseded === 0)
    return { ...result, receipt: { ...result.receipt, superseded: 1 } }
  return result
}

/** An eviction bucket may have dropped what a context names, so it gets none. */
function recall(session: Session, { bucket }: Operation, id: string): string | undefined {
  return session.settings.known(bucket)?.evicts === true ? undefined : session.contexts.get(id)?.context
}

function remember(session: Session, { bucket }: Operation, id: string, { context }: Success, hasValue: boolean): void {
  if (context !== null && session.settings.known(bucket)?.evicts !== true)
    session.contexts.set(id, { context, hasValue })
}
