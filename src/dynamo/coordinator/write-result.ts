// The result of one round of a write. A full round (`write-round.ts`) takes it from its tally, and the fast path
// (`fast-write.ts`) builds the same with `metBy`, so that all four write paths share the code that builds outcomes.

import { beginWrite, type WriteTally, type WriteVerdict } from '../../core/quorum/write-tally.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { PriorState, Written } from '../replica/written.ts'
import type { KeyPlan } from './plan.ts'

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
  readonly tally: WriteTally<RefusalReason>
  /**
   * The primaries whose acknowledgements count towards W but not towards a strict receipt: those that are resyncing or
   * may lack the write, or all of them if a write to a memory-only bucket took too long.
   */
  readonly doubted?: readonly string[]
  /**
   * Reachable replicas that were skipped because of `nothingToSend`. Errors list them separately, since they are not
   * the cause.
   */
  readonly notAsked: ReadonlySet<string>
}

export const NOBODY_SKIPPED: ReadonlySet<string> = new Set()
export const NO_MEMBERS: readonly string[] = []

/** The result of a write that met W on up-to-date primaries alone. Its tally lists no replicas. */
export function metBy(
  { primaries, w: required }: Pick<KeyPlan, 'primaries' | 'w'>,
  written: readonly Acknowledgement[],
): WriteRoundResult {
  const { length } = written
  const durable = written.reduce((count, one) => count + Number(one.durable), 0)
  const counts = {
    acknowledged: length,
    primaries: length,
    fallbackCount: 0,
    replied: length,
    hinted: 0,
    durable,
    durablePrimaries: durable,
  }
  const tally = beginWrite<RefusalReason>({ primaries, fallbacks: NO_MEMBERS, required, sloppy: false, durable: false })
  return {
    verdict: { state: 'met', counts },
    written,
    hinted: [],
    tally,
    doubted: NO_MEMBERS,
    notAsked: NOBODY_SKIPPED,
  }
}

/** Copies field by field, because an object spread that adds a property is several times slower. */
export function acknowledgementOf(member: string, written: Written): Acknowledgement {
  const { type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing } = written
  return { member, type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing }
}

/** Whether the round proves that no replica has stored the write. */
export function isNotApplied({ verdict }: WriteRoundResult): boolean {
  return verdict.state === 'lost' && verdict.outcome === 'not-applied'
}

/** The result as a failure with outcome `unknown`, for a write that an earlier round or attempt may have stored. */
export function withUnknownOutcome(result: WriteRoundResult): WriteRoundResult {
  const { counts } = result.verdict
  return { ...result, verdict: { state: 'lost', counts, outcome: 'unknown', reason: null, reasons: [] } }
}

/**
 * The key's state before the write. Fallbacks' hints may be long outdated, so they are used only if no primary
 * acknowledged.
 */
export function priorState({ written, hinted }: Pick<WriteRoundResult, 'written' | 'hinted'>): readonly PriorState[] {
  return written.length > 0 ? written : hinted
}
