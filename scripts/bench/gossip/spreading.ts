// Measures how a change to the member table spreads: how long it takes and over how many hops. It inspects the
// receiving node after each simulated delivery, which does not affect the simulation.

import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import type { Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'

export interface Spreading {
  /** The time until the last node has the change. */
  readonly ms: number
  /** The longest gossip path, in hops. */
  readonly rounds: number
  /** The bytes sent by all nodes in the `QUIET_MS` after the change. */
  readonly bytes: number
}

const QUIET_MS = 5000

const tableOf = ({ node }: Host): MemberTable => node?.components?.membership.table as MemberTable

/**
 * Gives `host` the smallest possible change, a new client address for `gone`, and follows it through the cluster.
 * `gone` must be down, so that it cannot correct the address.
 */
export async function spread(cluster: SimulatedCluster, host: Host, gone: Host, number: number): Promise<Spreading> {
  const { time, network } = cluster
  const hosts = cluster.hosts.filter((other) => other !== gone)
  const before = bytesOf(cluster)
  const from = time.now
  const clientAddress = `elsewhere-${number}:7480`
  const knows = (other: Host): boolean => tableOf(other).member(gone.name)?.clientAddress === clientAddress
  const rounds = new Map<string, number>()
  let last: { readonly from: string; readonly to: string } | null = null
  // `onDelivered` fires before the receiver handles the message, so each delivery's effect is checked at the next one.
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
  if (moved === undefined || moved === 'unknown-member') throw new Error(`${gone.name} is not a member`)
  host.node?.components?.membership.receive(gone.name, { type: 'formed', table: moved })
  rounds.set(host.name, 0)
  if (!(await time.runUntilCondition(() => hosts.every(knows)))) throw new Error('the change did not reach all nodes')
  poll()
  const ms = time.now - from
  network.onDelivered = null
  await time.runUntil(from + QUIET_MS)
  return { ms, rounds: Math.max(...rounds.values()), bytes: bytesOf(cluster) - before }
}

/** The total bytes that running nodes have sent to their peers. */
export function bytesOf({ hosts }: SimulatedCluster): number {
  const sent = hosts.flatMap(({ node }) => [...(node?.components?.links.counters.sent.values() ?? [])])
  return sent.reduce((sum, { bytes }) => sum + bytes, 0)
}
