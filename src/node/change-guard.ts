// Carries out a request for a membership change, unless it could discard the last copy of a strict write.
// Being reachable does not show that a member has its data, so the guard asks every member. It also counts the removals
// that other members are making at the same moment.

import { bucketDefaults } from '../cluster/cluster-view.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import { type Change, isChange } from '../core/membership/changes.ts'
import type { MemberTable } from '../core/membership/member-table.ts'
import type { MemberPlan } from '../schemas/status.ts'
import type { MembersOutcome } from './api.ts'
import type { Components } from './components.ts'
import { type MemberCondition, memberThatMustStay, planOf, unknownIn } from './member-changes.ts'
import type { NodeOptions } from './options.ts'
import { poll } from './poll.ts'
import { unsyncedWithout } from './survivor-sync.ts'
import { waitsOf } from './waits.ts'

/** Without `isMade`, it only plans. Resolves with null if the members changed meanwhile, so that the caller tries again. */
export async function guardedChange(
  components: Components,
  options: NodeOptions,
  table: MemberTable,
  changes: readonly Change[],
  isMade: boolean,
  isStillWanted: (plan: MemberPlan) => boolean = () => true,
): Promise<MembersOutcome | null> {
  const { membership, intents } = components
  const unknown = unknownIn(table, changes)
  if (unknown !== null) return { type: 'unknown-member', name: unknown }
  const odd = changes.find((change) => !isChange(change))
  if (odd) return { type: 'bad-change', name: odd.name }

  const removals = changes.filter((change) => change.type === 'remove')
  // A name can join again, so a removal is announced by its storage.
  const subjectOf = (name: string): string => `remove ${table.storageOf(name)}`
  const { others, withdraw } = await intents.announce(isMade ? removals.map(({ name }) => subjectOf(name)) : [])
  const isGuarded = removals.some(({ isForced }) => !isForced)
  const gone = removals.map(({ name }) => name)
  const isRepeated = gone.every((name) => table.transitions.removed.has(name))
  const waitMs = isMade && isGuarded && !isRepeated ? options.timings.repairBudgetMs : 0
  const unsynced = gone.length > 0 ? await unsyncedWithout(components, options, gone, waitMs) : []
  const conditions = await pollConditions(components, options, table)
  for (const name of table.names) if (others.has(subjectOf(name))) conditions.set(name, 'removed')
  const plan = { ...(await planOf(table, changes, settingsInUse(components), conditions, options.clock)), unsynced }
  if (!isMade) return { type: 'ok', plan }

  const isOutdated = membership.table?.digest !== table.digest || !isStillWanted(plan)
  const stays = memberThatMustStay(table, changes)
  if (isOutdated || stays !== null || (plan.quorumsAtRisk > 0 && isGuarded)) {
    await withdraw()
    const away = plan.away.filter((member) => !gone.includes(member))
    return isOutdated ? null : { type: 'quorum-at-risk', partitions: plan.quorumsAtRisk, stays, away }
  }
  for (const change of changes) await membership.propose(change)
  const warnings = waitsOf(components)
  return { type: 'ok', plan: warnings.length > 0 ? { ...plan, warnings } : plan }
}

export function settingsInUse({ membership, buckets }: Components): BucketSettings[] {
  return [bucketDefaults(membership), ...buckets.configured.values().map(({ settings }) => settings)]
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
