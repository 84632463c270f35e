// Withdraws a replacement that has not begun to move data.
//
// The replacement may be joining through another member at this very moment. So this node first merges the tables of
// all other ring members, and refuses if one of them has begun. The cancellation is then published by a member whose
// acknowledgement the replacement would need, which keeps it from being agreed even if it begins meanwhile
// (core/membership/transitions.ts). A last exchange of tables makes sure that every ring member knows.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { decodeTable } from '../../../dynamo/cluster/tables.ts'
import type { Transitions } from '../../../core/membership/transitions.ts'
import type { CancelOutcome } from '../api.ts'
import type { Components } from '../components.ts'
import type { NodeOptions } from '../options.ts'
import { poll } from '../status/poll.ts'

export async function cancelReplacement(
  components: Components,
  options: NodeOptions,
  name: string,
): Promise<CancelOutcome> {
  const { membership, featureLevels, links } = components
  const silent = await exchangeTables(components, options)
  const transitions = membership.table?.transitions
  if (!transitions) return { type: 'unknown-member', name }
  const refusal = refusalOfCancel(transitions, name, silent, featureLevels.membersBelow)
  if (refusal) return refusal

  const round = transitions.cancellationsOf(name)
  const mayCancel = (member: string): boolean => transitions.mayCancel(member)
  const publisher = [options.name, ...ringMembersOf(transitions)].find(mayCancel) ?? options.name
  if (publisher === options.name) {
    await membership.cancelReplacement(name, round)
  } else {
    await poll(links, publisher, { type: 'cancel', member: name, round }, options.timings.repairBudgetMs)
    await exchangeTableWith(components, options, publisher)
  }

  const unconfirmed = neededAmong(await exchangeTables(components, options), transitions, name)
  const after = membership.table?.transitions
  if (!after?.names.has(name) || after.isBeingReplaced(name)) return { type: 'replacement-begun', name }
  if (unconfirmed.length > 0) return { type: 'members-unreachable', members: unconfirmed, outcome: 'unknown' }
  if (after.cancellationsOf(name) <= round)
    return { type: 'members-unreachable', members: [publisher], outcome: 'unknown' }
  return { type: 'cancelled' }
}

/** `silent` are the ring members that did not answer. Null if the replacement may be cancelled. */
export function refusalOfCancel(
  transitions: Transitions,
  name: string,
  silent: readonly string[],
  membersBelow: (level: number) => readonly string[],
): CancelOutcome | null {
  if (!transitions.names.has(name)) return { type: 'unknown-member', name }
  if (transitions.isBeingReplaced(name)) return { type: 'replacement-begun', name }
  const missing = neededAmong(silent, transitions, name)
  if (missing.length > 0) return { type: 'members-unreachable', members: missing, outcome: 'not-applied' }
  if (!transitions.pendingReplacements.some((change) => change.name === name)) return { type: 'no-replacement', name }
  const older = membersBelow(LEVEL_OF.cancellations)
  return older.length > 0 ? { type: 'upgrade-required', feature: 'cancelling a replacement', members: older } : null
}

/** A cancellation can do without the member that was to be replaced, and without those that are to be removed. */
function neededAmong(members: readonly string[], transitions: Transitions, replaced: string): string[] {
  return members.filter((member) => member !== replaced && !transitions.removed.has(member))
}

/** Returns the ring members that did not answer. */
async function exchangeTables(components: Components, options: NodeOptions): Promise<string[]> {
  const transitions = components.membership.table?.transitions
  if (!transitions) return []
  const others = ringMembersOf(transitions).filter((member) => member !== options.name)
  const answered = await Promise.all(others.map((member) => exchangeTableWith(components, options, member)))
  return others.filter((_, i) => !answered[i])
}

/** Resolves with whether the member has answered. */
async function exchangeTableWith(
  { membership, links }: Components,
  { timings }: NodeOptions,
  member: string,
): Promise<boolean> {
  if (!links.reachable(member)) return false
  const reply = await poll(links, member, { type: 'members', table: membership.encoded }, timings.failureTimeoutMs)
  if (reply) membership.receive(member, decodeTable(reply.table))
  return reply !== null
}

function ringMembersOf({ layouts }: Transitions): readonly string[] {
  return layouts.at(-1)?.ringMembers.map(({ name }) => name) ?? []
}
