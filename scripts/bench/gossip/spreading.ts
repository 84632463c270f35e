// How a change of the member table gets around: when each node knows it, and by how many others it had gone before. Looks at the nodes each
// time that something arrives anywhere; changes nothing.

import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import type { Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'

export interface Spreading {
  /** Until the last one knew it. */
  readonly ms: number
  /** The longest way from mouth to mouth. */
  readonly rounds: number
  /** Of all nodes, from the change until all is quiet again. */
  readonly bytes: number
}

const QUIET_MS = 5000

const tableOf = ({ node }: Host): MemberTable => node?.components?.membership.table as MemberTable

/** `host` hears that clients find another one elsewhere now: the smallest change that there is. `gone` can not say otherwise. */
export async function spread(cluster: SimulatedCluster, host: Host, gone: Host, number: number): Promise<Spreading> {
  const { time, network } = cluster
  const hosts = cluster.hosts.filter((other) => other !== gone)
  const before = bytesOf(cluster)
  const from = time.now
  const clientAddress = `elsewhere-${number}:7480`
  const knows = (other: Host): boolean => tableOf(other).member(gone.name)?.clientAddress === clientAddress
  const rounds = new Map<string, number>()
  let last: { readonly from: string; readonly to: string } | null = null
  // It is told before the receiver reads it: what came of it is there at the next.
  const poll = (): void => {
    if (last === null || rounds.has(last.to) || !knows(cluster.host(last.to))) return
    rounds.set(last.to, (rounds.get(last.from) ?? 0) + 1)
  }
  network.onDelivered = (delivery) => {
    poll()
    last = delivery
  }
  const row = tableOf(host).member(gone.name)
  const moved = row && tableOf(host).announce({ ...row, clientAddress })
  if (moved === undefined || moved === 'unknown-member') throw new Error(`${gone.name} is no member`)
  host.node?.components?.membership.receive(gone.name, { type: 'formed', table: moved })
  rounds.set(host.name, 0)
  if (!(await time.runUntilCondition(() => hosts.every(knows)))) throw new Error('not all heard of the change')
  poll()
  const ms = time.now - from
  network.onDelivered = null
  await time.runUntil(from + QUIET_MS)
  return { ms, rounds: Math.max(...rounds.values()), bytes: bytesOf(cluster) - before }
}

/** Everything that nodes have said to each other. */
export function bytesOf({ hosts }: SimulatedCluster): number {
  const sent = hosts.flatMap(({ node }) => [...(node?.components?.links.counters.sent.values() ?? [])])
  return sent.reduce((sum, { bytes }) => sum + bytes, 0)
}
