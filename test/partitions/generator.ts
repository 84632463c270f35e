// The fast-check arbitrary of schedules. Independent random steps would seldom write on both sides of a split, and many
// would do nothing, such as the restart of a running node. So each step is drawn against a model of the cluster, and a
// split is followed by a write on each side. Shrinking may remove any step, and drops those that then no longer apply.

import * as fc from 'fast-check'
import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import { Model } from './model.ts'
import { CLIENTS, namesOf, REPAIRS, type Request, type Schedule, type Settings, type Step } from './schedule.ts'

/** The values that each setting may have. A failure shrinks towards the first. */
type Choices = { readonly [Name in keyof Settings]: readonly Settings[Name][] }

export interface Shape extends Partial<Choices> {
  readonly where?: (settings: Settings) => boolean
  /** The kinds of steps, with their weights. */
  readonly steps: Partial<Record<Step['do'], number>>
  /** The number of steps, without the writes that follow a split and the reads that follow a recovery. */
  readonly length?: number
  /**
   * The kinds of steps that end each schedule, for a case that chance would seldom produce. Only a split overlaps with
   * the next of them, so that requests meet it before the nodes have noticed it.
   */
  readonly ending?: readonly Step['do'][]
  readonly keys?: readonly string[]
  /** The chance that a step overlaps with the next. */
  readonly overlaps?: number
  /** The chance that a schedule writes its values with a long TTL. */
  readonly longTtl?: number
}

export const KEY = 'cart'
const LONG_TTL_MS = 3_600_000
const USUAL: Choices = {
  nodes: [3, 3, 4, 5, 5],
  n: [3, 3, 2, 4],
  r: [2, 1, 3],
  w: [2, 1, 3],
  conflict: ['siblings'],
  sloppy: [false, true],
  repairs: [REPAIRS],
}
const SETTING_NAMES = Object.keys(USUAL) as (keyof Settings)[]

export class Schedules extends fc.Arbitrary<Schedule> {
  readonly #shape: Required<Shape>

  constructor(shape: Shape) {
    super()
    this.#shape = {
      ...USUAL,
      where: () => true,
      length: 12,
      ending: [],
      keys: [KEY],
      overlaps: 0,
      longTtl: 0,
      ...shape,
    }
  }

  override generate(source: fc.Random): fc.Value<Schedule> {
    const seed = source.nextInt(0, 2 ** 31 - 1)
    const random = new SeededRandom(`schedule ${seed}`)
    const settings = this.#drawSettings(random)
    const steps = this.#drawSteps(random, new Model(settings.nodes))
    const ttl = random.chance(this.#shape.longTtl) && { ttlMs: LONG_TTL_MS }
    return new fc.Value({ ...settings, ...ttl, seed, steps }, undefined)
  }

  override canShrinkWithoutContext(_value: unknown): _value is Schedule {
    return false
  }

  /** The context is the number of steps that were last removed together. Larger removals are not tried again. */
  override shrink(schedule: Schedule, context: unknown): IteratorObject<fc.Value<Schedule>> {
    return this.#simpler(schedule, typeof context === 'number' ? context : Infinity)
  }

  *#simpler(schedule: Schedule, removedMax: number): Generator<fc.Value<Schedule>> {
    const { steps } = schedule
    const changed = (change: Partial<Schedule>, removed = 1): fc.Value<Schedule> =>
      new fc.Value(withApplicableSteps({ ...schedule, ...change }), removed)
    for (let count = Math.min(removedMax, Math.ceil(steps.length / 2)); count > 0; count >>= 1)
      for (let at = steps.length - count; at >= 0; at -= count)
        yield changed({ steps: steps.toSpliced(at, count) }, count)
    for (const name of SETTING_NAMES) {
      const change = { [name]: this.#shape[name][0] }
      if (schedule[name] !== change[name] && this.#allows({ ...schedule, ...change })) yield changed(change)
    }
    for (const [at, step] of steps.entries())
      if (step.overlaps) yield changed({ steps: steps.with(at, { ...step, overlaps: false }) })
  }

  #allows(settings: Settings): boolean {
    const fitsN = [settings.r, settings.w].every((level) => typeof level !== 'number' || level <= settings.n)
    const strandsHints = settings.sloppy && !settings.repairs.includes('handoff')
    return fitsN && !strandsHints && this.#shape.where(settings)
  }

  #drawSettings(random: SeededRandom): Settings {
    const { nodes, n, r, w, conflict, sloppy, repairs } = this.#shape
    for (;;) {
      const settings = {
        nodes: random.pick(nodes),
        n: random.pick(n),
        r: random.pick(r),
        w: random.pick(w),
        conflict: random.pick(conflict),
        sloppy: random.pick(sloppy),
        repairs: random.pick(repairs),
      }
      if (this.#allows(settings)) return settings
    }
  }

  #drawSteps(random: SeededRandom, model: Model): Step[] {
    const { steps: weights, length, ending, overlaps, keys } = this.#shape
    const kinds = Object.entries(weights).flatMap(([kind, weight]) =>
      Array<Step['do']>(weight).fill(kind as Step['do']),
    )
    const steps: Step[] = []
    const add = (step: Step): void => {
      model.apply(step)
      steps.push(overlaps > 0 && step.do !== 'wait' ? { ...step, overlaps: random.chance(overlaps) } : step)
    }
    const splitAt = random.integer(0, length >> 1)
    for (let drawn = 0; drawn < length;) {
      const isSplitDue = drawn >= splitAt && !steps.some((step) => step.do === 'split')
      const step = this.#drawStep(isSplitDue && random.chance(0.8) ? 'split' : random.pick(kinds), random, model)
      if (!model.applies(step)) continue
      add(step)
      drawn++
      // Replicas that have just met again differ the most.
      if (weights.get && (step.do === 'heal' || step.do === 'restart') && model.running.length > 0)
        for (const key of keys) add({ ...this.#drawRequest('get', random, model.running), key })
      if (step.do !== 'split') continue
      const key = random.pick(keys)
      for (const side of step.sides) {
        const running = side.filter((node) => model.running.includes(node))
        add({ ...this.#drawRequest(weights.increment ? 'increment' : 'put', random, running), key })
      }
    }
    for (const kind of ending) {
      const step = this.#drawStep(kind, random, model)
      if (!model.applies(step)) continue
      model.apply(step)
      steps.push({ ...step, overlaps: kind === 'split' })
    }
    return steps
  }

  #drawStep(kind: Step['do'], random: SeededRandom, { nodes, down }: Model): Step {
    switch (kind) {
      case 'wait':
        return { do: kind, milliseconds: random.pick([1, 50, 700, 3000]) }
      case 'heal':
        return { do: kind }
      case 'split': {
        const shuffled = random.shuffle(nodes)
        const size = random.integer(2, Math.max(3, nodes.length - 1))
        return { do: kind, sides: [shuffled.slice(0, size).sort(), shuffled.slice(size).sort()] }
      }
      case 'cut':
        return { do: kind, from: random.pick(nodes), to: random.pick(nodes), bothWays: random.chance(0.5) }
      case 'restart':
        return { do: kind, node: random.pick(down.length > 0 ? down : nodes) }
      case 'isolate':
      case 'kill':
      case 'power-cut':
        return { do: kind, node: random.pick(nodes) }
      default:
        return this.#drawRequest(kind, random, nodes)
    }
  }

  #drawRequest(kind: Request['do'], random: SeededRandom, nodes: readonly string[]): Request {
    return { do: kind, client: random.pick(CLIENTS), key: random.pick(this.#shape.keys), through: random.pick(nodes) }
  }
}

function withApplicableSteps(schedule: Schedule): Schedule {
  const model = new Model(schedule.nodes)
  const existing = (side: readonly string[]): string[] => namesOf(schedule.nodes).filter((node) => side.includes(node))
  const steps: Step[] = []
  for (let step of schedule.steps) {
    if (step.do === 'split') step = { ...step, sides: [existing(step.sides[0]), existing(step.sides[1])] }
    if (!model.applies(step)) continue
    model.apply(step)
    steps.push(step)
  }
  return { ...schedule, steps }
}
