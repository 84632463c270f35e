// Makes several writes of one key safe to retry under the batch's Idempotency-Key header.
//
// The first write keeps the header's idempotency key, and each later write derives its own from that key and its
// position. This is not enough, because outside atomic buckets a stored key does not remember every write. It forgets
// deletes, touches, failed conditions, removals from an absent set, and all but its last 128 updates. A retry of "put,
// delete, put" would repeat only the delete, and lose the value.
//
// So the batch first finds the last of its writes that the stored key remembers, and skips the forgettable writes
// before that one. To test a write, it sends the write with a precondition that never holds. A retry is recognized
// before its precondition is checked, so the test succeeds only if the write is remembered, and it changes nothing.
//
// Invariant: a write starts only after the earlier writes of its key have final results. So a remembered write proves
// that they are done, and a retry cannot apply writes out of order.

import { hash } from 'node:crypto'
import type { ConflictMode } from '../../../core/causality/merge-policy.ts'
import type { ParsedRequest } from './fields.ts'
import type { Overrides, ValidEntry } from './operations.ts'
import type { Result } from './results.ts'

/** Runs an operation, and never rejects. */
export type Attempt = (entry: ValidEntry, overrides?: Overrides) => Promise<Result>

/**
 * Sets the idempotency keys of one key's writes, and returns the function that must run them, in order. `conflict` is
 * null if the service will refuse the key.
 */
export function retriableWrites(
  writes: readonly ValidEntry[],
  conflict: ConflictMode | null,
  attempt: Attempt,
): Attempt {
  const requests = writes.filter(({ inheritsKey }) => inheritsKey).map(requestOf)
  if (requests.length === 0) return attempt
  for (const [position, request] of requests.entries())
    if (position > 0) request.idempotencyKey = hash('sha256', `${position} ${request.idempotencyKey}`, 'base64url')

  const firstForgettable = conflict === null || conflict === 'atomic' ? -1 : writes.findIndex(isForgettable)
  const replay = (write: ValidEntry): Promise<Result> =>
    attempt(write, {
      precondition: { type: 'match', etags: [] },
      // If the bucket has become atomic meanwhile, it would remember the failed precondition as the write's result.
      expectConflict: requestOf(write).expectConflict ?? conflict ?? undefined,
    })
  let failure: Result | null = null
  const findLastRemembered = async (): Promise<number> => {
    for (let at = writes.length - 1; at > firstForgettable && failure === null; at--) {
      const write = writes[at]
      if (!write || write.kind.name === 'delete' || write.kind.name === 'touch') continue
      // An update with its own idempotency key may have been applied by another request, so it proves nothing about the
      // updates before it.
      if (write.kind.name === 'update' && !write.inheritsKey) continue
      const result = await replay(write)
      if (result.status < 300) return at
      if (!isFinal(result)) failure = result
    }
    return -1
  }

  let lastRemembered = -1
  return async (write) => {
    const at = writes.indexOf(write)
    if (at === firstForgettable) lastRemembered = await findLastRemembered()
    if (failure !== null) return notStarted(failure)
    const isDone = at < lastRemembered && isForgettable(write)
    const result = await (isDone ? replay(write) : attempt(write))
    if (!isFinal(result)) failure = result
    if (!isDone || result.status !== 412 || requestOf(write).precondition !== undefined) return result
    const { receipt } = result
    if (write.kind.name === 'update') return { status: 200, created: false, receipt }
    return { status: 204, ...(write.kind.name === 'delete' && { superseded: 0 }), receipt }
  }
}

function requestOf({ operation }: ValidEntry): ParsedRequest {
  return operation.request
}

/**
 * Whether a key may have no record of this write when it is retried. Unconditional puts and increments are safe,
 * because a key remembers more of them than a batch holds.
 */
function isForgettable(write: ValidEntry): boolean {
  return (write.kind.name !== 'put' && write.kind.name !== 'increment') || requestOf(write).precondition !== undefined
}

/**
 * Whether a write's result is final, so that the next write of its key may start. The refusal of an update by a full
 * set or map is not final, because a retry could not tell that update from one that the key has forgotten.
 */
function isFinal({ status, code, receipt }: Result): boolean {
  return status < 500 && status !== 429 && !(code === 'collection-too-large' && receipt !== undefined)
}

function notStarted({ receipt: _receipt, detail, ...failure }: Result): Result {
  const why = 'this write was not started, because another write of its key under the same Idempotency-Key failed'
  return { ...failure, detail: `${why}: ${String(detail)}` }
}
