// Lists the steps that can follow a state. Members that no step has named yet differ only in their names, so a step names
// only the first of them in each zone.

import { isHeard } from '../../../src/core/membership/proposals.ts'
import { cancel, changeW, join, removeAutomatically, replace, request } from './commands.ts'
import { loseDisk, mayLoseDisk, returnEmpty } from './disks.ts'
import { type Node, type Side, SIDES, SPARE_NAMES, type State } from './state.ts'
import { acknowledge, finishStreaming, finishTransitions, runAntiEntropy } from './syncs.ts'

export interface Step {
  readonly text: string
  readonly kind: 'command' | 'failure' | 'return' | 'progress'
  /** The members that it tells apart from the others. */
  readonly names: readonly string[]
  /** Changes the state, and returns whether the step was possible. */
  readonly take: (state: State) => boolean | Promise<boolean>
}

export function stepsAfter(state: State): Step[] {
  const subjects = subjectsIn(state)
  const commands = SIDES.flatMap((side) => commandsOn(state, side, subjects))
  return [...subjects.flatMap((name) => failuresOf(state, name)), ...commands, ...progressOf(state, subjects)]
}

function subjectsIn({ nodes, touched }: State): string[] {
  const zoneOf = (name: string): string => nodes.get(name)?.table.member(name)?.zone ?? ''
  const touchedZones = new Set(touched.values().map(zoneOf))
  const alike = Map.groupBy(nodes.keys(), (name) => {
    if (touched.has(name)) return name
    return touchedZones.has(zoneOf(name)) ? `in ${zoneOf(name)}` : 'in any other zone'
  })
  return [...alike.values()].flatMap((names) => names.slice(0, 1))
}

function progress(text: string, names: readonly string[], take: Step['take']): Step {
  return { text, kind: 'progress', names, take }
}

function failuresOf(state: State, name: string): Step[] {
  const step = (kind: Step['kind'], what: string, take: Step['take']): Step => ({
    text: `${name} ${what}`,
    kind,
    names: [name],
    take,
  })
  const move = (what: string, place: Node['place']): Step =>
    step(place === 'near' ? 'return' : 'failure', what, (next) => {
      next.update(name, { place })
      return true
    })
  const { place, disk } = state.node(name)
  if (disk === 'empty') return [step('return', 'returns empty', (next) => returnEmpty(next, name))]
  const losses = mayLoseDisk(state) ? [step('failure', 'loses its disk', (next) => loseDisk(next, name))] : []
  if (place === 'dead') return [move('returns', 'near'), ...losses]
  if (place === 'far') return [move('returns', 'near'), move('dies', 'dead'), ...losses]
  return state.on('near').length > 1 ? [move('dies', 'dead'), move('is cut off', 'far'), ...losses] : []
}

function progressOf(state: State, subjects: readonly string[]): Step[] {
  const isAwaited = (name: string): boolean => state.node(name).table.transitions.waitingFor.includes(name)
  const steps = subjects
    .filter(isAwaited)
    .map((name) => progress(`${name} acknowledges`, [name], (next) => acknowledge(next, name)))
  const sync = (next: State): boolean => {
    runAntiEntropy(next)
    return true
  }
  steps.push(
    progress('streaming runs as far as it can', [], finishStreaming),
    progress('the changes run as far as they can', [], finishTransitions),
    progress('anti-entropy runs', [], sync),
  )
  return steps
}

function commandsOn(state: State, side: Side, subjects: readonly string[]): Step[] {
  const heard = state.on(side).filter((name) => isHeard(state.node(name).table, name))
  // The nodes of a side share one table, so these are the only differences that decide what a command does.
  const kindOf = (name: string): string => {
    const { transitions } = state.node(name).table
    return `${transitions.hasAllData(name)} ${transitions.mayCancel(name)}`
  }
  const takers = [...new Map(heard.map((name) => [kindOf(name), name])).values()]
  const leaves = subjects
    .filter((name) => heard.includes(name))
    .flatMap((name) => command(name, `leave ${name}`, [name], (next) => request(next, name, { type: 'leave', name })))
  return [...leaves, ...takers.flatMap((by) => commandsThrough(state, by, subjects))]
}

function commandsThrough(state: State, by: string, subjects: readonly string[]): Step[] {
  const { table, w } = state.node(by)
  const { transitions } = table
  const steps: Step[] = []
  const add = (text: string, names: readonly string[], take: Step['take']): void => {
    steps.push(...command(by, text, names, take))
  }
  const firstUnused = SPARE_NAMES.find((name) => !state.touched.has(name))
  const spares = SPARE_NAMES.filter((name) => state.touched.has(name) || name === firstUnused)

  for (const name of subjects.filter((subject) => table.member(subject))) {
    const isUp = state.areLinked(by, name)
    add(`remove ${name}`, [name], (next) => request(next, by, { type: 'remove', name, isForced: false }))
    if (state.nodes.get(name)?.place === 'dead' && transitions.step !== 'committed' && mayForce(state))
      add(`remove ${name} --force`, [name], (next) => request(next, by, { type: 'remove', name, isForced: true }))
    if (!isUp) add(`--remove-after passes for ${name}`, [name], (next) => removeAutomatically(next, by, name))
    if (transitions.pendingReplacements.some((pending) => pending.name === name))
      add(`cancel ${name}`, [name], (next) => cancel(next, by, name))
    for (const spare of spares.filter((one) => one !== name && !transitions.mayPropose(one))) {
      const text = `replace ${name} --with ${spare}`
      add(text, [name, spare], (next) => replace(next, by, name, spare, false))
      if (state.nodes.get(name)?.place === 'dead' && mayForce(state))
        add(`${text} --force`, [name, spare], (next) => replace(next, by, name, spare, true))
    }
  }
  for (const spare of spares.filter((one) => !state.nodes.has(one) && !table.member(one)))
    add(`${spare} asks to join`, [spare], (next) => join(next, by, spare))

  const own = transitions.next.ringMembers.find(({ name }) => name === by)
  const set = { type: 'set', name: by, weight: own?.weight === 2 ? 1 : 2, zone: own?.zone ?? '' } as const
  add(`set ${by} --weight ${set.weight}`, [], (next) => request(next, by, set))
  const otherW = w === 'one' ? 'quorum' : 'one'
  add(`bucket w=${otherW}`, [], (next) => changeW(next, by, otherW))
  return steps
}

/** Two sides that remove each other by force become two clusters. So the operator forces only what no other side opposes. */
function mayForce(state: State): boolean {
  const isRemoving = state.nodes.values().some(({ table }) => table.transitions.removed.size > 0)
  return !isRemoving && state.on('far').length === 0 && state.on('dead').length === 1
}

/** The command, and the same with a crash of its node between the disk and the network. */
function command(by: string, text: string, names: readonly string[], take: Step['take']): Step[] {
  const takeAndDie = async (next: State): Promise<boolean> => {
    const present = next.on(next.node(by).place)
    if (present.length < 2 || !(await take(next))) return false
    // A node that it has just admitted has not heard of that either.
    for (const name of next.on(next.node(by).place)) if (!present.includes(name)) next.nodes.delete(name)
    next.update(by, { place: 'dead' })
    return true
  }
  return [
    { text: `${text}, through ${by}`, kind: 'command', names, take },
    {
      text: `${text}, through ${by}, which dies before it tells the others`,
      kind: 'command',
      names: [...names, by],
      take: takeAndDie,
    },
  ]
}
