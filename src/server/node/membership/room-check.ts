// Finds the members that have no room for the data that an operator's change would move to them.

import type { Change } from '../../../core/membership/changes.ts'
import { planOf, type Pause, type Prediction, withSetOff } from '../../../core/removal/prediction.ts'
import type { GuardFacts } from '../../../core/removal/decision.ts'
import { type RoomFacts, type Shortage, shortagesIn } from '../../../core/removal/room.ts'

/**
 * While another change is running, only a member whose share grows counts. So a change that does not fit blocks neither
 * its own repetition nor a change that relieves it.
 */
export async function shortagesCausedBy(
  facts: GuardFacts & RoomFacts,
  changes: readonly Change[],
  plan: Prediction,
  pause: Pause,
): Promise<Shortage[]> {
  const { table, buckets, conditions } = facts
  const { step, next, leaving } = table.transitions
  if (changes.every(({ type, name }) => type === 'leave' && leaving.includes(name))) return []
  // A plan includes the running transition, but not the departures that wait for the next one.
  const queued = next.ringMembers
    .filter(({ name }) => leaving.includes(name))
    .map(({ name }): Change => ({ type: 'leave', name }))
  const eventual =
    queued.length === 0
      ? plan
      : await planOf(table, [...withSetOff(table, changes), ...queued], buckets, conditions, pause)
  const shortages = shortagesIn(facts, eventual)
  if (step === 'committed' && queued.length === 0) return shortages
  const growing = plan.members.filter(({ before, after }) => after > before).map(({ name }) => name)
  return shortages.filter(({ member }) => growing.includes(member))
}
