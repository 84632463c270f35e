// Remembers which members have received all their data in the running transition. Each of them keeps a complete copy,
// because every later write needs W among the new replicas too. So the loss of the old replicas loses no key.
//
// The member table does not keep this information, because a change to the transition or a reopening voids every
// acknowledgement. So each member keeps its own record. A member that has missed an acknowledgement reports a loss, and
// its report reaches all members.

import type { PartitionId } from '../ring/partition.ts'
import type { RingLayout } from '../ring/placement.ts'
import { Ring } from '../ring/ring.ts'
import type { RingMember } from '../ring/shares.ts'
import type { MemberTable } from './member-table.ts'

/** A `RingLayout` in the form of JSON. */
interface Target {
  readonly ringMembers: readonly RingMember[]
  readonly successors: readonly (readonly [string, string])[]
}

export interface Handovers {
  readonly transition: number
  /** The layouts that the transition has aimed at, in order. */
  readonly targets: readonly Target[]
  /** By storage identity, the index of the latest target for which that storage had all data. */
  readonly received: Readonly<Record<string, number>>
}

/** The member that keeps the record. */
export interface Observer {
  readonly name: string
  readonly isRebuilding: boolean
  /**
   * Whether the member has an empty directory and has had no member table before, so that no member has synced with it.
   */
  readonly isNew: boolean
}

/**
 * Records the handovers that the table proves. Call it for every new member table. Returns null while there is nothing
 * to remember.
 */
export function updatedHandovers(before: Handovers | null, table: MemberTable, observer: Observer): Handovers | null {
  const { step, layouts, next } = table.transitions
  if (step === 'committed') return null
  const kept = before?.transition === layouts.length ? before : null
  const receivers = receiversIn(table, observer)
  if (kept === null && receivers.length === 0) return null

  const targets = [...(kept?.targets ?? [])]
  const target: Target = { ringMembers: next.ringMembers, successors: [...(next.successors ?? [])] }
  if (JSON.stringify(targets.at(-1)) !== JSON.stringify(target)) targets.push(target)
  const received = { ...kept?.received }
  for (const name of receivers) received[table.storageOf(name) ?? name] = targets.length - 1
  return { transition: layouts.length, targets, received }
}

/** Returns the members that, according to the table, have all the data that the old replicas had. */
function receiversIn(table: MemberTable, observer: Observer): readonly string[] {
  const { step, layout, participants, waitingFor, removals } = table.transitions
  // A member that has had another storage may still be rebuilding, unless it has acknowledged this step.
  const isIntact = (name: string): boolean => {
    const isObserver = name === observer.name
    if (isObserver && observer.isRebuilding) return false
    return table.member(name)?.generation === 1 || !waitingFor.includes(name)
  }
  if (step === 'cutover') return participants.filter(isIntact)

  // A new replica also acknowledges if its source is being removed or has lost its data.
  const wasIntactSource = (name: string): boolean =>
    name === observer.name && observer.isNew ? table.member(name)?.generation === 2 : isIntact(name)
  if (removals.length > 0 || !layout.ringMembers.every(({ name }) => wasIntactSource(name))) return []
  return participants.filter((name) => !waitingFor.includes(name) && isIntact(name))
}

/** Returns a test for whether a new replica that still takes part in the transition has a whole copy of a partition. */
export function isHandedOverIn(handovers: Handovers | null, table: MemberTable): (partition: PartitionId) => boolean {
  const { layouts, participants } = table.transitions
  if (handovers?.transition !== layouts.length) return () => false
  const rings = handovers.targets.map(
    (target) => new Ring(layouts, table.params.partitions, { layout: layoutOf(target), isRead: false }),
  )
  return (partition) =>
    participants.some((name) => {
      const since = handovers.received[table.storageOf(name) ?? name]
      // A member has missed writes if some later target has placed the partition elsewhere.
      return since !== undefined && rings.slice(since).every((ring) => ring.isArriving(partition, name))
    })
}

function layoutOf({ ringMembers, successors }: Target): RingLayout {
  return { ringMembers, successors: new Map(successors) }
}
