// What the steps so far have done to a cluster: which nodes run, and which links are cut. The generator asks it which
// steps apply, and the properties ask it which nodes a coordinator could reach.

import { between, type Cut } from '../../src/simulator/faults/network-shapes.ts'
import { namesOf, type Schedule, type Step } from './schedule.ts'

/** Three nodes split two against one. A larger cluster keeps two on each side, and `isolate` cuts off a single node. */
export function smallestSide(nodes: number): number {
  return nodes > 3 ? 2 : 1
}

export class Model {
  readonly nodes: readonly string[]
  readonly #down = new Set<string>()
  readonly #burstClients = new Set<string>()
  #cuts: Cut[] = []

  constructor(nodes: number) {
    this.nodes = namesOf(nodes)
  }

  get running(): string[] {
    return this.nodes.filter((node) => !this.#down.has(node))
  }

  get down(): string[] {
    return [...this.#down]
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.some(([a, b]) => a === from && b === to)
  }

  /** The running nodes with which this one can exchange messages, including itself. */
  sideOf(node: string): string[] {
    return this.running.filter((other) => !this.isCut(node, other) && !this.isCut(other, node))
  }

  /** Whether the step is possible now, and would change something. */
  applies(step: Step): boolean {
    const runs = (node: string): boolean => this.running.includes(node)
    const cutsMore = (): boolean => this.#cutsOf(step).some(([a, b]) => runs(a) && runs(b) && !this.isCut(a, b))
    switch (step.do) {
      case 'wait':
        return true
      case 'heal':
        return this.#cuts.length > 0
      case 'split':
        return step.sides.every((side) => side.filter(runs).length >= smallestSide(this.nodes.length)) && cutsMore()
      case 'cut':
        return step.from !== step.to && cutsMore()
      case 'isolate':
        return cutsMore()
      case 'kill':
      case 'power-cut':
        return runs(step.node)
      case 'restart':
        return this.#down.has(step.node)
      case 'retry':
        return runs(step.through) && this.#burstClients.has(step.client)
      default:
        return runs(step.through)
    }
  }

  apply(step: Step): void {
    if (step.do === 'heal' || step.do === 'split') this.#cuts = []
    if (step.do === 'kill' || step.do === 'power-cut') this.#down.add(step.node)
    if (step.do === 'restart') this.#down.delete(step.node)
    if (step.do === 'burst') this.#burstClients.add(step.client)
    this.#cuts.push(...this.#cutsOf(step))
  }

  #cutsOf(step: Step): Cut[] {
    if (step.do === 'split') return between(...step.sides)
    if (step.do === 'isolate') return between([step.node], this.nodes)
    if (step.do !== 'cut') return []
    return step.bothWays ? between([step.from], [step.to]) : [[step.from, step.to]]
  }
}

/** Whether one key is written on both sides of one split, while later faults have not made either side too small. */
export function writesOnBothSides({ nodes, steps }: Pick<Schedule, 'nodes' | 'steps'>): boolean {
  const model = new Model(nodes)
  let sides: { readonly members: readonly string[]; readonly written: Set<string> }[] = []
  for (const step of steps) {
    model.apply(step)
    if (step.do === 'heal') sides = []
    if (step.do === 'split') sides = step.sides.map((members) => ({ members, written: new Set() }))
    if (step.do !== 'put' && step.do !== 'increment') continue
    if (model.sideOf(step.through).length < smallestSide(nodes)) continue
    sides.find(({ members }) => members.includes(step.through))?.written.add(step.key)
    if (sides.filter(({ written }) => written.has(step.key)).length === 2) return true
  }
  return false
}
