// Describes the work on this node that waits for an unreachable member or for the operator. As in `stalls.ts`, the first sentence says what
// is wrong, and the rest what to do.

import type { Change } from '../../../core/membership/changes.ts'
import { named } from '../../../core/name-list.ts'
import { pendingRemovals } from '../../../core/removal/replacements.ts'
import type { CutoverProof } from '../../../dynamo/repair/cutover-proof.ts'
import type { ControlPlane } from '../control-plane.ts'
import type { StorageLayer } from '../storage-layer.ts'

export function waitsOf(parts: StorageLayer & ControlPlane & { readonly cutoverProof: CutoverProof }): string[] {
  const { clusterViewCache, links, reachability, bootstrap, resync, buckets, membership, removedMembers } = parts
  const self = clusterViewCache.current()?.self
  if (self === undefined || !clusterViewCache.table) return []
  const { step, participants, waitingFor } = clusterViewCache.table.transitions
  const removals = pendingRemovals(clusterViewCache.table)
  const isConnecting = (name: string): boolean => links.lastHeardAt(name) === null && reachability.isNew(name)
  const wait = (work: string, members: readonly string[], removal: string): string[] => {
    const away = members.filter((name) => name !== self && !links.reachable(name) && !isConnecting(name))
    const dead = away.filter((name) => reachability.from(name) !== 'others')
    if (away.length === 0) return []
    if (dead.length === 0)
      return [`${work} is waiting for the link from ${self} to ${named(away)}. Repair the network between them.`]
    const { them, one, member } =
      dead.length === 1 ? { them: 'it', one: 'it', member: dead[0] } : { them: 'them', one: 'one', member: '<member>' }
    const advice = `If ${one} is gone for good, run "quorate cluster remove ${member}"${removal}.`
    return [`${work} is waiting for ${named(dead)}. Start ${them} or repair the network. ${advice}`]
  }
  const risky = ', which may need --force and then loses the writes that no other member has'
  const needsResync = resync.isActive && buckets.distinctSettings.some(({ durability }) => durability === 'memory')
  const forCutover = parts.cutoverProof.waitingFor
  const awaited = participants.filter((name) => waitingFor.includes(name) || forCutover.includes(name))
  const removedSuccessors = forCutover.filter((name) => !participants.includes(name))
  const neededRemoved = bootstrap.isActive ? removedMembers.needed : removedSuccessors
  return [
    // Before it acknowledges, a member syncs with every participant, also with one that has acknowledged.
    ...wait('A membership change', step === 'streaming' && bootstrap.isActive ? participants : awaited, ''),
    ...wait('A removal that could lose writes', neededRemoved, ' with --force'),
    ...removedMembers.inConflict.filter((name) => bootstrap.isActive && links.reachable(name)).map(describeConflict),
    ...membership.held.refused.flatMap((change) =>
      describeHeld(change, removals, (name) => name === self || links.reachable(name)),
    ),
    ...wait(`The rebuild of ${self}`, bootstrap.isWholeStorage ? participants : [], risky),
    ...wait(`The resync of ${self}`, needsResync ? resync.awaited : [], risky),
    ...parts.refusedJoin.warnings,
    ...links.clones.warnings,
  ]
}

function describeConflict(member: string): string {
  const advice = `Stop it and keep its directory. If the removal still waits, run "quorate cluster remove ${member}" with --force, which loses the writes that no other member has.`
  return `A removal is waiting for ${member}, which cannot hand over its data because it has stored a conflicting change. ${advice}`
}

function describeHeld({ type, name }: Change, removals: readonly Change[], isUp: (name: string) => boolean): string[] {
  const removed = (removals.find((removal) => isUp(removal.name)) ?? removals[0])?.name
  if (removed === undefined) return []
  const what = type === 'join' ? `The join of ${name}` : `The new weight or zone of ${name}`
  const why = isUp(removed)
    ? 'which is up. Upgrade all members, and the replacement becomes a handover.'
    : `which could lose writes. Start that member, or run "quorate cluster cancel ${removed}". If it is gone for good, run "quorate cluster remove ${removed} --force".`
  return [`${what} is waiting, because it would carry out the pending removal of ${removed}, ${why}`]
}
