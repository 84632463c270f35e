// Takes the steps of a history. The state of a running coordinator is in its closures, and cannot be copied. So each
// history is played from its start, as in stateless model checking (Godefroid, POPL 1997), and then to its ending. That
// one run checks the history, and lists the steps that can follow it.

import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { type Counterexample, type Order, Stepper, type Visit } from '../search.ts'
import type { CallName } from './calls.ts'
import type { Setup } from './setup.ts'
import { type Step, stepsIn } from './steps.ts'
import { World } from './world.ts'

export interface Limits {
  readonly calls: readonly CallName[]
  readonly callsMax: number
  readonly faultsMax: number
}

interface History extends Visit {
  readonly taken: readonly Step[]
  /** The steps that the search takes next. */
  readonly next: readonly Step[]
}

/** A world after the last step of a history, and before its ending. */
interface Played {
  readonly world: World
  readonly taken: readonly Step[]
}

const KINDS_PER_WALK_MAX = 4
/** How likely a walk takes each kind of step. Restarts and waits end most of what is in flight, so they are rare. */
const WEIGHTS: Readonly<Record<Step['kind'], number>> = {
  message: 10,
  call: 6,
  retry: 4,
  return: 3,
  progress: 2,
  failure: 1,
}

export class OneKeyStepper extends Stepper<History, Step> {
  /** How many histories have been checked. */
  histories = 0
  readonly #setup: Setup
  readonly #limits: Limits

  constructor(setup: Setup, limits: Limits) {
    super()
    this.#setup = setup
    this.#limits = limits
  }

  stepsAfter({ next }: History): readonly Step[] {
    return next
  }

  /** A walk makes only a few kinds of call, so that they meet often (Groce et al., "Swarm Testing", 2012). */
  orderOfWalk(random: SeededRandom): Order<Step> {
    const calls = random.shuffle(this.#limits.calls).slice(0, random.integer(1, KINDS_PER_WALK_MAX + 1))
    return {
      sort(steps) {
        const allowed = steps.filter(({ call }) => call === undefined || calls.includes(call))
        const kinds = [...Map.groupBy(allowed, ({ kind }) => kind)]
        const drawn = kinds.map(([kind, alike]) => ({ alike, rank: random.next() ** (1 / WEIGHTS[kind]) }))
        return drawn.toSorted((a, b) => b.rank - a.rank).flatMap(({ alike }) => random.shuffle(alike))
      },
    }
  }

  /** `seen` has the fewest calls that have led to each state. */
  async take(from: History, step: Step, seen: Map<string, number>): Promise<History | Counterexample | null> {
    const played = await this.#play([...from.taken, step])
    return played && this.#finish(played, seen)
  }

  /** It also takes the steps that the search leaves out or that exceed its limits. */
  async replay(texts: readonly string[], seen: Map<string, number> = new Map()): Promise<History | Counterexample> {
    let played = (await this.#play([])) as Played
    for (const text of texts) {
      if (played.world.rules.breach) break
      const step = [...faultsIn(played.world), ...stepsIn(played.world)].find((one) => one.text === text)
      if (step) played = (await this.#play([...played.taken, step])) ?? played
    }
    return (await this.#finish(played, seen)) ?? { steps: textsOf(played.taken), taken: played.taken, next: [] }
  }

  /** Plays a history again, and reports what happens in it. */
  async explain(texts: readonly string[], trace: (line: string) => void): Promise<void> {
    const taken: Step[] = []
    for (const text of texts) {
      const { world } = (await this.#play(taken)) as Played
      taken.push(...[...faultsIn(world), ...stepsIn(world)].filter((one) => one.text === text))
    }
    await (await this.#play(taken, trace))?.world.end()
  }

  /** Null if a fault does not happen, because its message is not sent. */
  async #play(taken: readonly Step[], trace?: (line: string) => void): Promise<Played | null> {
    const world = new World(this.#setup, trace)
    try {
      await world.begin()
      for (const [i, { text, run }] of taken.entries()) {
        if (run === undefined) continue
        const nextAt = taken.findIndex((later, at) => at > i && later.kind !== 'message')
        const faults = textsOf(taken.slice(i + 1, nextAt < 0 ? undefined : nextAt))
        world.trace?.(text)
        if (!(await world.step(() => run(world), faults))) return null
      }
    } catch (error) {
      throw failureAfter(taken, error)
    }
    return { world, taken }
  }

  async #finish({ world, taken }: Played, seen: Map<string, number>): Promise<History | Counterexample | null> {
    const steps = textsOf(taken)
    const key = world.key()
    const isNew = world.calls < (seen.get(key) ?? Infinity)
    if (isNew) seen.set(key, world.calls)
    // Another history has reached this state, but its last step has sent other messages.
    const next = [...faultsIn(world), ...(isNew ? stepsIn(world) : [])].filter((step) => this.#allows(world, step))
    if (isNew && world.rules.breach === null)
      await world.end().catch((error: unknown) => Promise.reject(failureAfter(taken, error)))
    this.histories++
    if (world.rules.breach) return { ...world.rules.breach, steps }
    return isNew || next.length > 0 ? { steps, taken, next } : null
  }

  #allows(world: World, { kind, call, isRedundant }: Step): boolean {
    const { calls, callsMax, faultsMax } = this.#limits
    if (call !== undefined && (world.calls >= callsMax || !calls.includes(call))) return false
    if ((kind === 'message' || kind === 'failure') && world.faults.length >= faultsMax) return false
    return isRedundant?.(world) !== true
  }
}

function faultsIn({ offered }: World): Step[] {
  return offered.map((text) => ({ text, kind: 'message' }))
}

function textsOf(steps: readonly Step[]): string[] {
  return steps.map(({ text }) => text)
}

function failureAfter(taken: readonly Step[], cause: unknown): Error {
  return new Error(`after: ${textsOf(taken).join('; ')}`, { cause })
}
