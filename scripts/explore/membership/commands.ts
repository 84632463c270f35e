// The operator's commands and automatic removal, as one node carries them out. This file only gathers from the state what a
// real node gathers from its peers. Every decision is made by the node's own code. Each function returns whether the
// command was accepted.

import type { Level } from '../../../src/core/membership/bucket-settings.ts'
import { type Change, replacementOf } from '../../../src/core/membership/changes.ts'
import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import { membersGivenUp, withCancellation } from '../../../src/core/removal/replacements.ts'
import { isCoverWithout } from '../../../src/core/quorum/cover.ts'
import { RemovalNotes } from '../../../src/core/removal/notes.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { obstacleAmongMembers, obstacleInPlan } from '../../../src/core/removal/obstacles.ts'
import { refusalOfCancel } from '../../../src/server/node/membership/replacement-cancel.ts'
import type { Decision } from '../../../src/core/removal/decision.ts'
import { absenceReplyOf, adopt, adoptW, factsAt, peersOf, unreachableFrom, decisionAt } from './background.ts'
import { bucketWith, identityOf, PARTITIONS, type State } from './state.ts'
import { ringIn } from './writes.ts'

const { n: N } = bucketWith('quorum')

/** `leave`, `remove`, `replace` or `set`. */
export async function request(state: State, by: string, change: Change): Promise<boolean> {
  const decision = await decisionAt(state, by, [change])
  if (decision.refusal) return false
  if (change.type === 'remove' && change.replacement === undefined) state.named.add(change.name)
  if (change.type === 'remove' && change.isForced) state.forced.add(change.name)
  carryOut(state, by, change, decision, decision.apply(state.node(by).table))
  return true
}

export function replace(
  state: State,
  by: string,
  name: string,
  replacement: string,
  isForced: boolean,
): Promise<boolean> {
  const isUp = state.areLinked(by, name)
  return request(
    state,
    by,
    isUp ? { type: 'leave', name, replacement } : { type: 'remove', name, isForced, replacement },
  )
}

export async function join(state: State, by: string, name: string): Promise<boolean> {
  const { table } = state.node(by)
  const zone = table.members[0]?.zone ?? ''
  const change = { type: 'join', name, weight: 1, zone } as const
  const decision = await decisionAt(state, by, [change])
  if (decision.refusal) return false
  const invite = (before: MemberTable): MemberTable => before.invite(by, identityOf(name, zone), change)
  carryOut(state, by, change, decision, decision.apply(table, invite))
  state.nodes.set(name, {
    ...state.node(by),
    name,
    disk: 'intact',
    namedInRemovalAt: 0,
    lowestW: state.node(by).w,
    notes: RemovalNotes.NONE,
  })
  return true
}

/** Publishes the table with the change, and checks rules 2 and 3 against the plan. */
function carryOut(state: State, by: string, change: Change, { plan }: Decision, table: MemberTable): void {
  const before = state.node(by).table.transitions
  const after = table.transitions
  adopt(state, by, table)
  const announced = [change.name, ...plan.setsOff.map(({ member }) => member), ...before.leaving]
  for (const name of after.leaving) {
    if (!announced.includes(name)) state.breakRule(3, `${name} departs, although the plan does not list it`)
    const isRemovedByIt = after.removed.has(name) && !before.leaving.includes(name)
    if (isRemovedByIt && state.areLinked(by, name) && !state.named.has(name))
      state.breakRule(2, `${name} is up and is removed, although no removal named it`)
  }
  // The plan of a replacement assumes that the new node joins.
  if (before.step !== 'committed' || after.step !== 'streaming' || replacementOf(change) !== null) return
  const ring = new Ring([...after.layouts, after.next], PARTITIONS)
  for (const { name, after: planned } of plan.members) {
    const owned = ring.ownedPartitions(name, N).length
    if (owned !== planned) state.breakRule(3, `${name} gets ${owned} partitions, but the plan says ${planned}`)
  }
}

export function cancel(state: State, by: string, name: string): boolean {
  const { table } = state.node(by)
  const { transitions } = table
  const silent = unreachableFrom(state, by).filter((member) => transitions.mayPropose(member))
  if (refusalOfCancel(table, name, silent)) return false
  const publisher = [by, ...peersOf(state, by)].find((member) => transitions.mayCancel(member))
  if (publisher === undefined) return false
  const serial = transitions.cancellationsOf(name)
  return adopt(state, publisher, withCancellation(state.node(publisher).table, publisher, name, serial))
}

/** Any node can raise `w`. Writes under a lower one are strict only once a cover has it, so it is lowered only then. */
export function changeW(state: State, by: string, w: Level): boolean {
  const node = state.node(by)
  if (w === 'one' && !isCoverWithout(ringIn(node.table), bucketWith(node.w), unreachableFrom(state, by))) return false
  adoptW(state, by, { w, wVersion: 1 + Math.max(...state.nodes.values().map(({ wVersion }) => wVersion)) })
  return true
}

/** The period of `--remove-after` has passed for this member. Checks rule 4. */
export async function removeAutomatically(state: State, by: string, name: string): Promise<boolean> {
  const { table, conditions } = factsAt(state, by)
  if (membersGivenUp(table).has(name)) return false
  const survey = {
    table,
    hosts: new Map(table.names.map((member) => [member, member])),
    gone: unreachableFrom(state, by),
    replies: new Map(peersOf(state, by).map((member) => [member, absenceReplyOf(state, member)])),
    conditions,
    hostsMin: state.hostsMin,
    nMax: N,
  }
  const change = { type: 'remove', name, isForced: false } as const
  if (obstacleAmongMembers(survey, [name]) !== null) return false
  if (obstacleInPlan(survey, (await decisionAt(state, by, [change])).plan) !== null) return false
  if (!(await request(state, by, change))) return false
  const { transitions } = state.node(by).table
  const left = [...transitions.names].filter((member) => !transitions.leaving.includes(member))
  if (left.length < state.hostsMin)
    state.breakRule(4, `${left.length} hosts remain, and --hosts-min is ${state.hostsMin}`)
  return true
}
