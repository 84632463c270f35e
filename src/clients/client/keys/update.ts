// The loop of `update`: read, let the caller compute, and write in place of what was read, so that no concurrent change
// is lost.
//
// With a `merge`, a `siblings` bucket needs only the read's context: it keeps a concurrent value beside the new one.
// Every other update is a compare-and-set, and starts again if another write came first. Outside atomic buckets, that
// is exact only if it reads and writes a majority.
//
// Cached settings may be out of date, and a bucket without keys can get another mode between the read and the write. So
// a write without a condition expects the mode `siblings`.

import { shownKey } from '../arguments.ts'
import type { Level } from '../api/types.ts'
import type { Call } from '../routing/call.ts'
import { afterConflict } from './conflict-backoff.ts'
import { isConflict } from '../errors/errors.ts'
import { hasKeptExpiryPassed, keptExpiry } from './kept-expiry.ts'
import { read, write } from './key-operations.ts'
import type { Compute, UpdateRun } from '../session/call-queues.ts'
import { isLinearizable, type Operation, type Success } from '../operations.ts'
import { backOff } from '../routing/retry.ts'
import type { Session } from '../session/session.ts'
import type { KnownSettings } from '../session/settings-cache.ts'
import { clock, nextIteration } from '../time.ts'
import { lastExpiryOf } from '../values/values.ts'
import { bucketPath } from '../transport/http.ts'

export async function update(
  session: Session,
  call: Call,
  get: Operation,
  put: Operation,
  hasMerge: boolean,
  compute: Compute,
  begun?: UpdateRun,
): Promise<void> {
  const { bucket, key } = put
  const described = (): string => `update of ${shownKey(bucket, key)}`
  for (let retries = 0; ; retries++) {
    const settings = await settingsOf(session, call, bucket)
    const startedAt = clock.now()
    const merges = hasMerge && (put.expectConflict ?? session.settings.modeOf(bucket) ?? 'siblings') === 'siblings'
    const run = retries === 0 ? begun : undefined
    const found = run?.found ?? (await read(session, call, merges ? { ...get } : majorityRead(get, settings)))
    const computing = run?.next ?? compute(call, found)
    const next = await (merges ? withRecentExpiry(session, call, get, computing) : computing)
    if (next === null) continue
    try {
      if (merges && !isLinearizable(found) && (await writeAsSibling(session, call, next, found))) return
      await write(session, call, {
        ...(isLinearizable(found) ? next : majorityWrite(next, settings)),
        ...conditionOn(found),
        keepsTtl: next.isExpiryKept,
      })
      return
    } catch (error) {
      if (isConflict(error, 'too-many-siblings')) {
        await backOff(call, retries)
        continue
      }
      if (!isConflict(error, 'precondition-failed') && !hasKeptExpiryPassed(error, next)) throw error
    }
    await afterConflict(call, described(), retries, clock.now() - startedAt)
  }
}

/** Waits for the settings, because without them the update could lower a quorum of the bucket. */
async function settingsOf(session: Session, call: Call, bucket: string): Promise<KnownSettings | undefined> {
  const { settings } = session
  const preparing = settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  if (settings.known(bucket) === undefined) {
    const { json, headers } = await session.reply(call, () => ({ method: 'GET', path: bucketPath(bucket) }))
    void settings.learn(bucket, json, headers)
  }
  return settings.known(bucket)
}

/**
 * A write under a context sends the expiry that it keeps. If the function has waited for anything, the expiry is read
 * again, so that a renewal during that wait holds.
 */
async function withRecentExpiry(
  session: Session,
  call: Call,
  get: Operation,
  computing: Promise<Operation | null>,
): Promise<Operation | null> {
  const hasWaited = await Promise.race([computing.then(() => false), nextIteration().then(() => true)])
  const next = await computing
  if (!hasWaited || next?.isExpiryKept !== true) return next
  const { values } = await read(session, call, { ...get })
  return values.length === 0 ? next : { ...next, ...keptExpiry(lastExpiryOf(values)) }
}

/** Writes under the read's context. Returns false, and writes nothing, if the bucket has another mode than `siblings`. */
async function writeAsSibling(session: Session, call: Call, put: Operation, found: Success): Promise<boolean> {
  try {
    await write(session, call, { ...put, context: found.context ?? undefined, expectConflict: 'siblings' })
    return true
  } catch (error) {
    if (isConflict(error, 'wrong-bucket-mode') && put.expectConflict === undefined && !call.isInDoubt) return false
    throw error
  }
}

function majorityRead(get: Operation, settings: KnownSettings | undefined): Operation {
  if (settings?.isAtomic === true) return { ...get }
  return { ...get, r: atLeastQuorum(get.r ?? settings?.r, settings), sloppy: get.sloppy ?? false }
}

function majorityWrite(put: Operation, settings: KnownSettings | undefined): Operation {
  const w = atLeastQuorum(put.w ?? settings?.w, settings)
  // A node reads a majority for a condition, unless the request names an R.
  const r = put.r === undefined ? undefined : atLeastQuorum(put.r, settings)
  return { ...put, r, w, context: 'latest' }
}

/** A majority is always asked for as `quorum`, which follows a change of N, and bypasses the local cache even if N is 1. */
function atLeastQuorum(level: unknown, settings: KnownSettings | undefined): Level {
  const quorum = Math.floor((settings?.n ?? Infinity) / 2) + 1
  return level === 'all' || (typeof level === 'number' && level > quorum) ? level : 'quorum'
}

export function conditionOn({ values, etag }: Success): Partial<Operation> {
  return values.length === 0 || etag === null ? { ifNoneMatch: '*' } : { ifMatch: etag }
}
