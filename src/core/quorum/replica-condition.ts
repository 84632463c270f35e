// Classifies a replica by the answer that it gave in a failed round.

/**
 * A `silent` replica is connected, but has not answered. An `unsettled` replica disagrees with the coordinator about
 * the members or the bucket's settings.
 */
export type ReplicaCondition = 'up' | 'unreachable' | 'silent' | 'rebuilding' | 'not-serving' | 'full' | 'unsettled'

export interface MemberInCondition {
  readonly node: string
  readonly condition: ReplicaCondition
}

const CONDITIONS: ReadonlyMap<string, ReplicaCondition> = new Map([
  ['unreachable', 'unreachable'],
  ['failed', 'silent'],
  ['filling', 'rebuilding'],
  ['refused:storage-full', 'full'],
  ['refused:hints-full', 'full'],
  ['refused:not-serving', 'not-serving'],
  ['refused:stale-members', 'unsettled'],
  ['refused:stale-settings', 'unsettled'],
  ['refused:not-home', 'unsettled'],
])

/** Any answer that is not listed comes from a replica that works, even one that refuses a ballot or a touch. */
export function conditionOfAnswer(answer: string): ReplicaCondition {
  return CONDITIONS.get(answer) ?? 'up'
}

export function countUp(members: readonly MemberInCondition[]): number {
  return members.filter(({ condition }) => condition === 'up').length
}
