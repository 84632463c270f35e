// What the nodes do without being asked. Gossip and the periodic checks are taken to be instant, so `settle` runs them
// after every step. Acknowledgements and anti-entropy take time, so they are steps of their own.

import type { MemberTable } from '../../src/core/membership/member-table.ts'
import { type Proposer, withNewsOfRemoved, withOverdueRemovals } from '../../src/core/membership/proposals.ts'
import { membersToSyncWith, passNote, removalsToCheck } from '../../src/dynamo/cluster/removal-check.ts'
import { BrokenRule, bucketWith, type Node, SIDES, type State } from './state.ts'
import { dropMovedCopies, ringIn, syncFrom } from './writes.ts'

const ROUNDS_MAX = 50

export function proposerOf(state: State, name: string): Proposer {
  return { name, reaches: (member) => state.areLinked(name, member) }
}

export function peersOf(state: State, name: string): string[] {
  return [...state.nodes.keys()].filter((other) => state.areLinked(name, other))
}

/** The settings that the node and those that it reaches count in a removal. */
export function bucketsAt(state: State, name: string): ReturnType<typeof bucketWith>[] {
  const levels = peersOf(state, name).flatMap((peer) => [state.node(peer).w, ...state.node(peer).formerW])
  return [...new Set(levels)].map(bucketWith)
}

/** Gives the node a new table. Returns whether it differs from the one that it had. */
export function adopt(state: State, name: string, table: MemberTable): boolean {
  const before = state.node(name).table
  if (table === before || table.revision === before.revision) return false
  const { transitions } = table
  const isFirstToCommit = state.nodes.values().every((node) => layoutsIn(node.table) < layoutsIn(table))
  state.update(name, { table })
  for (const member of transitions.removed)
    if (transitions.isBeingRemoved(member) && !state.removalsBegun.has(member))
      state.removalsBegun.set(member, state.areLinked(name, member) ? 'up' : 'away')
  if (isFirstToCommit) dropMovedCopies(state, table)
  return true
}

function layoutsIn({ transitions }: MemberTable): number {
  return transitions.layouts.length
}

export async function settle(state: State): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    while (gossip(state));
    if (!(await proposeWhatIsDue(state))) return checkRemovals(state)
  }
  throw new BrokenRule(5, 'the nodes never stop changing their tables')
}

/** Returns whether any node has learned something. */
function gossip(state: State): boolean {
  let hasNews = false
  for (const side of SIDES) {
    const names = state.on(side)
    for (const to of names) for (const from of names) if (from !== to && tell(state, from, to)) hasNews = true
  }
  return hasNews
}

function tell(state: State, from: string, to: string): boolean {
  const sender = state.nodes.get(from)
  const receiver = state.nodes.get(to)
  if (!sender || !receiver) return false
  const merged = receiver.table.merge(sender.table)
  if (merged === 'foreign-cluster') throw new BrokenRule(3, `${from} and ${to} have become two clusters`)
  // A node that has left or was removed is refused, and exits.
  if (!receiver.table.member(from) && !merged.member(from))
    return receiver.table.member(to) ? state.nodes.delete(from) : false
  if (sender.wVersion > receiver.wVersion) adoptW(state, to, sender)
  if (!receiver.table.transitions.isBeingRemoved(from)) return adopt(state, to, merged)
  const isNeeded = merged !== receiver.table && awaitedRemoved(state, to).includes(from)
  return isNeeded && adopt(state, to, withNewsOfRemoved(receiver.table, to, sender.table))
}

export function adoptW(state: State, name: string, { w, wVersion }: Pick<Node, 'w' | 'wVersion'>): void {
  state.update(name, { w, wVersion })
}

/** Lets the first node that has something to propose do so. Returns whether there was one. */
async function proposeWhatIsDue(state: State): Promise<boolean> {
  for (const { name, place, table } of state.nodes.values()) {
    if (place === 'dead') continue
    if (adopt(state, name, withOverdueRemovals(table, proposerOf(state, name)))) return true
  }
  return false
}

function awaitedRemoved(state: State, name: string): readonly string[] {
  const { transitions } = state.node(name).table
  return removalsToCheck(transitions).filter((one) => one !== name && !state.passed.has(passNote(transitions, one)))
}

/** The check of each removal when it takes effect, which needs all participants. It is where rule 2 is decided. */
function checkRemovals(state: State): void {
  for (const { name, table } of state.nodes.values()) {
    const { transitions } = table
    const { reaches } = proposerOf(state, name)
    const awaited = awaitedRemoved(state, name)
    if (awaited.length === 0 || !transitions.participants.every(reaches)) continue
    const buckets = bucketsAt(state, name)
    const isForced = (removal: { readonly isForced: boolean }): boolean => removal.isForced
    const needed = membersToSyncWith({ transitions, ring: ringIn(table), buckets, isForced, reaches })
    for (const member of awaited.filter((one) => !needed.includes(one))) {
      if (reaches(member) && state.removalsBegun.get(member) === 'up' && !state.named.has(member))
        state.breakRule(2, `${member} is up and goes without a handover, although no removal named it`)
      state.passed.add(passNote(transitions, member))
    }
  }
}

/** Lets the node acknowledge the current step of a transition, after the syncs that it needs. Returns whether it could. */
export function acknowledge(state: State, name: string): boolean {
  const node = state.nodes.get(name)
  if (!node || node.place === 'dead' || !node.table.transitions.waitingFor.includes(name)) return false
  const { table } = node
  if (table.transitions.step === 'streaming') {
    const sources = [...table.transitions.participants, ...awaitedRemoved(state, name)]
    const serves = (source: string): boolean =>
      state.areLinked(name, source) && state.node(source).table.digest === table.digest
    if (!sources.every(serves)) return false
    syncFrom(state, name, sources)
  }
  return adopt(state, name, table.moved(table.transitions.acknowledge(name)))
}

/** Runs the transitions as far as they get. Returns whether any node could acknowledge. */
export async function finishTransitions(state: State): Promise<boolean> {
  let hasMoved = false
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const acknowledged = [...state.nodes.keys()].filter((name) => acknowledge(state, name))
    if (acknowledged.length === 0) return hasMoved
    hasMoved = true
    await settle(state)
  }
  throw new BrokenRule(5, 'the transitions never end')
}

/** Every node syncs with all that it reaches. */
export function runAntiEntropy(state: State): void {
  for (const { name, table } of state.nodes.values()) {
    const sources = peersOf(state, name).filter((peer) => state.node(peer).table.digest === table.digest)
    syncFrom(state, name, sources)
  }
}
