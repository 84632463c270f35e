// The loop of `transaction`: run the caller's function on plain reads, keep its writes, and commit them on the condition
// that all it read is unchanged. The reads happen at different instants, so a function that writes nothing, or throws,
// has its reads checked too before the caller sees its outcome.
//
// A function that only reads many busy keys might never pass that check. So after a failed check, the next run gets those
// keys from one read-only transaction. If it reads no others and writes nothing, it has seen one instant and is done.
//
// A function that writes, and has met a conflict or read a busy key, runs again in a group: see `transaction-group.ts`.

import type { Transaction } from '../api/bucket-api.ts'
import { shown } from '../arguments.ts'
import type { Call } from '../routing/call.ts'
import { afterConflict, LONG_BACKOFF, SHORT_BACKOFF } from '../keys/conflict-backoff.ts'
import { QuorateError } from '../errors/errors.ts'
import { requireAtomic } from '../keys/key-operations.ts'
import type { Operation } from '../operations.ts'
import type { Session } from '../session/session.ts'
import { clock } from '../time.ts'
import { GroupMember } from './transaction-group.ts'
import { type Reads, sendTransaction } from './transaction-request.ts'
import { type Draft, runFunction, type StartState, type TransactionBucket } from './transaction-run.ts'

/**
 * The number of tries in groups after which a call tries once alone, because a group with many keys may keep
 * conflicting with other clients' small commits.
 */
const GROUP_TRIES_MAX = 4

/** Runs a transaction to its end. `recordKey` is null without an idempotency key. */
export async function transact<T, R>(
  session: Session,
  call: Call,
  bucket: TransactionBucket<T>,
  body: (tx: Transaction<T>) => R | PromiseLike<R>,
  recordKey: string | null,
): Promise<R> {
  const { name } = bucket
  await requireAtomic(session, call, name, 'transaction')
  const run = async (start: StartState): Promise<Draft<R>> => {
    const draft = await runFunction(call, bucket, body, recordKey, start)
    for (const write of draft.writes) if (write.key !== recordKey) session.warnings.checkAtomicWrite(write)
    return draft
  }
  const member = new GroupMember(session, call, bucket, run)
  let conflicts = 0
  const backOff = (draft: Draft<R>, startedAt: number): Promise<void> => {
    const tryMs = clock.now() - startedAt
    // A function that spends most of a try on its own work already spaces its commits out.
    const burdensNodes = draft.writes.length > 0 && draft.ownMs < tryMs / 2 && !member.isContended(draft)
    const backoff = burdensNodes ? LONG_BACKOFF : SHORT_BACKOFF
    return afterConflict(call, `transaction in bucket ${shown(name)}`, conflicts++, tryMs, backoff)
  }
  let keysToReread: readonly string[] = []
  for (;;) {
    const startedAt = clock.now()
    const atomicReads = await readAtomically(session, call, name, keysToReread)
    const draft = await run({ reads: atomicReads, writes: [] })
    const { reads, writes } = draft
    const sawOneInstant = [...reads.keys()].every((key) => atomicReads.has(key))
    if (draft.isRecorded || (writes.length === 0 && sawOneInstant)) return resultOf(draft)
    keysToReread = writes.length === 0 ? [...reads.keys()] : []
    if (!member.shouldJoinAtOnce(draft)) {
      if ((await member.commitAlone(draft)) === 'committed') return resultOf(draft)
      if (writes.length > 0 || atomicReads.size > 0) await backOff(draft, startedAt)
    }
    for (let tries = 0; tries < GROUP_TRIES_MAX && member.mayJoin(draft); tries++) {
      const joinedAt = clock.now()
      const verdict = await member.join(draft, conflicts > 0)
      if (verdict === 'conflict') await backOff(draft, joinedAt)
      else if (verdict !== 'not-sent') return resultOf(verdict)
    }
  }
}

function resultOf<R>({ outcome }: Draft<R>): R {
  if (outcome.status === 'rejected') throw outcome.reason
  return outcome.value
}

/** Reads the keys in one read-only transaction. The result omits the values that do not fit in one response. */
async function readAtomically(session: Session, call: Call, bucket: string, keys: readonly string[]): Promise<Reads> {
  if (keys.length === 0) return new Map()
  const gets = keys.map((key): Operation => ({ op: 'get', bucket, key }))
  return sendTransaction(session, call, { bucket, checks: [], operations: gets }).catch((error: unknown) => {
    if (error instanceof QuorateError && error.code === 'transaction-too-large') return new Map()
    throw error
  })
}
