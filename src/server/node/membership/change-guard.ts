// Carries out a request for a membership change, unless it could discard the last copy of a strict write.
// Being reachable does not show that a member has its data, so the guard asks every member. It also counts the removals
// that other members are making at the same moment, and those that waited for a replacement and that the change sets off.

import { type Change, isChange } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { MemberPlan } from '../../../support/schemas/status.ts'
import type { MembersOutcome } from '../api.ts'
import type { Components } from '../components.ts'
import { type MemberCondition, setOffBy, unknownIn } from './member-changes.ts'
import type { NodeOptions } from '../options.ts'
import { poll } from '../status/poll.ts'
import { unsyncedWithout } from './survivor-sync.ts'
import { judge, unforcedRemovals } from './verdict.ts'
import { waitsOf } from '../status/waits.ts'

export interface GuardHooks {
  /** Asked last, just before the change is proposed. */
  readonly isStillWanted?: (plan: MemberPlan) => boolean
  /** Replaces the plain proposal of the changes. */
  readonly propose?: () => Promise<void>
}

/** Without `isMade`, it only plans. Resolves with null if the members changed meanwhile, so that the caller tries again. */
export async function guardedChange(
  components: Components,
  options: NodeOptions,
  table: MemberTable,
  changes: readonly Change[],
  isMade: boolean,
  { isStillWanted = () => true, propose = () => components.membership.propose(...changes) }: GuardHooks = {},
): Promise<MembersOutcome | null> {
  const { membership, intents, buckets, removedMembers, links, featureLevels } = components
  const unknown = unknownIn(table, changes)
  if (unknown !== null) return { type: 'unknown-member', name: unknown }
  const invalid = changes.find((change) => !isChange(change))
  if (invalid) return { type: 'bad-change', name: invalid.name }

  const requested = changes.filter((change) => change.type === 'remove')
  const setOff = setOffBy(table, changes).filter((change) => change.type === 'remove')
  const gone = [...requested, ...setOff].map(({ name }) => name)
  const isForced = (removal: Change): boolean => removedMembers.isForced(removal)
  // Another member may have seen the return that ends a force.
  if (requested.length === 0 && setOff.some(isForced)) await removedMembers.collectNotes(links.members)
  const isGuarded = unforcedRemovals({ table, isForced }, changes).length > 0

  // A name can join again, so a removal is announced by its storage.
  const subjectOf = (name: string): string => `remove ${table.storageOf(name)}`
  const subjects = isMade ? requested.map(({ name }) => subjectOf(name)) : []
  const { others, withdraw } = await intents.announce(subjects)
  const isRepeated = gone.every((name) => table.transitions.removed.has(name)) && !table.transitions.hasWaitingRemoval
  const waitMs = isMade && isGuarded && !isRepeated ? options.timings.repairBudgetMs : 0
  const unsynced = gone.length > 0 ? await unsyncedWithout(components, options, gone, waitMs) : []
  const conditions = await pollConditions(components, options, table)
  for (const name of table.names) if (others.has(subjectOf(name))) conditions.set(name, 'removed')

  const membersBelow = (level: number): readonly string[] => [
    ...featureLevels.membersBelow(level),
    ...changes
      .map(({ name }) => name)
      .filter((name) => links.reachable(name) && featureLevels.advertisedBy(name) < level),
  ]
  const facts = { table, conditions, buckets: buckets.settingsInUse, membersBelow, isForced }
  const verdict = await judge(facts, changes, options.clock)
  const plan: MemberPlan = { ...verdict.plan, unsynced }
  if (!isMade) return { type: 'ok', plan }

  const isOutdated = membership.table?.digest !== table.digest || !isStillWanted(plan)
  if (isOutdated || verdict.refusal) {
    await withdraw()
    return isOutdated ? null : verdict.refusal
  }
  await propose()
  const warnings = waitsOf(components)
  return { type: 'ok', plan: warnings.length > 0 ? { ...plan, warnings } : plan }
}

export async function pollConditions(
  { links, identity, bootstrap, resync }: Components,
  { name: self, timings }: NodeOptions,
  table: MemberTable,
): Promise<Map<string, MemberCondition>> {
  const own = { storage: identity, bootstrapping: bootstrap.isOfStorage, resyncing: resync.isActive }
  const conditionOf = async (member: string): Promise<MemberCondition> => {
    if (member !== self && !links.reachable(member)) return 'away'
    const reply = member === self ? own : await poll(links, member, { type: 'probe', member }, timings.failureTimeoutMs)
    if (reply === null || reply.storage !== table.storageOf(member) || reply.bootstrapping) return 'away'
    return reply.resyncing ? 'resyncing' : 'complete'
  }
  return new Map(await Promise.all(table.names.map(async (name) => [name, await conditionOf(name)] as const)))
}
