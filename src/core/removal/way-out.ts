// Chooses what to advise when a change is refused as unsafe. Force is the last resort: an operator who reads the
// refusal acts some time later, and a join that has committed by then has left its keys only on the new node.

import type { BucketTable } from '../membership/bucket-entries.ts'
import type { MemberRemoval } from '../membership/changes.ts'
import type { MemberTable } from '../membership/member-table.ts'
import { Ring } from '../ring/ring.ts'

/** The partitions of which only the removed members have a copy. */
export interface OnlyCopies {
  readonly partitions: number
  readonly factors: readonly number[]
  /** The configured buckets with those replication factors. */
  readonly buckets: readonly string[]
  /**
   * Whether the loss occurs only if the running change commits first, because until then the old replicas have all
   * these partitions.
   */
  readonly isAfterCommit: boolean
}

export type WayOut =
  /** The member is up. `isLast` says that no other member stays to take its data. */
  | { readonly type: 'leave'; readonly member: string; readonly isChanging: boolean; readonly isLast: boolean }
  /** The member is up, and is already leaving. */
  | { readonly type: 'wait'; readonly member: string }
  /** The members are down. The removal may be safe once the members in `alsoDown` are back. */
  | {
      readonly type: 'restart-or-force'
      readonly members: readonly string[]
      readonly alsoDown: readonly string[]
      readonly onlyCopies: OnlyCopies
    }
  /** Force would not help. */
  | { readonly type: 'add-member' }

export interface WayOutFacts {
  readonly table: MemberTable
  readonly up: readonly string[]
  /** The replication factors in use. */
  readonly factors: readonly number[]
  readonly configured: BucketTable
}

/** Chooses the advice for a refused change. `pending` are the removals that the change would set off. */
export function wayOutOf(
  facts: WayOutFacts,
  requested: readonly MemberRemoval[],
  pending: readonly MemberRemoval[],
): WayOut {
  const { step, leaving, next, removed } = facts.table.transitions
  const member = requested.find(({ name }) => facts.up.includes(name))?.name
  if (member !== undefined) {
    if (leaving.includes(member)) return { type: 'wait', member }
    const isLast = next.ringMembers.every(({ name }) => name === member || leaving.includes(name))
    return { type: 'leave', member, isChanging: step !== 'committed', isLast }
  }
  const forcible = requested.length > 0 ? requested.filter(({ isForced }) => !isForced) : pending
  if (forcible.length === 0) return { type: 'add-member' }
  const gone = [...requested, ...pending].map(({ name }) => name)
  const alsoDown = facts.table.names.filter(
    (name) => !facts.up.includes(name) && !gone.includes(name) && !removed.has(name),
  )
  const members = forcible.map(({ name }) => name)
  return { type: 'restart-or-force', members, alsoDown, onlyCopies: onlyCopiesOn(facts, gone) }
}

function onlyCopiesOn({ table, factors, configured }: WayOutFacts, gone: readonly string[]): OnlyCopies {
  const { transitions, params } = table
  const { layouts, next, step, removed } = transitions
  const isCutover = step === 'cutover'
  const ring = new Ring(layouts, params.partitions, step === 'committed' ? null : { layout: next, isRead: isCutover })
  const isGone = (name: string): boolean => gone.includes(name) || removed.has(name)
  const lost = factors.flatMap((n) =>
    ring.allQuorums(n).flatMap(({ readers, others }) => {
      if (!readers.every(isGone) || !readers.some((name) => gone.includes(name))) return []
      const survivors = (others ?? []).filter((name) => !isGone(name))
      if (!isCutover && survivors.some((name) => transitions.hasAllData(name))) return []
      return [{ n, isAfterCommit: isCutover && survivors.length > 0 }]
    }),
  )
  const lostFactors = [...new Set(lost.map(({ n }) => n))].sort((a, b) => a - b)
  const buckets = [...configured].filter(([, { settings }]) => lostFactors.includes(settings.n)).map(([name]) => name)
  return {
    partitions: lost.length,
    factors: lostFactors,
    buckets: buckets.sort(),
    isAfterCommit: lost.every(({ isAfterCommit }) => isAfterCommit),
  }
}
