// Keeps a conditional write that has failed from coming back as a sibling of the one that has passed in its place (G2).
//
// A writer that stalls, or is cut off, may have stored its write on a minority. The next writer does not see it, so the
// two are concurrent. Timestamps cannot decide between them, because a wrong clock would drop the acknowledged one.
//
// Instead, a replica tells the next writer of each turn that has lapsed. Once that writer has passed, G27 proves that the
// other write never will, unless one of the two has seen the other. So it adds a *cancellation* to the key, which removes
// that version wherever the two meet. It does so only if it has itself seen all that the other write replaces. Otherwise
// that write may be the only one to carry an acknowledged value forward, and it stays as a sibling.
//
// Invariant: a cancellation is written only after its writer has passed, and matches no version that has seen that writer.

import { uniteTokenTombstones } from '../../../core/at-most-once/attempts.ts'
import type { TokenTombstone } from '../../../core/at-most-once/tokens.ts'
import { cancellationOf, isCancelled } from '../../../core/at-most-once/cancellation.ts'
import { compareDots, parseDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { entityTag } from '../../../core/causality/key-state-digest.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { LapsedClaim } from '../../../support/protocol/turn-messages.ts'
import { shown } from '../answers.ts'
import type { Precondition } from '../operations.ts'
import { atBucketW, type KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { isNotApplied } from '../write-result.ts'
import { write, type WriteAttempt, type WritingDeps } from '../write/quorum-write.ts'

/** The longest ETag that a node gives out is shorter. */
const ETAG_CHARS_MAX = 40

/** What a write with this condition replaces, in the form of `TurnClaim.replaces`. */
export function replacedBy(precondition: Precondition): string | null {
  if (precondition.type === 'none') return ''
  const { etags } = precondition
  const etag = etags !== '*' && etags.length === 1 ? (etags[0] as string) : ''
  return etag !== '' && etag.length <= ETAG_CHARS_MAX && etag.isWellFormed() ? etag : null
}

/** Call once `passed` has passed, on top of `read`. If the cancellations cannot be written, the siblings stay. */
export async function cancelLapsed(
  deps: WritingDeps,
  plan: KeyPlan,
  passed: WriteAttempt,
  read: ReadResult,
  lapsed: readonly LapsedClaim[],
): Promise<void> {
  const { version: winner, keyState: before } = passed
  const losers = lapsed.filter((claim) => mayCancel(claim, winner, read))
  if (losers.length === 0) return
  // Anti-entropy and change feeds go by dots, so the cancellations come with a tombstone that replaces nothing.
  const { partition } = plan.name
  const dot = deps.dotAllocator.next(partition)
  const version: Version = { dot, timestamp: winner.timestamp, expiresAtMs: null, token: null, content: null }
  const keyState: KeyState = {
    versions: [winner, version].sort((a, b) => compareDots(a.dot, b.dot)),
    seen: before.seen.union(DotSet.of(dot)),
    tokenTombstones: losers.reduce(
      (dead, claim) => uniteTokenTombstones(dead, [cancel(claim, version)]),
      before.tokenTombstones,
    ),
  }
  const { result } = await write(
    deps,
    { plan: atBucketW(plan), explanation: null },
    { version, keyState, intent: 'repair' },
  )
  if (isNotApplied(result)) deps.dotAllocator.abandon(partition, dot)
}

function mayCancel({ token, timestamp, replaces }: LapsedClaim, winner: Version, read: ReadResult): boolean {
  const { seen, tokenTombstones } = read.keyState
  // A write that has seen the winner has a greater timestamp, and so no longer has that of its turn.
  if (timestamp >= winner.timestamp || isCancelled(token, timestamp, tokenTombstones)) return false
  if (replaces === '' || replaces === entityTag(shown(read))) return true
  const dot = parseDot(replaces)
  return dot !== null && seen.has(dot)
}

function cancel(claim: LapsedClaim, { dot, timestamp }: Version): TokenTombstone {
  return {
    ...cancellationOf(claim.token, claim.timestamp),
    dot,
    timestamp,
    replaces: false,
    supersedesDuplicates: false,
  }
}
