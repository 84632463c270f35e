// Shapes of network partitions. Each function takes host names and returns the directed routes to cut.

import type { SeededRandom } from '../machines/seeded-random.ts'

export type Cut = readonly [from: string, to: string]

/** Cuts both directions between every host in `as` and every host in `bs`. */
export function between(as: readonly string[], bs: readonly string[]): Cut[] {
  const outward = as.flatMap((a) => bs.filter((b) => b !== a).map((b): Cut => [a, b]))
  return outward.flatMap((cut): Cut[] => [cut, [cut[1], cut[0]]])
}

export function isolate(random: SeededRandom, hosts: readonly string[]): Cut[] {
  const alone = random.pick(hosts)
  return between([alone], hosts)
}

/** Two sides, each fully connected internally. */
export function split(random: SeededRandom, hosts: readonly string[]): Cut[] {
  const mixed = random.shuffle(hosts)
  const at = random.integer(1, Math.ceil(hosts.length / 2) + 1)
  return between(mixed.slice(0, at), mixed.slice(at))
}

/** Each host reaches only its two neighbors, so no two hosts see the same majority. */
export function ring(random: SeededRandom, hosts: readonly string[]): Cut[] {
  const mixed = random.shuffle(hosts)
  const isNeighbour = (i: number, j: number): boolean => Math.abs(i - j) === 1 || Math.abs(i - j) === mixed.length - 1
  return mixed.flatMap((a, i) => mixed.flatMap((b, j): Cut[] => (i !== j && !isNeighbour(i, j) ? [[a, b]] : [])))
}

/** Two sides, and one host that reaches both. */
export function bridge(random: SeededRandom, hosts: readonly string[]): Cut[] {
  const [, ...others] = random.shuffle(hosts)
  const at = Math.max(1, Math.floor(others.length / 2))
  return between(others.slice(0, at), others.slice(at))
}

export function oneWay(random: SeededRandom, hosts: readonly string[]): Cut[] {
  const [a, ...others] = random.shuffle(hosts) as [string, ...string[]]
  const count = random.integer(1, others.length + 1)
  return others.slice(0, count).map((b): Cut => [a, b])
}
