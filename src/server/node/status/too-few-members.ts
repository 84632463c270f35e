// Finds a ring with fewer members than a bucket's n. Such a bucket has one replica on each member, so it survives fewer
// failures than it was configured for.
//
// This finding and those of `doubtful-zones.ts` follow from what every member knows, so no member sends them to another.

import { type Finding, finding, type MayName } from '../../../core/findings.ts'
import type { BucketTable } from '../../../core/membership/bucket-entries.ts'
import { named } from '../../../core/name-list.ts'
import type { MemberStatus } from '../../../support/schemas/status.ts'
import type { ClusterState } from '../api.ts'
import { howToJoin, stayingIn } from './ring-members.ts'

export interface BucketsInUse {
  readonly configured: BucketTable
  /** The replication factors of the buckets that are configured or hold keys. */
  readonly factors: readonly number[]
}

/** The finding is the same for every reader, except that it names only the buckets that `mayName` allows. */
export function tooFewMembers(state: ClusterState, { configured, factors }: BucketsInUse, mayName: MayName): Finding[] {
  const inRing = state.members.filter(({ name }) => !state.change?.joining.includes(name))
  const size = inRing.length
  const staying = stayingIn(state)
  const n = Math.max(0, ...factors)
  if (size < 2 || size >= n || staying.length >= n) return []
  const names = [...configured]
    .filter(([name, { settings }]) => settings.n === n && mayName(name))
    .map(([name]) => JSON.stringify(name))
  const which = names.length > 0 ? named(names.sort()) : 'some buckets'
  const hosts = new Set(staying.map(({ host }) => host)).size
  const missing = n - hosts
  const where = hosts === staying.length ? '' : `, ${missing === 1 ? '' : 'each '}on a host of its own,`
  return [
    finding(
      'too-few-members',
      `The cluster has ${size} members, fewer than the n=${n} of ${which}. Each such key has only ${size} replicas, so a quorum survives ${failuresSurvived(inRing)}.`,
      `Start ${missing === 1 ? 'another node' : `${missing} more nodes`}${where} with ${howToJoin(staying)}.`,
    ),
  ]
}

/** Each member has one replica. The members of a host fail together, and the largest hosts may fail first. */
function failuresSurvived(members: readonly MemberStatus[]): string {
  const sizes = [...Map.groupBy(members, ({ host }) => host).values()].map(({ length }) => length)
  let lost = 0
  const failures = sizes.sort((a, b) => b - a).findIndex((size) => 2 * (lost += size) >= members.length)
  const failure = sizes.length === members.length ? 'failure' : 'host failure'
  if (failures === 0) return `no ${failure}`
  return failures === 1 ? `1 ${failure}` : `${failures} ${failure}s`
}
