// The result of one round of a write (`write/write-round.ts`).

import type { WriteTally, WriteVerdict } from '../../core/quorum/write-tally.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { PriorState, Written } from '../replica/write-reply.ts'

export type FinalWriteVerdict = Exclude<WriteVerdict<RefusalReason>, { state: 'pending' }>

export interface Acknowledgement extends Written {
  readonly member: string
}

export interface WriteRoundResult {
  readonly verdict: FinalWriteVerdict
  /** The acknowledgements received before the verdict, at most one per primary. */
  readonly written: readonly Acknowledgement[]
  /** What each acknowledging fallback already held in its hint for the key. */
  readonly hinted: readonly PriorState[]
  /** Every replica's state at the verdict. Few callers need it, so it is built on demand. */
  readonly tally: () => WriteTally<RefusalReason>
  /**
   * The primaries whose acknowledgements count towards W but not towards a strict receipt: those that are resyncing or
   * may lack the write, or all of them if a write to a memory-only bucket took too long.
   */
  readonly doubted: readonly string[]
  /** The reachable replicas, if there were too few to send anything. Errors mark them, since they are not the cause. */
  readonly notAsked: readonly string[]
}

/**
 * Adds the member to its answer. Copies field by field, because a spread that adds a property is several times slower.
 */
export function acknowledgementOf(member: string, written: Written): Acknowledgement {
  const { type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing } = written
  return { member, type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing }
}

/** Whether the round proves that no replica has stored the write. */
export function isNotApplied({ verdict }: WriteRoundResult): boolean {
  return verdict.state === 'failed' && verdict.outcome === 'not-applied'
}

/** The result as a failure with outcome `unknown`, for a write that an earlier round or attempt may have stored. */
export function withUnknownOutcome(result: WriteRoundResult): WriteRoundResult {
  const { counts } = result.verdict
  return { ...result, verdict: { state: 'failed', counts, outcome: 'unknown', reason: null, reasons: [] } }
}

/**
 * The key's state before the write. Fallbacks' hints may be long outdated, so they are used only if no primary
 * acknowledged.
 */
export function priorState({ written, hinted }: Pick<WriteRoundResult, 'written' | 'hinted'>): readonly PriorState[] {
  return written.length > 0 ? written : hinted
}
