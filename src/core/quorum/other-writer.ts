// Decides whether a change of a bucket's `standby` has stopped the *other writer*: the mirror once the bucket is no
// standby, and the clients once it is one (`core/membership/standby.ts`).
//
// A member that has the change refuses that writer's requests, and as a replica or fallback it refuses the members that
// lack the change. So the other writer goes on only if the members that lack it can meet its W for some partition among
// themselves. A majority of the members is neither needed to prevent that, nor always enough.

import type { BucketSettings } from '../membership/bucket-settings.ts'
import type { Ring } from '../ring/ring.ts'
import { effectiveQuorum } from './level.ts'

type Settings = Pick<BucketSettings, 'n' | 'w' | 'sloppy' | 'conflict' | 'standby'>

/**
 * The quorum of the writer that these settings exclude. A mirror always writes a majority of the primary replicas, and
 * so does every writer of an atomic bucket. A client that asks for less than the bucket's quorum is not counted, or every
 * change would need every member.
 */
export function quorumOfOtherWriter({ w, sloppy, conflict, standby }: Settings): Pick<Settings, 'w' | 'sloppy'> {
  return standby && conflict !== 'atomic' ? { w, sloppy } : { w: 'quorum', sloppy: false }
}

/** Whether the members other than `unreached` stop the other writer, among both the old and the new replicas of a move. */
export function stopsOtherWriter(ring: Ring, settings: Settings, unreached: readonly string[]): boolean {
  if (unreached.length === 0) return true
  const { w, sloppy } = quorumOfOtherWriter(settings)
  return ring.partitionIds(settings.n).every((partition) => {
    const { readers, others } = ring.quorumsOf(partition)
    const fallbacks = sloppy ? ring.fallbacks(partition) : []
    return [readers, others ?? readers].every((primaries) => {
      const willing = [...primaries, ...fallbacks].filter((member) => unreached.includes(member))
      return willing.length < effectiveQuorum(w, primaries.length)
    })
  })
}
