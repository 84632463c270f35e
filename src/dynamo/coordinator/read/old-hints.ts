// Detects superseded versions that a read has found only in hints. A hint can wait on a fallback for hours, so a sloppy
// read may find a version in it that was superseded long ago. The merge cannot always tell, because the successor may
// have been purged. Only a primary's partition clock can, and that primary then refuses the version when the read
// writes it back.

import { type Dot, sameDot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import { holds } from '../../../core/causality/key-state.ts'
import type { ReadRoundResult } from './read-result.ts'

/** Whether no primary that answered holds `dot`, which names a version of the merged key state. */
function isOnlyInHints({ primaries }: ReadRoundResult, dot: Dot): boolean {
  return !primaries.some(({ answer }) => answer.keyState !== null && holds(answer.keyState.versions, dot))
}

export function hasVersionOnlyInHints(result: ReadRoundResult): boolean {
  return result.keyState.versions.some(({ dot }) => isOnlyInHints(result, dot))
}

/** Whether only hints hold the version `dot`, and a primary has `refused` it as superseded during this read. */
export function isOldHint(result: ReadRoundResult, refused: readonly Dot[], dot: Dot): boolean {
  return refused.some((one) => sameDot(one, dot)) && isOnlyInHints(result, dot)
}

export function hasOldHint(result: ReadRoundResult, refused: readonly Dot[]): boolean {
  return refused.length > 0 && result.keyState.versions.some(({ dot }) => isOldHint(result, refused, dot))
}

/**
 * Whether a hinted version may be older than the client's context. A primary may know a write of the client's context
 * only from its partition clock, as after a DELETE was purged. Until a primary has accepted the write-back, a hinted
 * version may then be one that this write superseded.
 */
export function mayHintUndoContext(result: ReadRoundResult, mustInclude: DotSet | null): boolean {
  const { seen } = result.keyState
  if (mustInclude === null || result.primaries.length === 0 || mustInclude.subtract(seen).open().isEmpty) return false
  return hasVersionOnlyInHints(result)
}
