// Predicts the effect of the membership changes that an operator requests, and checks whether they are allowed.
// `cluster` carries them out.
//
// Invariant: unless something else changes meanwhile, the plan matches what will happen, because it uses the ring's own
// placement code.

import type { BucketSettings, Level } from '../membership/bucket-settings.ts'
import { type Change, type Departure, replacementOf, removedBy, layoutAfter } from '../membership/changes.ts'
import type { MemberTable } from '../membership/member-table.ts'
import { dueRemovals, pendingRemovals } from './replacements.ts'
import { effectiveQuorum } from '../quorum/level.ts'
import { partitionId, partitionOf } from '../ring/partition.ts'
import { Ring } from '../ring/ring.ts'

/**
 * A member is `away` if it does not answer. It is `rebuilding` while it replaces lost storage, but not while it only
 * receives new partitions.
 */
export type MemberCondition = 'complete' | 'resyncing' | 'rebuilding' | 'away' | 'removed'

/** The partitions of one replication factor whose replicas change. */
export interface Moves {
  readonly n: number
  /** The number of partitions that each ring member holds now. */
  readonly owned: ReadonlyMap<string, number>
  readonly partitions: readonly {
    /** The members that hold the partition now and are not being removed. */
    readonly sources: readonly string[]
    /** The members that receive it, in the running transition or in the planned one. */
    readonly receivers: readonly string[]
    /** The members that drop it before the planned transition, which itself frees no room until it has ended. */
    readonly droppers: readonly string[]
  }[]
}

/** `MemberPlanJson` in `schemas/status.ts` describes the fields, except `moves`, which `room.ts` needs. */
export interface Prediction {
  readonly replicationFactors: readonly number[]
  readonly homesMoved: number
  readonly homes: number
  readonly quorumsAtRisk: number
  readonly away: readonly string[]
  readonly needsForce: boolean
  readonly members: readonly { readonly name: string; readonly before: number; readonly after: number }[]
  /** In ascending order of n. */
  readonly moves: readonly Moves[]
}

/** Lets the caller do other work during a long computation. */
export type Pause = () => Promise<unknown>

/** The plan for one replication factor. `atRisk` has the numbers of the partitions that are at risk. */
type FactorPlan = Omit<Prediction, 'quorumsAtRisk'> & { readonly atRisk: readonly number[] }

/**
 * Sums the plans for all replication factors in use, with a pause between them. A partition that is at risk under
 * several of them counts once.
 */
export async function planOf(
  table: MemberTable,
  changes: readonly Change[],
  buckets: readonly BucketSettings[],
  conditions: ReadonlyMap<string, MemberCondition>,
  pause: Pause,
): Promise<Prediction> {
  const plans: FactorPlan[] = []
  for (const [n, alike] of [...Map.groupBy(buckets, (bucket) => bucket.n)].sort(([a], [b]) => a - b)) {
    if (plans.length > 0) await pause()
    plans.push(planOfFactor(table, changes, n, alike, conditions))
  }
  const { atRisk, ...sum } = plans.reduce(together)
  return { ...sum, quorumsAtRisk: new Set(atRisk).size }
}

/** Adds two plans that list the same members in the same order. */
function together(a: FactorPlan, b: FactorPlan): FactorPlan {
  return {
    replicationFactors: [...a.replicationFactors, ...b.replicationFactors],
    homesMoved: a.homesMoved + b.homesMoved,
    homes: a.homes + b.homes,
    atRisk: [...a.atRisk, ...b.atRisk],
    away: [...new Set([...a.away, ...b.away])].sort(),
    needsForce: a.needsForce || b.needsForce,
    moves: [...a.moves, ...b.moves],
    members: a.members.map(({ name, before, after }, i) => ({
      name,
      before: before + (b.members[i]?.before ?? 0),
      after: after + (b.members[i]?.after ?? 0),
    })),
  }
}

/** `buckets` are those with this N. */
function planOfFactor(
  table: MemberTable,
  changes: readonly Change[],
  n: number,
  buckets: readonly BucketSettings[],
  conditions: ReadonlyMap<string, MemberCondition>,
): FactorPlan {
  const { transitions, params } = table
  const { layouts, layout, next, step } = transitions
  const levels = [...new Set(buckets.map(({ w }) => w))]
  // Assume that the change in progress has completed by then.
  const history = step === 'committed' ? layouts : [...layouts, next]
  const before = new Ring(history, params.partitions)
  // The running transition goes on without a joining node that is removed, so nothing ever moves to that node.
  const undoesJoin =
    step === 'streaming' &&
    changes.every(({ type }) => type === 'remove') &&
    changes.some(({ name }) => !transitions.mayPropose(name))
  const current = new Ring(layouts, params.partitions)
  const start = undoesJoin ? current : before
  const historyAfter =
    undoesJoin || removesAllThatStay(table, changes)
      ? [...layouts, layoutAfter(layout, [...transitions.changes, ...withReplacements(table, changes)])]
      : [...history, layoutAfter(next, withReplacements(table, changes))]
  const after = new Ring(historyAfter, params.partitions)
  // Include pending removals: two removals in a row are as risky as two at once.
  const gone = new Set([
    ...transitions.removed,
    ...changes.flatMap(({ type, name }) => (type === 'remove' ? [name] : [])),
  ])
  // A joining node that has not received all its data holds no only copy, so its absence is no risk.
  const isNeeded = (primary: string): boolean =>
    step !== 'streaming' || transitions.mayPropose(primary) || transitions.hasAllData(primary)
  // A crash loses acknowledged writes only with `memory` durability, and a cache may lose any value.
  const needsResync = buckets.some(({ durability, eviction }) => durability === 'memory' && !eviction)
  const isAway = (primary: string): boolean => {
    const condition = conditions.get(primary)
    if (!isNeeded(primary)) return false
    if (gone.has(primary) || condition === 'removed') return true
    return condition === 'resyncing' ? needsResync : condition !== 'complete'
  }
  const partitions = Array.from({ length: params.partitions }, (_, partition) => partitionId(partition, n))
  const moved = partitions.reduce((sum, partition) => {
    const primaries = start.primaries(partition)
    return sum + after.primaries(partition).filter((primary) => !primaries.includes(primary)).length
  }, 0)
  // Until the change in progress completes, the old primaries count as well.
  const effective = step === 'committed' ? [before] : [before, current]
  const atRisk = partitions.filter((partition) =>
    effective.some((ring) => {
      const primaries = ring.primaries(partition)
      return primaries.filter(isAway).length >= riskThreshold(levels, primaries.length)
    }),
  )
  const isRemoval = changes.some(({ type }) => type === 'remove')
  const away = new Set(
    atRisk.flatMap((partition) => effective.flatMap((ring) => ring.primaries(partition).filter(isAway))),
  )
  const names = [...new Set([...before.members, ...after.members])].sort()
  const owned = (ring: Ring, name: string): number => ring.ownedPartitions(name, n).length
  const moving = partitions.flatMap((partition) => {
    const holders = current.primaries(partition)
    const atPeak = [...new Set([...start.primaries(partition), ...after.primaries(partition)])]
    const receivers = atPeak.filter((name) => !holders.includes(name))
    const droppers = holders.filter((name) => !atPeak.includes(name))
    if (receivers.length + droppers.length === 0) return []
    return [{ sources: holders.filter((name) => !gone.has(name)), receivers, droppers }]
  })
  return {
    replicationFactors: [n],
    homesMoved: moved,
    homes: params.partitions * after.effectiveN(n),
    atRisk: atRisk.map(partitionOf),
    away: [...away].sort(),
    needsForce: (isRemoval && atRisk.length > 0) || memberThatMustStay(table, changes.map(unforced)) !== null,
    members: names.map((name) => ({ name, before: owned(start, name), after: owned(after, name) })),
    moves: [{ n, owned: new Map(current.members.map((name) => [name, owned(current, name)])), partitions: moving }],
  }
}

/**
 * The fewest missing primaries that put a partition at risk: enough to hold the only copies of a write, or a majority.
 */
function riskThreshold(levels: readonly Level[], primaries: number): number {
  return levels.reduce<number>(
    (least, w) => Math.min(least, effectiveQuorum(w, primaries)),
    Math.floor(primaries / 2) + 1,
  )
}

/**
 * The pending replacements that the changes *set off*, which means that the changes carry them out although they do not
 * name them: every pending removal, and each other leave whose replacement joins. Without changes, these are the
 * removals that the running transition needs.
 */
export function setOffBy(table: MemberTable, changes: readonly Change[]): readonly Departure[] {
  const { step, pendingReplacements } = table.transitions
  if (changes.length === 0) return step === 'committed' ? [] : dueRemovals(table)
  const isNamed = (name: string, type: Change['type']): boolean =>
    changes.some((one) => one.type === type && one.name === name)
  const removals = pendingRemovals(table).filter(({ name }) => !isNamed(name, 'remove'))
  const isSuperseded = (name: string): boolean => isNamed(name, 'leave') || isNamed(name, 'remove')
  const leaves = pendingReplacements.filter(({ type, name, replacement }) => {
    if (type !== 'leave' || isSuperseded(name) || removals.some((removal) => removal.name === name)) return false
    return joins(withReplacements(table, changes), replacement)
  })
  return [...removals, ...leaves]
}

/** Adds the departures that the changes set off. A member whose replacement does not join departs without one. */
export function withSetOff(table: MemberTable, changes: readonly Change[]): readonly Change[] {
  const setOff = setOffBy(table, changes).map((pending): Change => {
    const { replacement, serial: _, ...alone } = pending
    return joins(withReplacements(table, changes), replacement) ? pending : alone
  })
  return [...changes, ...setOff]
}

function joins(changes: readonly Change[], node: string | null | undefined): boolean {
  return changes.some(({ type, name }) => type === 'join' && name === node)
}

/** Adds a join for each replacement node, with the attributes of the member that it replaces. */
function withReplacements({ transitions: { next } }: MemberTable, changes: readonly Change[]): readonly Change[] {
  const joining = changes.flatMap((change) => {
    const name = replacementOf(change)
    const replaced = next.ringMembers.find((ringMember) => ringMember.name === change.name)
    if (name === null || !replaced || joins(changes, name)) return []
    return [{ ...replaced, type: 'join', name } as const]
  })
  return [...joining, ...changes]
}

function unforced(change: Change): Change {
  return change.type === 'remove' ? { ...change, isForced: false } : change
}

/**
 * Whether the changes remove every member that the streaming transition would keep. That is possible only within that
 * transition, where it makes one of the leaving members stay.
 */
export function removesAllThatStay({ transitions }: MemberTable, changes: readonly Change[]): boolean {
  if (transitions.step !== 'streaming') return false
  if (!changes.every((change) => change.type === 'remove' && change.replacement === undefined)) return false
  return transitions.next.ringMembers.every(({ name }) => changes.some((change) => change.name === name))
}

/**
 * Returns a member that would stay in the ring although a change removes it or lets it leave, or null if there is none.
 */
export function memberThatMustStay(table: MemberTable, changes: readonly Change[]): string | null {
  const { transitions } = table
  // A joining node that died before it had its data can always be removed, or the change would wait for ever. If all
  // ring members were to leave, one of them then stays.
  const removesJoiningNode = ({ type, name }: Change): boolean =>
    type === 'remove' &&
    transitions.step === 'streaming' &&
    !transitions.mayPropose(name) &&
    !transitions.hasAllData(name)
  if (changes.every(removesJoiningNode)) return null
  const mustStay = (change: Change): boolean =>
    change.type === 'leave'
      ? leaveCannotHappen(table, changes, change)
      : change.type === 'remove' && removalCannotHappen(table, changes, change)
  // A new removal can invalidate an earlier one, so check those in progress too.
  const hasRemoval = changes.some(({ type }) => type === 'remove')
  return (hasRemoval ? [...transitions.changes, ...changes] : changes).find(mustStay)?.name ?? null
}

/** Whether the member would still be in the ring after the changes in progress and the requested ones. */
function leaveCannotHappen(table: MemberTable, requested: readonly Change[], leave: Change): boolean {
  const { next, changes: inProgress, layout } = table.transitions
  const isMember = ({ name }: { readonly name: string }): boolean => name === leave.name
  // Leaves that were requested on both sides of a network partition can name every member. One member must then stay,
  // and its leave blocks no other change.
  if (!requested.includes(leave) && next.ringMembers.some(isMember)) return false
  const changes = [...inProgress, ...withReplacements(table, requested)]
  return layoutAfter(layout, changes).ringMembers.some(isMember)
}

/** Whether the removal would have no effect. That depends on which other members are removed with it. */
function removalCannotHappen(table: MemberTable, requested: readonly Change[], removal: Change): boolean {
  const { next, changes: inProgress, layout } = table.transitions
  const changes = [...inProgress, ...withReplacements(table, requested)]
  if (!removedBy(changes, layout).has(removal.name)) return true
  // A requested removal may miss the running transition, so it must also take effect in the next one.
  return requested.includes(removal) && !removedBy(requested, next).has(removal.name)
}

/** Returns the first name in `changes` that should be a member and is not, or null. */
export function unknownIn({ names }: MemberTable, changes: readonly Change[]): string | null {
  return changes.find(({ type, name }) => type !== 'join' && !names.includes(name))?.name ?? null
}
