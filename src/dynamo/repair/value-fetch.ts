// Asks the other primary replicas for a value that this node cannot read from its own disk. They answer from their own
// copies only, so that two damaged replicas do not wait for each other.

import { type Dot, sameDot } from '../../core/causality/dot.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { race } from '../../errors.ts'
import { isValueOf } from '../storage/values/value-files.ts'
import type { Fetched, Located } from '../storage/values/value-reader.ts'

export interface ValueFetchDeps {
  readonly clusterView: () => ClusterView | null
  /** Resolves with the member's key state and whether it has seen the dot, or with null if it does not answer. */
  readonly read: (
    member: string,
    name: KeyName,
    dot: Dot,
  ) => Promise<{ readonly keyState: KeyState | null; readonly hasSeen: boolean } | null>
}

const PRECEDENCE = ['expired', 'unknown', 'replaced'] as const

/** Resolves with the first intact copy of the value, or else with the reason why no replica supplied one. */
export async function fetchValue({ clusterView, read }: ValueFetchDeps, { name, dot, ref }: Located): Promise<Fetched> {
  const view = clusterView()
  if (view === null) return 'unknown'
  const ask = async (member: string): Promise<Fetched> => {
    const answer = await read(member, name, dot)
    if (answer === null) return 'unknown'
    const version = answer.keyState?.versions.find((one) => sameDot(one.dot, dot))
    if (version === undefined) return answer.hasSeen ? 'replaced' : 'lost'
    if (isExpiryMarker(version)) return 'expired'
    const bytes = isReferenced(version) ? undefined : version.content?.bytes
    return bytes && isValueOf(ref, bytes) ? bytes : 'lost'
  }
  const asked = view.ring
    .primaries(name.partition)
    .filter((member) => member !== view.self && view.participants.includes(member))
    .map(ask)
  const bestAnswer = Promise.all(asked).then(bestOf)
  // An intact copy wins the race at once. Any other answer waits for the rest.
  const copyOrBestAnswer = async (answer: Promise<Fetched>): Promise<Fetched> =>
    typeof (await answer) === 'string' ? bestAnswer : answer
  return await race([...asked.map(copyOrBestAnswer), bestAnswer])
}

/**
 * Combines the replicas' answers. The value is lost only if every replica has answered, and none knows what became of
 * it.
 */
function bestOf(answers: readonly Fetched[]): Fetched {
  const copy = answers.find((one) => typeof one !== 'string')
  return copy ?? PRECEDENCE.find((reason) => answers.includes(reason)) ?? 'lost'
}
