// Network faults: partitions of various shapes, flapping, delay, loss, resets, fragmentation and an intruder. Cuts can
// overlap, and a route is restored only when the last fault that cuts it has ended.

import { primariesOf } from '../evidence/holdings.ts'
import { NO_NETWORK_FAULTS } from '../machines/network.ts'
import type { NetworkFaults } from '../machines/wire.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import { routeOf } from '../evidence/stability.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { wait } from '../machines/virtual-clock.ts'
import { attack } from './hostile-peer.ts'
import type { FaultContext } from './fault-context.ts'
import { between, type Cut, isolate } from './network-shapes.ts'

export class NetworkFaultKinds {
  readonly #context: FaultContext
  /** For each directed route, the number of faults that are cutting it. */
  readonly #cuts = new Map<string, number>()
  #lossyFaults = 0

  constructor(context: FaultContext) {
    this.#context = context
  }

  async cut(
    kind: FaultKind,
    shape: (random: SeededRandom, hosts: readonly string[]) => readonly Cut[],
    durationMs: number,
  ): Promise<void> {
    const cuts = shape(this.#context.random, this.#names)
    if (cuts.length === 0) return
    this.#context.note(kind, `${cuts.map((cut) => cut.join('>')).join(' ')} for ${durationMs.toFixed(0)}`)
    for (const cut of cuts) this.#hold(cut)
    await wait(this.#context.time, durationMs)
    for (const cut of cuts) this.#release(cut)
  }

  /**
   * Separates the primaries of the most written key from at least two other hosts, on whose side fallbacks take all its
   * writes.
   */
  isolatePrimaries(durationMs: number): Promise<void> {
    const { cluster, history } = this.#context.world
    const keys = [...history.keys.values()].filter(({ conflict }) => conflict === 'siblings')
    const [key] = keys.sort((a, b) => b.writes.length - a.writes.length)
    const primaries = key ? primariesOf(cluster, key).slice(0, this.#names.length - 2) : []
    const others = this.#names.filter((name) => !primaries.includes(name))
    return this.cut('long-split', () => between(primaries, others), durationMs)
  }

  async flap(durationMs: number): Promise<void> {
    const { time, random } = this.#context
    const cuts = isolate(random, this.#names)
    this.#context.note('flapping', `${cuts[0]?.[0] ?? ''} for ${durationMs.toFixed(0)}`)
    const until = time.now + durationMs
    while (time.now < until) {
      for (const cut of cuts) this.#hold(cut)
      await wait(time, random.exponential(150))
      for (const cut of cuts) this.#release(cut)
      await wait(time, random.exponential(150))
    }
  }

  async slowLink(durationMs: number): Promise<void> {
    const { world, time, stability, random } = this.#context
    const { network } = world.cluster
    const [from, to] = random.shuffle(this.#names) as [string, string]
    const extraMs = random.exponential(150)
    this.#context.note('slow-link', `${from}>${to} by ${extraMs.toFixed(0)} for ${durationMs.toFixed(0)}`)
    stability.begin(routeOf(from, to))
    network.setDelay(from, to, extraMs)
    await wait(time, durationMs)
    network.setDelay(from, to, 0)
    // Later data cannot overtake what is still on its way.
    await wait(time, extraMs)
    stability.end(routeOf(from, to))
  }

  async lossy(kind: FaultKind, rates: Partial<NetworkFaults>, durationMs: number): Promise<void> {
    const { world, time, stability } = this.#context
    const { network } = world.cluster
    this.#context.note(kind, `for ${durationMs.toFixed(0)}`)
    this.#lossyFaults++
    stability.begin('everything')
    network.faults = { ...network.faults, ...rates }
    await wait(time, durationMs)
    if (--this.#lossyFaults === 0) network.faults = { ...NO_NETWORK_FAULTS, fragment: network.faults.fragment ?? 0 }
    stability.end('everything')
  }

  /**
   * Uses a node's own link impairment, as an operator can: it delays all messages, may drop some and cuts off one
   * member.
   */
  async impair(durationMs: number): Promise<void> {
    const { time, stability, random } = this.#context
    const host = this.#context.victim()
    const links = host?.node?.components?.links
    if (!host || !links) return
    const [away = host.name] = random.shuffle(this.#names.filter((name) => name !== host.name))
    const delayMs = random.integer(1, 60)
    this.#context.note('impaired-links', `${host.name} by ${delayMs}, without ${away}, for ${durationMs.toFixed(0)}`)
    stability.begin(host.name)
    links.impairment.set(delayMs, random.chance(0.5) ? 0.03 : 0)
    links.impairment.setCut([away])
    await wait(time, durationMs)
    links.impairment.set(0, 0)
    links.impairment.setCut([])
    await wait(time, delayMs)
    stability.end(host.name)
  }

  /** TCP may always fragment writes, so this fault excuses no unavailability. */
  async fragments(durationMs: number): Promise<void> {
    const { network } = this.#context.world.cluster
    this.#context.note('fragments', `for ${durationMs.toFixed(0)}`)
    network.faults = { ...network.faults, fragment: 0.5 }
    await wait(this.#context.time, durationMs)
    network.faults = { ...network.faults, fragment: 0 }
  }

  async breakLink(): Promise<void> {
    const { world, stability, random } = this.#context
    const [a, b] = random.shuffle(this.#names) as [string, string]
    if (!world.cluster.network.isConnected(a, b)) return
    this.#context.note('broken-link', `${a}-${b}`)
    world.cluster.network.resetBetween(a, b)
    stability.disturb(routeOf(a, b))
  }

  async hostile(): Promise<void> {
    const { world, random } = this.#context
    const host = this.#context.victim()
    if (!host) return
    this.#context.note('hostile-peer', host.name)
    await attack(world.cluster, random.fork(`hostile ${this.#context.count}`), world.plan, host)
  }

  get #names(): readonly string[] {
    return this.#context.world.cluster.hosts.map(({ name }) => name)
  }

  #hold([from, to]: Cut): void {
    const route = `${from}>${to}`
    this.#cuts.set(route, (this.#cuts.get(route) ?? 0) + 1)
    this.#context.stability.begin(routeOf(from, to))
    this.#context.world.cluster.network.cut(from, to)
  }

  #release([from, to]: Cut): void {
    const route = `${from}>${to}`
    const left = (this.#cuts.get(route) ?? 1) - 1
    this.#cuts.set(route, left)
    this.#context.stability.end(routeOf(from, to))
    if (left === 0) this.#context.world.cluster.network.heal(from, to)
  }
}
