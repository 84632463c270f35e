// Carries out a request for a membership change, unless it could discard the last copy of a strict write.
// Being reachable does not show that a member has its data, so the guard asks every member. It also counts the removals
// that other members are making at the same moment, and those that waited for a replacement and that the change sets off.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { type Change, isChange, type MemberRemoval, replacementOf } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { MemberPlan } from '../../../support/schemas/status.ts'
import type { MembersOutcome } from '../api.ts'
import type { Components } from '../components.ts'
import { type MemberCondition, memberThatMustStay, planOf, setOffBy, unknownIn, withSetOff } from './member-changes.ts'
import type { NodeOptions } from '../options.ts'
import { poll } from '../status/poll.ts'
import { unsyncedWithout } from './survivor-sync.ts'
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
  { isStillWanted = () => true, propose = () => proposeAll(components, table, changes) }: GuardHooks = {},
): Promise<MembersOutcome | null> {
  const { membership, intents, buckets } = components
  const unknown = unknownIn(table, changes)
  if (unknown !== null) return { type: 'unknown-member', name: unknown }
  const invalid = changes.find((change) => !isChange(change))
  if (invalid) return { type: 'bad-change', name: invalid.name }

  const requested = changes.filter((change) => change.type === 'remove')
  const setOff = setOffBy(table, changes)
  const gone = [...requested, ...setOff].filter(({ type }) => type === 'remove').map(({ name }) => name)
  const unforced = await unforcedRemovals(components, requested, setOff)
  const isGuarded = unforced.length > 0

  // A name can join again, so a removal is announced by its storage.
  const subjectOf = (name: string): string => `remove ${table.storageOf(name)}`
  const subjects = isMade ? requested.map(({ name }) => subjectOf(name)) : []
  const { others, withdraw } = await intents.announce(subjects)
  const isRepeated = gone.every((name) => table.transitions.removed.has(name)) && !table.transitions.hasWaitingRemoval
  const waitMs = isMade && isGuarded && !isRepeated ? options.timings.repairBudgetMs : 0
  const unsynced = gone.length > 0 ? await unsyncedWithout(components, options, gone, waitMs) : []
  const conditions = await pollConditions(components, options, table)
  for (const name of table.names) if (others.has(subjectOf(name))) conditions.set(name, 'removed')

  const all = withSetOff(table, changes)
  const prediction = await planOf(table, all, buckets.settingsInUse, conditions, options.clock)
  const stays = memberThatMustStay(table, all)
  const isAtRisk = prediction.quorumsAtRisk > 0 && isGuarded && !handsOver(components, changes, unforced, conditions)
  const plan: MemberPlan = {
    ...prediction,
    needsForce: requested.length > 0 ? prediction.needsForce : isAtRisk || stays !== null,
    unsynced,
    setsOff: setOff.map((change) => ({ member: change.name, with: change.replacement ?? '', change: change.type })),
  }
  if (!isMade) return { type: 'ok', plan }

  const isOutdated = membership.table?.digest !== table.digest || !isStillWanted(plan)
  if (isOutdated || stays !== null || isAtRisk) {
    await withdraw()
    if (isOutdated) return null
    const away = plan.away.filter((member) => !gone.includes(member))
    const pending = requested.length > 0 ? [] : gone
    return { type: 'quorum-at-risk', partitions: plan.quorumsAtRisk, stays, away, pending }
  }
  await propose()
  const warnings = waitsOf(components)
  return { type: 'ok', plan: warnings.length > 0 ? { ...plan, warnings } : plan }
}

/**
 * The removals that the guard must judge. If a request removes members itself, its own force decides, because its plan
 * counts the pending removals too.
 */
async function unforcedRemovals(
  { removedMembers, links }: Components,
  requested: readonly MemberRemoval[],
  setOff: readonly Change[],
): Promise<readonly Change[]> {
  if (requested.length > 0) return requested.filter(({ isForced }) => !isForced)
  const removals = setOff.filter(({ type }) => type === 'remove')
  // Another member may have seen the return that ends a force.
  if (removals.some((change) => removedMembers.isForced(change))) await removedMembers.collectNotes(links.members)
  return removals.filter((change) => !removedMembers.isForced(change))
}

async function proposeAll({ membership }: Components, table: MemberTable, changes: readonly Change[]): Promise<void> {
  for (const change of changes) await membership.propose(table.transitions.asNewRequest(change))
}

/**
 * Whether the changes are the joins that these removals have waited for, and their members have returned. If no other
 * member is away, that risks nothing, because all will sync with the removed ones (cluster/removed-members.ts).
 */
function handsOver(
  { featureLevels, links }: Components,
  changes: readonly Change[],
  removals: readonly Change[],
  conditions: ReadonlyMap<string, MemberCondition>,
): boolean {
  const isAwaitedJoin = ({ type, name }: Change): boolean =>
    type === 'join' && removals.some((removal) => replacementOf(removal) === name)
  const isOlder = ({ name }: Change): boolean =>
    links.reachable(name) && featureLevels.advertisedBy(name) < LEVEL_OF.removalChecks
  const areUpgraded = featureLevels.cluster >= LEVEL_OF.removalChecks && !changes.some(isOlder)
  return changes.every(isAwaitedJoin) && areUpgraded && conditions.values().every((one) => one === 'complete')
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
