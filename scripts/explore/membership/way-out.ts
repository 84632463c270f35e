// Rule 5: where no data is at risk, unforced commands get rid of the dead members and keep the live ones.

import { isHeard } from '../../../src/core/membership/proposals.ts'
import { isCoverWithout } from '../../../src/core/quorum/cover.ts'
import { bucketsAt, settle } from './background.ts'
import { cancel, request } from './commands.ts'
import type { State } from './state.ts'
import { finishTransitions } from './syncs.ts'
import { ringIn } from './writes.ts'

/** One command can clear the way for another, so the operator goes through all of them this often. */
const ROUNDS = 3

/** `checked` has the keys of the healed states that are known to pass. */
export async function checkWayOut(reached: State, checked: Set<string>): Promise<void> {
  const state = reached.copy()
  for (const name of state.on('far')) state.update(name, { place: 'near' })
  await settle(state)
  const key = state.key()
  if (checked.has(key)) return
  await checkHealed(state)
  checked.add(key)
}

async function checkHealed(state: State): Promise<void> {
  await finishTransitions(state)

  const [first] = takersIn(state)
  if (first === undefined || !isNothingAtRisk(state, first)) return
  // A member that is being removed may be the only one that has stored a request, which the others take over later.
  const askedToGo = state.on('near').flatMap((name) => state.node(name).table.transitions.leaving)
  const { names } = state.node(first).table
  const staying = names.filter(
    (name) => state.areLinked(first, name) && !askedToGo.includes(name) && !state.named.has(name),
  )
  for (let round = 0; round < ROUNDS && deadIn(state).length > 0; round++) await tryEverything(state)

  const dead = deadIn(state)
  if (dead.length > 0) state.breakRule(5, `no data is at risk, but only force removes ${dead.join(' and ')}`)
  const stuck = state.on('near').flatMap((name) => state.node(name).table.transitions.waitingFor)
  if (stuck.length > 0) state.breakRule(5, `all members are up, but a change waits for ${stuck[0]} for ever`)
  const lost = staying.filter((name) => !state.nodes.has(name))
  if (lost.length > 0) state.breakRule(5, `removing the dead members also takes ${lost.join(' and ')}`)
}

function takersIn(state: State): string[] {
  return state.on('near').filter((name) => isHeard(state.node(name).table, name))
}

function deadIn(state: State): readonly string[] {
  const taker = takersIn(state)[0] ?? state.on('near')[0] ?? ''
  return state.node(taker).table.names.filter((name) => !state.areLinked(taker, name))
}

/** Whether the live members that are not rebuilding are a majority, and a cover under every `w` that still counts. */
function isNothingAtRisk(state: State, taker: string): boolean {
  const { table } = state.node(taker)
  const { layouts, next, names, removed, leaving } = table.transitions
  // A removal that has begun cannot be taken back, and its member has no vote, so it counts as dead.
  const absent = [...names].filter(
    (name) =>
      !state.areLinked(taker, name) ||
      state.node(name).disk !== 'intact' ||
      (removed.has(name) && leaving.includes(name)),
  )
  const isMajority = [layouts.at(-1) ?? next, next].every(
    ({ ringMembers }) => 2 * ringMembers.filter(({ name }) => absent.includes(name)).length < ringMembers.length,
  )
  return isMajority && bucketsAt(state, taker).every((bucket) => isCoverWithout(ringIn(table), bucket, absent))
}

/** Cancels the replacements of live members, and asks one member after another to remove each dead one. */
async function tryEverything(state: State): Promise<void> {
  for (const name of state.on('near')) {
    const [by] = takersIn(state)
    if (by !== undefined && cancel(state, by, name)) await settle(state)
  }
  for (const name of deadIn(state)) {
    for (const by of takersIn(state)) if (await request(state, by, { type: 'remove', name, isForced: false })) break
    await settle(state)
  }
  await finishTransitions(state)
}
