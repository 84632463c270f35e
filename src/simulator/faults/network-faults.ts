// Network faults: partitions of various shapes, flapping, delay, loss, resets and fragmentation. Cuts can
// overlap, and a route is restored only when the last fault that cuts it has ended.

import { primariesOf } from '../evidence/holdings.ts'
import { NO_NETWORK_FAULTS } from '../machines/network.ts'
import type { NetworkFaults } from '../machines/wire.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import { routeOf } from '../evidence/stability.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'
import { between, type Cut, isolate } from './network-shapes.ts'

export async function cut(
  context: FaultContext,
  kind: FaultKind,
  shape: (random: SeededRandom, hosts: readonly string[]) => readonly Cut[],
  durationMs: number,
): Promise<void> {
  const cuts = shape(context.random, namesOf(context))
  if (cuts.length === 0) return
  context.note(kind, `${cuts.map((route) => route.join('>')).join(' ')} for ${durationMs.toFixed(0)}`)
  for (const route of cuts) hold(context, route)
  await wait(context.time, durationMs)
  for (const route of cuts) release(context, route)
}

/**
 * Separates the primaries of the most written key from at least two other hosts, on whose side fallbacks take all its
 * writes.
 */
export function isolatePrimaries(context: FaultContext, durationMs: number): Promise<void> {
  const { cluster, history } = context.world
  const keys = [...history.keys.values()].filter(({ conflict }) => conflict === 'siblings')
  const [key] = keys.sort((a, b) => b.writes.length - a.writes.length)
  const primaries = key ? primariesOf(cluster, key).slice(0, namesOf(context).length - 2) : []
  const others = namesOf(context).filter((name) => !primaries.includes(name))
  return cut(context, 'long-split', () => between(primaries, others), durationMs)
}

export async function flap(context: FaultContext, durationMs: number): Promise<void> {
  const { time, random } = context
  const cuts = isolate(random, namesOf(context))
  context.note('flapping', `${cuts[0]?.[0] ?? ''} for ${durationMs.toFixed(0)}`)
  const until = time.now + durationMs
  while (time.now < until) {
    for (const route of cuts) hold(context, route)
    await wait(time, random.exponential(150))
    for (const route of cuts) release(context, route)
    await wait(time, random.exponential(150))
  }
}

export async function slowLink(context: FaultContext, durationMs: number): Promise<void> {
  const { world, time, stability, random } = context
  const { network } = world.cluster
  const [from, to] = random.shuffle(namesOf(context)) as [string, string]
  const extraMs = random.exponential(150)
  context.note('slow-link', `${from}>${to} by ${extraMs.toFixed(0)} for ${durationMs.toFixed(0)}`)
  stability.begin(routeOf(from, to))
  network.setDelay(from, to, extraMs)
  await wait(time, durationMs)
  network.setDelay(from, to, 0)
  // Later data cannot overtake what is still on its way.
  await wait(time, extraMs)
  stability.end(routeOf(from, to))
}

export async function lossy(
  context: FaultContext,
  kind: FaultKind,
  rates: Partial<NetworkFaults>,
  durationMs: number,
): Promise<void> {
  const { world, time, stability } = context
  const { network } = world.cluster
  context.note(kind, `for ${durationMs.toFixed(0)}`)
  context.lossyFaults++
  stability.begin('everything')
  network.faults = { ...network.faults, ...rates }
  await wait(time, durationMs)
  if (--context.lossyFaults === 0) network.faults = { ...NO_NETWORK_FAULTS, fragment: network.faults.fragment ?? 0 }
  stability.end('everything')
}

/**
 * Uses a node's own link impairment, as an operator can: it delays all messages, may drop some and cuts off one
 * member.
 */
export async function impair(context: FaultContext, durationMs: number): Promise<void> {
  const { time, stability, random } = context
  const host = context.victim()
  const links = host?.node?.components?.links
  if (!host || !links) return
  const [away = host.name] = random.shuffle(namesOf(context).filter((name) => name !== host.name))
  const delayMs = random.integer(1, 60)
  context.note('impaired-links', `${host.name} by ${delayMs}, without ${away}, for ${durationMs.toFixed(0)}`)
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
export async function fragments(context: FaultContext, durationMs: number): Promise<void> {
  const { network } = context.world.cluster
  context.note('fragments', `for ${durationMs.toFixed(0)}`)
  network.faults = { ...network.faults, fragment: 0.5 }
  await wait(context.time, durationMs)
  network.faults = { ...network.faults, fragment: 0 }
}

export async function breakLink(context: FaultContext): Promise<void> {
  const { world, stability, random } = context
  const [a, b] = random.shuffle(namesOf(context)) as [string, string]
  if (!world.cluster.network.isConnected(a, b)) return
  context.note('broken-link', `${a}-${b}`)
  world.cluster.network.resetBetween(a, b)
  stability.disturb(routeOf(a, b))
}

function namesOf(context: FaultContext): readonly string[] {
  return context.world.cluster.hosts.map(({ name }) => name)
}

function hold(context: FaultContext, [from, to]: Cut): void {
  const route = `${from}>${to}`
  context.cuts.set(route, (context.cuts.get(route) ?? 0) + 1)
  context.stability.begin(routeOf(from, to))
  context.world.cluster.network.cut(from, to)
}

function release(context: FaultContext, [from, to]: Cut): void {
  const route = `${from}>${to}`
  const left = (context.cuts.get(route) ?? 1) - 1
  context.cuts.set(route, left)
  context.stability.end(routeOf(from, to))
  if (left === 0) context.world.cluster.network.heal(from, to)
}
