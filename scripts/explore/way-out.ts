// Rule 5: where no data is at risk, unforced commands get rid of the dead members and keep the live ones.

import { FEATURE_LEVEL } from '../../src/core/feature-levels.ts'
import { isHeard } from '../../src/core/membership/proposals.ts'
import { isCoverWithout } from '../../src/core/quorum/cover.ts'
import { bucketsAt, finishTransitions, settle } from './background.ts'
import { cancel, request } from './commands.ts'
import { type State } from './state.ts'
import { ringIn } from './writes.ts'

/** One command can clear the way for another, so the operator goes through all of them this often. */
const ROUNDS = 3

/** `checked` has the keys of the healed states that are known to pass. */
export async function checkWayOut(reached: State, checked: Set<string>): Promise<void> {
  if (reached.on('dead').length === 0) return
  const state = reached.copy()
  state.level = FEATURE_LEVEL
  for (const name of state.on('far')) state.update(name, { place: 'near' })
  await settle(state)
  const key = state.key()
  if (checked.has(key)) return
  checked.add(key)
  await finishTransitions(state)

  const first = takerIn(state)
  if (first === undefined || !isNothingAtRisk(state, first)) return
  const { names, transitions } = state.node(first).table
  const staying = names.filter((name) => state.areLinked(first, name) && !transitions.leaving.includes(name))
  for (let round = 0; round < ROUNDS && deadIn(state).length > 0; round++) await tryEverything(state)

  const dead = deadIn(state)
  if (dead.length > 0) state.breakRule(5, `no data is at risk, but only force removes ${dead.join(' and ')}`)
  const lost = staying.filter((name) => !state.nodes.has(name))
  if (lost.length > 0) state.breakRule(5, `removing the dead members also takes ${lost.join(' and ')}`)
}

function takerIn(state: State): string | undefined {
  return state.on('near').find((name) => isHeard(state.node(name).table, name))
}

function deadIn(state: State): readonly string[] {
  const taker = takerIn(state) ?? state.on('near')[0] ?? ''
  return state.node(taker).table.names.filter((name) => !state.areLinked(taker, name))
}

/** Whether the live members are a majority, and a cover under every `w` that still counts. */
function isNothingAtRisk(state: State, taker: string): boolean {
  const { table } = state.node(taker)
  const { layouts, next, names, removed } = table.transitions
  // A member that a removal has named hands nothing over, so it counts for no more than a dead one.
  const absent = [...names].filter(
    (name) => !state.areLinked(taker, name) || (removed.has(name) && state.named.has(name)),
  )
  const isMajority = [layouts.at(-1) ?? next, next].every(
    ({ ringMembers }) => 2 * ringMembers.filter(({ name }) => absent.includes(name)).length < ringMembers.length,
  )
  return isMajority && bucketsAt(state, taker).every((bucket) => isCoverWithout(ringIn(table), bucket, absent))
}

/** Cancels the replacements of live members, and removes the dead ones. */
async function tryEverything(state: State): Promise<void> {
  for (const name of state.on('near')) {
    const by = takerIn(state)
    if (by !== undefined && cancel(state, by, name)) await settle(state)
  }
  for (const name of deadIn(state)) {
    const by = takerIn(state)
    if (by !== undefined && (await request(state, by, { type: 'remove', name, isForced: false }))) await settle(state)
  }
  await finishTransitions(state)
}
