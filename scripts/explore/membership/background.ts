// What the nodes do without being asked. Gossip and the periodic checks are taken to be instant, so `settle` runs them
// after every step. Acknowledgements and anti-entropy take time, so they are steps of their own (`syncs.ts`).

import { type Change, replacementOf } from '../../../src/core/membership/changes.ts'
import { namesInRemoval, withNewsOfRemoved } from '../../../src/core/removal/disputes.ts'
import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import { withOverdueRemovals } from '../../../src/core/membership/proposals.ts'
import type { Proposer } from '../../../src/core/membership/proposer.ts'
import { withReopeningStep } from '../../../src/core/membership/reopening.ts'
import {
  dueRemovals,
  membersTakenForDead,
  withoutLeftoverRemovals,
  withReturns,
} from '../../../src/core/removal/replacements.ts'
import type { MemberCondition } from '../../../src/core/removal/prediction.ts'
import { lowerLevel } from '../../../src/core/quorum/level.ts'
import {
  awaitedRemoved,
  checkRemovals,
  countsAsForced,
  type RemovalView,
  updatedNotes,
} from '../../../src/core/removal/check.ts'
import { type GuardFacts, judge, type Decision } from '../../../src/core/removal/decision.ts'
import type { AbsenceReply } from '../../../src/support/protocol/removal-messages.ts'
import { BrokenRule, bucketWith, type Node, SIDES, type State } from './state.ts'
import { dropMovedCopies, ringIn } from './writes.ts'

export const ROUNDS_MAX = 50

export function proposerOf(state: State, name: string): Proposer {
  return {
    name,
    reaches: (member) => state.areLinked(name, member),
    replicationFactors: () => [bucketWith('quorum').n],
  }
}

export function peersOf(state: State, name: string): string[] {
  return [...state.nodes.keys()].filter((other) => state.areLinked(name, other))
}

/** The settings that the node and those that it reaches count in a removal. */
export function bucketsAt(state: State, name: string): ReturnType<typeof bucketWith>[] {
  const levels = peersOf(state, name).map((peer) => state.node(peer).lowestW)
  return [...new Set(levels)].map(bucketWith)
}

/** What the guard of this node finds when it asks the others. */
export function factsAt(state: State, name: string): GuardFacts {
  const { table } = state.node(name)
  const up = table.names.filter((member) => state.areLinked(name, member))
  const conditionOf = (member: string): MemberCondition => {
    if (!up.includes(member)) return 'away'
    return state.node(member).disk === 'intact' ? 'complete' : 'rebuilding'
  }
  return {
    table,
    by: proposerOf(state, name),
    conditions: new Map(table.names.map((member) => [member, conditionOf(member)])),
    up,
    buckets: bucketsAt(state, name),
    isForced: (removal) => countsAsForced(viewAt(state, name), removal),
  }
}

export function decisionAt(state: State, name: string, changes: readonly Change[]): Promise<Decision> {
  return judge(factsAt(state, name), changes, () => Promise.resolve())
}

/** Gives the node a new table. Returns whether it differs from the one that it had. */
export function adopt(state: State, name: string, table: MemberTable): boolean {
  const before = state.node(name).table
  if (table === before || table.revision === before.revision) return false
  // A node exits if the others have taken back a transition that it has committed.
  if (layoutsIn(table) < layoutsIn(before)) return state.nodes.delete(name)
  const { transitions } = table
  const isFirstToCommit = state.nodes.values().every((node) => layoutsIn(node.table) < layoutsIn(table))
  state.update(name, { table })
  noteRemovalOfSelf(state, name, table)
  for (const member of transitions.removed)
    if (transitions.isBeingRemoved(member) && !state.removalsBegun.has(member))
      state.removalsBegun.set(member, state.areLinked(name, member) ? 'up' : 'away')
  if (isFirstToCommit) {
    const remaining = before.transitions.participants.filter((member) => !state.named.has(member))
    dropMovedCopies(state, table, (id) => remaining.filter((member) => ringIn(before).isPrimary(id, member)))
    checkNewcomers(state, before, table)
  }
  return true
}

/** Checks rule 7 when `after` has committed the transition that was running in `before`. */
function checkNewcomers(state: State, before: MemberTable, after: MemberTable): void {
  const { changes } = before.transitions
  const isRemoved = (name: string): boolean => [before, after].some(({ transitions }) => transitions.removed.has(name))
  for (const change of changes) {
    const { type, name } = change
    const hasPlace = after.transitions.mayPropose(name)
    if (type === 'join' && hasPlace && !before.transitions.mayPropose(name) && isRemoved(name))
      state.breakRule(7, `${name} takes over partitions, although it was removed first`)
    if (type !== 'leave' || hasPlace || isRemoved(name) || before.isWrittenOff(name)) continue
    const leaves = changes.filter((other) => other.type === 'leave' && other.name === name)
    if (leaves.every((leave) => isRemoved(replacementOf(leave) ?? '')))
      state.breakRule(7, `${name} leaves, although its replacement was removed first`)
  }
}

function noteRemovalOfSelf(state: State, name: string, seen: MemberTable): void {
  const { table } = state.node(name)
  if (namesInRemoval(seen.transitions, table.transitions, name))
    state.update(name, { namedInRemovalAt: layoutsIn(table) })
}

function layoutsIn({ transitions }: MemberTable): number {
  return transitions.layouts.length
}

export async function settle(state: State): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    while (gossip(state));
    updateNotes(state)
    if (!(await proposeWhatIsDue(state)) && !runChecks(state)) return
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
  if (!receiver.table.transitions.ignores(from, sender.table.transitions)) return adopt(state, to, merged)
  noteRemovalOfSelf(state, to, sender.table)
  return false
}

export function adoptW(state: State, name: string, { w, wVersion }: Pick<Node, 'w' | 'wVersion'>): void {
  const node = state.node(name)
  state.update(name, { w, wVersion, lowestW: lowerLevel(w, node.lowestW, bucketWith(w).n) })
}

/** Lets the first node that has something to propose do so. Returns whether there was one. */
async function proposeWhatIsDue(state: State): Promise<boolean> {
  for (const { name, place, table } of state.nodes.values()) {
    if (place === 'dead') continue
    const by = proposerOf(state, name)
    const returned = membersTakenForDead(table).filter(by.reaches)
    // An operator forces a replacement for a member that is gone.
    for (const member of returned) if (!table.transitions.removed.has(member)) state.forced.delete(member)
    if (adopt(state, name, withReturns(table, by, returned))) return true
    if (adopt(state, name, withoutLeftoverRemovals(table, by))) return true
    if (adopt(state, name, withReopeningStep(table, by))) return true
    if (adopt(state, name, withOverdueRemovals(table, by))) return true
    if (table.transitions.step === 'committed' || dueRemovals(table).length === 0) continue
    const { refusal, apply } = await decisionAt(state, name, [])
    if (refusal === null && adopt(state, name, apply(table))) return true
  }
  return false
}

export function viewAt(state: State, self: string): RemovalView {
  const { table, notes } = state.node(self)
  return { self, table, notes, reaches: (member) => member !== self && state.areLinked(self, member) }
}

function updateNotes(state: State): void {
  for (const { name, place, notes } of state.nodes.values())
    if (place !== 'dead') state.update(name, { notes: notesAt(state, name, notes) })
}

/** The model has no links to dead members, so every member that a node reaches answers its probe. */
function notesAt(state: State, name: string, notes: RemovalView['notes']): RemovalView['notes'] {
  const view = { ...viewAt(state, name), notes }
  return updatedNotes(view, view.reaches)
}

/**
 * Runs the check of removals on each node that reaches all participants. Returns whether a
 * node has taken over the table of a member that it needs.
 */
function runChecks(state: State): boolean {
  for (const { name, table } of state.nodes.values()) {
    const { participants } = table.transitions
    if (awaitedRemoved(viewAt(state, name)).length === 0) continue
    if (!participants.every((member) => state.areLinked(name, member))) continue
    const collected = participants.reduce((all, one) => all.merge(state.node(one).notes), state.node(name).notes)
    const view = { ...viewAt(state, name), notes: notesAt(state, name, collected) }
    const { needed, notes } = checkRemovals({ ...view, ring: ringIn(table), buckets: bucketsAt(state, name) })
    state.update(name, { notes })
    const awaited = awaitedRemoved(view)
    for (const member of awaited) if (!needed.includes(member)) notePass(state, name, member)
    for (const member of awaited.filter((one) => needed.includes(one) && view.reaches(one))) {
      const after = withNewsOfRemoved(table, name, state.node(member).table)
      if (after !== 'conflict' && adopt(state, name, after)) return true
    }
  }
  return false
}

/** Rule 2 is decided at a removal's first pass. A member that returns after that counts as away. */
function notePass(state: State, checker: string, member: string): void {
  if (state.removalsBegun.get(member) !== 'up' || state.named.has(member)) return
  if (state.areLinked(checker, member))
    state.breakRule(2, `${member} is up and goes without a handover, although no removal named it`)
  state.removalsBegun.set(member, 'away')
}

export function unreachableFrom(state: State, name: string): string[] {
  return state.node(name).table.names.filter((member) => !state.areLinked(name, member))
}

/** The node has just synced, unless one rebuilds. It has long missed those that it does not reach, and has room for their data. */
export function absenceReplyOf(state: State, name: string): AbsenceReply {
  const unreachable = unreachableFrom(state, name)
  return {
    type: 'absence',
    silentMs: Infinity,
    syncedMs: peersOf(state, name).every((peer) => state.node(peer).disk === 'intact') ? 0 : Infinity,
    unreachable,
    memory: { dataBytes: 0, freeBytes: 1 },
    disk: null,
  }
}
