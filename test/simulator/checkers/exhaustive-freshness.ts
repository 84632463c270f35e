// A brute-force reference for the freshness checker. It compares a strict read with every strict operation that ended
// before the read began, and enumerates the included writes as a set. It uses only what a client could observe.

import { formatDot } from '../../../src/core/causality/dot.ts'
import type { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { KeyHistory, WriteRecord } from '../../../src/simulator/evidence/history.ts'
import type { ObservedRead, ObservedWrite } from '../../../src/simulator/evidence/observed-operation.ts'

export type Operation =
  | { readonly type: 'read'; readonly observed: ObservedRead }
  | { readonly type: 'write'; readonly observed: ObservedWrite }

export interface Verdict {
  /** The ids of writes that the read should include but does not. */
  readonly missing: readonly string[]
  /** The ids of resurrected writes: the read returns them although a write that it must include had superseded them. */
  readonly risen: readonly string[]
}

/** `slackMs` is the allowed clock error for expiry. Supports only sibling buckets and one attempt per write. */
export function freshnessOf(
  key: KeyHistory,
  read: ObservedRead,
  operations: readonly Operation[],
  slackMs: number,
): Verdict {
  const included = everythingIn(key, read, slackMs)
  const missing = new Set<string>()
  const risen = new Set<string>()
  for (const operation of operations) {
    if (!isStrict(operation) || operation.observed.endedAt > read.startedAt) continue
    for (const write of key.writes) {
      if (!reports(operation, write)) continue
      const isOver = write.kind === 'delete' || isExpired(write, read.endedAt, slackMs)
      if (!isOver && !included.has(write)) missing.add(write.id)
      for (const shown of shownBy(key, read)) if (hadSeen(write, shown)) risen.add(shown.id)
    }
  }
  return { missing: [...missing].sort(), risen: [...risen].sort() }
}

function isStrict({ observed }: Operation): boolean {
  return observed.outcome.receipt.guarantee === 'strict'
}

/** Whether the operation's response shows that the write was applied. */
function reports(operation: Operation, write: WriteRecord): boolean {
  if (operation.type === 'write') {
    const { write: own } = operation.observed
    return own !== null && (own === write || hadSeen(own, write))
  }
  const { outcome, options } = operation.observed
  if (outcome.type === 'found' && outcome.versions.some(({ dot }) => isDotOf(write, dot))) return true
  // A returned context proves nothing if it may have come from the request.
  if (options.context || !outcome.context) return false
  return anyOf(write, outcome.context.seen)
}

/**
 * Returns the writes that a read accounts for: those that it returns, and everything that is transitively superseded by
 * a returned write, a write in its context, a delete or an expired write.
 */
export function everythingIn(key: KeyHistory, read: ObservedRead, slackMs: number): Set<WriteRecord> {
  const shown = shownBy(key, read)
  const seen = read.outcome.context?.seen
  const wasSent = (write: WriteRecord): boolean =>
    write.attempts.size > 0 && write.fate !== 'void' && write.startedAt <= read.endedAt
  const tops = key.writes.filter(
    (write) =>
      wasSent(write) &&
      (shown.includes(write) ||
        (seen !== undefined && anyOf(write, seen)) ||
        write.kind === 'delete' ||
        isExpired(write, read.endedAt, slackMs)),
  )
  const below = new Set<WriteRecord>()
  const take = (by: WriteRecord): void => {
    for (const write of key.writes) {
      if (below.has(write) || !hadSeen(by, write)) continue
      below.add(write)
      if (wasSent(write)) take(write)
    }
  }
  for (const top of tops) take(top)
  for (const write of shown) below.add(write)
  return below
}

export function shownBy(key: KeyHistory, { outcome }: ObservedRead): WriteRecord[] {
  if (outcome.type !== 'found') return []
  return key.writes.filter((write) => outcome.versions.some(({ dot }) => isDotOf(write, dot)))
}

function isExpired(write: WriteRecord, at: number, slackMs: number): boolean {
  return write.ttlMs !== null && at >= write.startedAt + write.ttlMs - slackMs
}

export function hadSeen(by: WriteRecord, write: WriteRecord): boolean {
  return by !== write && [...by.attempts.values()].some(({ seen }) => anyOf(write, seen))
}

function anyOf(write: WriteRecord, set: DotSet): boolean {
  return write.dots.some((dot) => set.has(dot))
}

function isDotOf(write: WriteRecord, dot: WriteRecord['dots'][number]): boolean {
  return write.attempts.has(formatDot(dot))
}
