// Changes of members as operators ask for them: what would come of them, and whether they may be made. Reads only; whoever makes the change
// is cluster/. Invariant: what `planOf` says is what will happen, if nothing else changes meanwhile: it places data as the ring does.

import type { BucketSettings, Level } from '../core/membership/bucket-settings.ts'
import { type Change, replacementOf, removedBy, layoutAfter } from '../core/membership/changes.ts'
import type { MemberTable } from '../core/membership/member-table.ts'
import { effectiveQuorum } from '../core/quorum/level.ts'
import { partitionId } from '../core/ring/partition.ts'
import { Ring } from '../core/ring/ring.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { MemberPlan } from './api.ts'

/** Of all replication factors that are in use together, each in a turn of its own; `buckets`: the N and W of each. */
export async function planOf(
  table: MemberTable,
  changes: readonly Change[],
  buckets: readonly Pick<BucketSettings, 'n' | 'w'>[],
  reachable: (member: string) => boolean,
  clock: Clock,
): Promise<MemberPlan> {
  const plans: MemberPlan[] = []
  for (const [n, alike] of [...Map.groupBy(buckets, (bucket) => bucket.n)].sort(([a], [b]) => a - b)) {
    if (plans.length > 0) await sleep(clock, 0)
    plans.push(planOfFactor(table, changes, n, [...new Set(alike.map(({ w }) => w))], reachable))
  }
  return plans.reduce(together)
}

/** Both are of the same members. */
function together(a: MemberPlan, b: MemberPlan): MemberPlan {
  return {
    replicationFactors: [...a.replicationFactors, ...b.replicationFactors],
    homesMoved: a.homesMoved + b.homesMoved,
    homes: a.homes + b.homes,
    quorumsAtRisk: a.quorumsAtRisk + b.quorumsAtRisk,
    away: [...new Set([...a.away, ...b.away])].sort(),
    needsForce: a.needsForce || b.needsForce,
    members: a.members.map(({ name, before, after }, i) => ({
      name,
      before: before + (b.members[i]?.before ?? 0),
      after: after + (b.members[i]?.after ?? 0),
    })),
  }
}

/** `levels`: the W of its buckets. */
function planOfFactor(
  table: MemberTable,
  changes: readonly Change[],
  n: number,
  levels: readonly Level[],
  reachable: (member: string) => boolean,
): MemberPlan {
  const { transitions, params } = table
  const { layouts, next, step, changes: inProgress } = transitions
  // What is under way already will be there by then.
  const history = step === 'settled' ? layouts : [...layouts, next]
  const before = new Ring(history, params.partitions)
  const after = new Ring([...history, layoutAfter(next, withReplacements(table, changes))], params.partitions)
  // With who is being removed already: two in a row risk what two at once do.
  const gone = new Set([...inProgress, ...changes].flatMap(({ type, name }) => (type === 'remove' ? [name] : [])))
  // A newcomer who has not got all that it is to hold is not needed for anything yet.
  const isNeeded = (primary: string): boolean =>
    step !== 'gathering' || transitions.mayPropose(primary) || transitions.hasAllData(primary)
  const isAway = (primary: string): boolean => (gone.has(primary) ? isNeeded(primary) : !reachable(primary))
  const partitions = Array.from({ length: params.partitions }, (_, partition) => partitionId(partition, n))
  const moved = partitions.reduce((sum, partition) => {
    const primaries = before.primaries(partition)
    return sum + after.primaries(partition).filter((primary) => !primaries.includes(primary)).length
  }, 0)
  // Until a change is through, the old homes are what counts.
  const effective = step === 'settled' ? [before] : [before, new Ring(layouts, params.partitions)]
  const atRisk = partitions.filter((partition) =>
    effective.some((ring) => {
      const primaries = ring.primaries(partition)
      return primaries.filter(isAway).length >= leastThatMatter(levels, primaries.length)
    }),
  )
  const isRemoval = changes.some(({ type }) => type === 'remove')
  const away = new Set(
    atRisk.flatMap((partition) => effective.flatMap((ring) => ring.primaries(partition).filter(isAway))),
  )
  const names = [...new Set([...before.members, ...after.members])].sort()
  const owned = (ring: Ring, name: string): number => ring.ownedPartitions(name, n).length
  return {
    replicationFactors: [n],
    homesMoved: moved,
    homes: params.partitions * after.effectiveN(n),
    quorumsAtRisk: atRisk.length,
    away: [...away].sort(),
    needsForce: (isRemoval && atRisk.length > 0) || memberThatMustStay(table, changes.map(unforced)) !== null,
    members: names.map((name) => ({ name, before: owned(before, name), after: owned(after, name) })),
  }
}

/** So many homes, of so many that there are by this N, may be all that hold what was acknowledged, or all that a majority needs. */
function leastThatMatter(levels: readonly Level[], primaries: number): number {
  return levels.reduce<number>(
    (least, w) => Math.min(least, effectiveQuorum(w, primaries)),
    Math.floor(primaries / 2) + 1,
  )
}

/** Heirs who are not here yet will be; what they are is taken from those whose place they take. */
function withReplacements({ transitions: { next } }: MemberTable, changes: readonly Change[]): readonly Change[] {
  const joining = changes.flatMap((change) => {
    const [name, place] = [
      replacementOf(change),
      next.ringMembers.find((ringMember) => ringMember.name === change.name),
    ]
    return name !== null && place ? [{ ...place, type: 'join', name } as const] : []
  })
  return [...joining, ...changes]
}

function unforced(change: Change): Change {
  return change.type === 'remove' ? { ...change, isForced: false } : change
}

/** Who would be left where the others cannot do without him, or be waited for though he is gone. Null: all who are to go will. */
export function memberThatMustStay(table: MemberTable, changes: readonly Change[]): string | null {
  const { next, changes: inProgress, layouts } = table.transitions
  // Whether somebody may be removed depends on who is removed with him.
  const [now, all] = [layouts.at(-1) ?? next, [...inProgress, ...withReplacements(table, changes)]]
  const { ringMembers } = layoutAfter(now, all)
  // It may be for this transition or for the next.
  const [removed, removedLater] = [removedBy(all, now), removedBy(changes, next)]
  const isStaying = (change: Change): boolean =>
    change.type === 'remove'
      ? !removed.has(change.name) || (changes.includes(change) && !removedLater.has(change.name))
      : change.type === 'leave' && ringMembers.some(({ name }) => name === change.name)
  // One more removal may be the one by which an earlier one does not count any more.
  const isRemoval = changes.some(({ type }) => type === 'remove')
  return (isRemoval ? all : changes).find(isStaying)?.name ?? null
}

/** Who is to change must be there. Null: all are. */
export function unknownIn({ names }: MemberTable, changes: readonly Change[]): string | null {
  return changes.find(({ type, name }) => type !== 'join' && !names.includes(name))?.name ?? null
}
