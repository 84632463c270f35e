// Lost disks. A node dies with its disk, returns with an empty one under its old name, and then rebuilds (`syncs.ts`).

import { RemovalNotes } from '../../../src/core/removal/notes.ts'
import { membersGivenUp } from '../../../src/core/removal/replacements.ts'
import { adopt } from './background.ts'
import { bitsOf, identityOf, type State, type Write } from './state.ts'
import { idOf, ringIn } from './writes.ts'

/** G1 tolerates one lost disk between two repairs. */
export function mayLoseDisk(state: State): boolean {
  return state.lossesLeft > 0 && state.nodes.values().every(({ disk }) => disk === 'intact')
}

export function loseDisk(state: State, name: string): boolean {
  const lost = bitsOf([name])
  state.writes = state.writes.flatMap((write) => {
    if ((write.holders & lost) === 0) return [write]
    const left = { ...write, holders: write.holders & ~lost }
    return mustSurvive(state, name, left) ? [left] : []
  })
  state.update(name, { place: 'dead', disk: 'empty', notes: RemovalNotes.NONE, namedInRemovalAt: 0 })
  state.lossesLeft--
  return true
}

/** Whether rule 1 still covers a write that has lost its copy on `loser`. */
function mustSurvive(state: State, loser: string, { partition, holders }: Write): boolean {
  const { table } = state.node(loser)
  const { step, waitingFor, participants } = table.transitions
  const ring = ringIn(table)
  const id = idOf(partition)
  // Until the cutover, an added change may choose other new replicas, so only the old ones count towards G1's limit.
  const counted = holders & bitsOf(step === 'cutover' ? ring.primaries(id) : ring.quorumsOf(id).readers)
  if (counted === 0) return false
  const removed = [...state.nodes.values()].flatMap((node) => [...membersGivenUp(node.table)])
  if ((counted & ~bitsOf(removed)) !== 0) return true
  // E12 excuses a write that only removed members hold. But the repeated check must save it if `loser` was still
  // receiving it, and was not alone in seeing that they were up.
  const isReceiving = step === 'streaming' && waitingFor.includes(loser) && ring.isArriving(id, loser)
  return isReceiving && participants.every((member) => state.areLinked(loser, member))
}

/** Starts the node on its empty disk. It takes its tables from a member, so it needs one that lists it. */
export function returnEmpty(state: State, name: string): boolean {
  const peer = state.nodes.values().find(({ place, table }) => place === 'near' && table.member(name) !== undefined)
  if (!peer) return false
  const table = peer.table.announce(identityOf(name, peer.table.member(name)?.zone ?? '', 1 + state.lossesLeft))
  if (table === 'unknown-member') return false
  const { w, wVersion } = peer
  state.update(name, { place: 'near', disk: 'rebuilding', table: peer.table, w, wVersion, lowestW: w })
  return adopt(state, name, table)
}
