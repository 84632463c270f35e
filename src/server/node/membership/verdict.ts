// Decides whether a request for a membership change may go ahead, from facts that `change-guard.ts` has gathered. It
// asks no member and changes nothing, so that a search can try it in every state.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import { type Change, type MemberRemoval, replacementOf } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { MemberPlan } from '../../../support/schemas/status.ts'
import type { MembersOutcome } from '../api.ts'
import { type MemberCondition, memberThatMustStay, planOf, setOffBy, withSetOff } from './member-changes.ts'

export interface GuardFacts {
  readonly table: MemberTable
  readonly conditions: ReadonlyMap<string, MemberCondition>
  readonly buckets: readonly BucketSettings[]
  /** The members whose feature level is lower, and among the nodes that ask to join. */
  readonly membersBelow: (level: number) => readonly string[]
  /** Whether an operator's force still counts for this pending removal. */
  readonly isForced: (removal: MemberRemoval) => boolean
}

export interface Verdict {
  readonly plan: Omit<MemberPlan, 'unsynced'>
  /** Null if the change may go ahead. */
  readonly refusal: Exclude<MembersOutcome, { readonly type: 'ok' }> | null
}

export async function judge(facts: GuardFacts, changes: readonly Change[], clock: Clock): Promise<Verdict> {
  const { table, conditions, buckets } = facts
  const requested = changes.filter((change) => change.type === 'remove')
  const setOff = setOffBy(table, changes)
  const gone = [...requested, ...setOff].filter(({ type }) => type === 'remove').map(({ name }) => name)
  const unforced = unforcedRemovals(facts, changes)
  const all = withSetOff(table, changes)
  const prediction = await planOf(table, all, buckets, conditions, clock)
  const stays = memberThatMustStay(table, all)
  const isAtRisk = prediction.quorumsAtRisk > 0 && unforced.length > 0 && !handsOver(facts, changes, unforced)
  const plan = {
    ...prediction,
    needsForce: requested.length > 0 ? prediction.needsForce : isAtRisk || stays !== null,
    setsOff: setOff.map((change) => ({ member: change.name, with: change.replacement ?? '', change: change.type })),
  }
  if (stays === null && !isAtRisk) return { plan, refusal: null }
  const away = plan.away.filter((member) => !gone.includes(member))
  const pending = requested.length > 0 ? [] : gone
  return { plan, refusal: { type: 'quorum-at-risk', partitions: plan.quorumsAtRisk, stays, away, pending } }
}

/**
 * The removals that the guard must judge. If a request removes members itself, its own force decides, because its plan
 * counts the pending removals too.
 */
export function unforcedRemovals(
  { table, isForced }: Pick<GuardFacts, 'table' | 'isForced'>,
  changes: readonly Change[],
): readonly Change[] {
  const requested = changes.filter((change) => change.type === 'remove')
  if (requested.length > 0) return requested.filter((change) => !change.isForced)
  return setOffBy(table, changes).filter((change) => change.type === 'remove' && !isForced(change))
}

function handsOver(
  { conditions, membersBelow }: GuardFacts,
  changes: readonly Change[],
  removals: readonly Change[],
): boolean {
  const isAwaitedJoin = ({ type, name }: Change): boolean =>
    type === 'join' && removals.some((removal) => replacementOf(removal) === name)
  const areUpgraded = membersBelow(LEVEL_OF.removalChecks).length === 0
  return changes.every(isAwaitedJoin) && areUpgraded && conditions.values().every((one) => one === 'complete')
}
