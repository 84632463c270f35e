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

import { type TokenTombstone, uniteTokenTombstones } from '../../../core/causality/attempts.ts'
import { cancellationOf, isCancelled } from '../../../core/causality/conditional-tokens.ts'
import { parseDot } from '../../../core/causality/dot.ts'
import { entityTag } from '../../../core/causality/key-state-digest.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { LapsedClaim } from '../../../support/protocol/turn-messages.ts'
import { shown } from '../answers.ts'
import type { Precondition } from '../operations.ts'
import { atBucketW, type KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { write, type WriteAttempt, type WritingDeps } from './quorum-write.ts'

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
  const { version, keyState } = passed
  let { tokenTombstones } = keyState
  for (const claim of lapsed) {
    if (mayCancel(claim, version, read))
      tokenTombstones = uniteTokenTombstones(tokenTombstones, [cancel(claim, version)])
  }
  if (tokenTombstones === keyState.tokenTombstones) return
  const attempt: WriteAttempt = { version, keyState: { ...keyState, tokenTombstones }, intent: 'repair' }
  await write(deps, { plan: atBucketW(plan), explanation: null }, attempt)
}

function mayCancel({ token, timestamp, replaces }: LapsedClaim, passed: Version, read: ReadResult): boolean {
  const { seen, tokenTombstones } = read.keyState
  // A write that has seen this one has a greater timestamp, and so no longer has that of its turn.
  if (timestamp >= passed.timestamp || isCancelled(token, timestamp, tokenTombstones)) return false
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
