// Decides whether a cursor has expired, and names the cause. A consumer may act on `too-old` by deleting what the bucket
// no longer has, so that cause is given only if a rollback and lost keys are ruled out.

import type { Replicas } from '../../dynamo/coordinator/replicas/replicas.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { MemberTable } from '../../core/membership/member-table.ts'
import type { RunPosition } from '../../support/protocol/history-messages.ts'
import { feedQuorumsOf } from './feed-quorums.ts'
import type { ClockTable, ReplicaClocks } from './replica-clocks.ts'
import { checkWatermarks, type Members, tagOf, type Watermarks } from './rollbacks.ts'

export interface Expired {
  readonly type: 'cursor-expired'
  /** `lost-keys` is a cursor that is too old, in a bucket that may have lost keys since. `cleared` includes a deleted bucket. */
  readonly cause: 'too-old' | 'rollback' | 'cleared' | 'lost-keys' | 'unknown'
}

export type Refusal = Expired | { readonly type: 'not-serving'; readonly detail: string }

export interface ExpiryDeps {
  readonly replicas: Pick<Replicas, 'reachable'>
  readonly replicaClocks: Pick<ReplicaClocks, 'current'>
  readonly memberTable: () => MemberTable | null
  /** Whether a loss may include keys of the bucket. `all` also counts the losses that were accepted. */
  readonly hasLostKeys: (view: ClusterView, stored: string, among: 'open' | 'all') => boolean
}

interface Query {
  readonly view: ClusterView
  readonly stored: string
  readonly timeoutMs: number
}

/** More than the sum of all members' generations, so that a new layout outweighs them in `Members.version`. */
const LAYOUT_WEIGHT = 2 ** 24

/** The current reports of the members that answer, apart from those that have `failed` already. */
export async function askAllMembers(
  { replicas, replicaClocks }: ExpiryDeps,
  { view, stored, timeoutMs }: Query,
  failed: ReadonlySet<string> = new Set(),
): Promise<Map<string, ClockTable>> {
  const asked = view.ring.members.filter((member) => !failed.has(member) && replicas.reachable(member))
  const tables = new Map<string, ClockTable>()
  await Promise.all(
    asked.map(async (member) => {
      const table = await replicaClocks.current(member, view, stored, timeoutMs / 2)
      if (table !== null) tables.set(member, table)
    }),
  )
  return tables
}

/** Sums up the reports. A member answers only if it agrees with `view` on all storages, including its own. */
export function membersOf(deps: ExpiryDeps, view: ClusterView, tables: ReadonlyMap<string, ClockTable>): Members {
  const storages = new Set<string>()
  const histories = new Map<string, readonly RunPosition[]>()
  for (const member of view.ring.members) {
    const storage = tagOf(view.storageOf(member) ?? '')
    const runs = tables.get(member)?.runs
    storages.add(storage)
    if (runs) histories.set(storage, runs)
  }
  const generations = deps.memberTable()?.members.reduce((sum, { generation }) => sum + generation, 0) ?? 0
  return { version: view.ring.layoutCount * LAYOUT_WEIGHT + generations, storages, histories }
}

/** Why the consumer cannot continue from a cursor with these watermarks, or null if it can. */
export function refusalOf(
  deps: ExpiryDeps,
  { view, stored }: Query,
  watermarks: Watermarks,
  members: Members,
  isTooOld: boolean,
): Refusal | null {
  const { intact, undone, unchecked } = checkWatermarks(watermarks, members)
  const { size, scan } = feedQuorumsOf(view, stored)
  // A node that is alone may be the only old copy, which its peers will refuse. The cursor is then still good.
  if (undone > 0 && members.histories.size === 1 && size > 1)
    return {
      type: 'not-serving',
      detail: 'the cursor is newer than this node’s data, and no other member has answered',
    }
  if (undone > 0) return { type: 'cursor-expired', cause: 'rollback' }
  if (!isTooOld) return null
  // Every loss ends a storage, so an accepted one is from before the cursor if all the cursor's storages remain.
  const among = watermarks.marks.every(({ storage }) => members.storages.has(storage)) ? 'open' : 'all'
  if (deps.hasLostKeys(view, stored, among)) return { type: 'cursor-expired', cause: 'lost-keys' }
  // A strict write is on more replicas than are unchecked, so one of the others would show that it was undone.
  const isRollbackRuledOut = intact > 0 && unchecked <= size - scan
  return { type: 'cursor-expired', cause: isRollbackRuledOut ? 'too-old' : 'unknown' }
}
