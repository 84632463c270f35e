// The work that copies data: the steps of a transition, rebuilds and anti-entropy.

import { cutoverWaitsFor, successorsOf } from '../../../src/core/membership/cutover-rules.ts'
import { awaitedRemoved } from '../../../src/core/removal/check.ts'
import type { PartitionId } from '../../../src/core/ring/partition.ts'
import { haveAllSynced } from '../../../src/server/node/membership/survivor-sync.ts'
import { absenceReplyOf, adopt, peersOf, ROUNDS_MAX, settle, viewAt } from './background.ts'
import { BrokenRule, PARTITIONS, type State } from './state.ts'
import { idOf, lacksWritesOf, ringIn, syncFrom } from './writes.ts'

/** Lets the node acknowledge the current step of a transition, after the syncs that it needs. Returns whether it could. */
export function acknowledge(state: State, name: string): boolean {
  const node = state.nodes.get(name)
  if (!node || node.place === 'dead' || !node.table.transitions.waitingFor.includes(name)) return false
  const { table } = node
  const isReady = table.transitions.step === 'streaming' ? bootstrap(state, name) : handOver(state, name)
  return isReady && adopt(state, name, table.moved(table.transitions.acknowledge(name)))
}

function serves(state: State, source: string, name: string): boolean {
  return state.areLinked(name, source) && state.node(source).table.digest === state.node(name).table.digest
}

/** Syncs with every member that streaming or a rebuild needs. Returns whether all of them served. */
function bootstrap(state: State, name: string): boolean {
  const { participants } = state.node(name).table.transitions
  const removed = awaitedRemoved(viewAt(state, name))
  const sources = [...participants, ...removed]
  if (!sources.every((source) => serves(state, source, name))) return false
  if (participants.includes(name) && removed.some((source) => state.node(source).disk !== 'intact')) return false
  syncFrom(state, name, sources)
  state.update(name, { disk: 'intact' })
  return true
}

/** Lets the node's successors pull from it. Returns whether it may acknowledge the cutover. */
function handOver(state: State, self: string): boolean {
  const { table } = state.node(self)
  const cutover = { self, transitions: table.transitions, ring: ringIn(table) }
  const isIntact = (member: string): boolean => serves(state, member, self) && state.node(member).disk === 'intact'
  const hasCopy = (successor: string, partition: PartitionId): boolean =>
    isIntact(successor) && !lacksWritesOf(state, successor, self, partition)
  const held = Array.from({ length: PARTITIONS }, (_, partition) => idOf(partition))
  for (const partition of held)
    for (const successor of successorsOf(cutover, partition).filter(isIntact))
      if (!hasCopy(successor, partition)) syncFrom(state, successor, [self])
  return cutoverWaitsFor({ ...cutover, held, hasCopy, isIntact }).length === 0
}

/** Returns whether any rebuild has ended. */
function finishRebuilds(state: State): boolean {
  const rebuilding = state.nodes.values().find(({ disk }) => disk === 'rebuilding')
  return rebuilding !== undefined && bootstrap(state, rebuilding.name)
}

/** Returns whether any of these nodes could acknowledge. */
function acknowledgeAll(state: State, names: readonly string[]): boolean {
  let hasMoved = false
  for (const name of names) if (acknowledge(state, name)) hasMoved = true
  return hasMoved
}

export function finishStreaming(state: State): boolean {
  const streaming = [...state.nodes.keys()].filter((name) => state.node(name).table.transitions.step === 'streaming')
  return acknowledgeAll(state, streaming)
}

/** Runs the transitions as far as they get. A rebuild is slow, so it ends last. Returns whether anything happened. */
export async function finishTransitions(state: State): Promise<boolean> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    if (!acknowledgeAll(state, [...state.nodes.keys()]) && !finishRebuilds(state)) return round > 0
    await settle(state)
  }
  throw new BrokenRule(5, 'the transitions never end')
}

/** Every node syncs with all that it reaches. */
export function runAntiEntropy(state: State): void {
  finishRebuilds(state)
  for (const name of state.nodes.keys()) {
    const sources = peersOf(state, name).filter((peer) => serves(state, peer, name))
    syncFrom(state, name, sources)
  }
  for (const { name, table, w } of state.nodes.values()) {
    const replies = new Map(peersOf(state, name).map((peer) => [peer, absenceReplyOf(state, peer)]))
    if (table.transitions.step === 'committed' && haveAllSynced(table.names, replies, 0))
      state.update(name, { lowestW: w })
  }
}
