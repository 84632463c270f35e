// Finds the partitions that have several replicas on one host, and so lose them together. The ring spreads replicas
// over zones and knows nothing of hosts, so this happens when there are too few hosts, or too few zones.

import { type Finding, finding, textOf } from '../../../core/findings.ts'
import type { Identity } from '../../../core/membership/identity.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import { partitionId } from '../../../core/ring/partition.ts'
import type { Ring } from '../../../core/ring/ring.ts'

export interface SharedHosts {
  /** Summed over the replication factors in use. */
  readonly partitions: number
  /** One for each replication factor that is affected. */
  readonly findings: readonly Finding[]
}

type Member = Pick<Identity, 'name' | 'peerAddress'>

/** Each node on a loopback address counts as a host of its own, as the nodes of `quorate dev` do. */
const LOOPBACK = new Set(['127.0.0.1', 'localhost', '[::1]'])
const HOSTS_NAMED_MAX = 5

/** Maps each member to its host, which is named after the first member that advertises the same address. */
export function hostsOf(members: readonly Member[]): ReadonlyMap<string, string> {
  const byHost = Map.groupBy(members, ({ name, peerAddress }) => {
    const address = peerAddress.replace(/:\d+$/, '')
    return LOOPBACK.has(address) ? `${address} ${nodeNameOf(name)}` : address
  })
  return new Map(byHost.values().flatMap((same) => same.map(({ name }) => [name, same[0]?.name ?? name] as const)))
}

/** Like `hostsOf`, but allows for the addresses of the members in `gone` being outdated. */
export function hostsDespite(gone: readonly string[], members: readonly Member[]): ReadonlyMap<string, string> {
  const live = members.filter(({ name }) => !gone.includes(name))
  const inUse = new Set(live.map(({ peerAddress }) => peerAddress))
  // A live member on the very same port has inherited the address, as containers do.
  const byAddress = hostsOf(members.filter(({ name, peerAddress }) => !gone.includes(name) || !inUse.has(peerAddress)))
  // The processes of a node are on one host, even if a dead one still has the node's earlier address.
  return new Map(members.map(({ name }) => [name, byAddress.get(nodeNameOf(name)) ?? nodeNameOf(name)]))
}

export function sharedHosts(
  ring: Ring,
  members: readonly Member[],
  replicationFactors: readonly number[],
): SharedHosts {
  const hosts = hostsOf(members)
  const findings: Finding[] = []
  let partitions = 0
  if (new Set(hosts.values()).size === hosts.size) return { partitions, findings }
  const hostCount = new Set(ring.members.map((name) => hosts.get(name))).size
  for (const n of replicationFactors) {
    const doubled = Array.from({ length: ring.partitions }, (_, partition) => {
      const used = ring.quorumsOf(partitionId(partition, n)).readers.map((name) => hosts.get(name) ?? name)
      return used.filter((host, index) => used.indexOf(host) < index)
    }).filter((repeated) => repeated.length > 0)
    if (doubled.length === 0) continue
    partitions += doubled.length
    const names = [...new Set(doubled.flat())].sort()
    const named = names.slice(0, HOSTS_NAMED_MAX).join(', ') + (names.length > HOSTS_NAMED_MAX ? ' and others' : '')
    const advice =
      hostCount < ring.effectiveN(n)
        ? `Add hosts until there are ${n}. Until then, only buckets with n=${hostCount} or lower are not affected.`
        : 'Give each host a zone of its own, with --zone or "quorate cluster set <member> --zone <host>". Over HTTP, send PATCH /v1/cluster/members/<member> with the body {"zone":"<host>"}.'
    const message =
      `With n=${n}, ${doubled.length} of ${ring.partitions} partitions have several replicas on one host (${named}), ` +
      'so losing that host can lose acknowledged writes.'
    const affected = ring.members.filter((name) => names.includes(hosts.get(name) ?? name))
    findings.push(finding('shared-host', message, advice, affected))
  }
  return { partitions, findings }
}

/**
 * Returns a function that gives the current findings. It computes them again only after a change, and logs new ones.
 */
export function watchSharedHosts(
  current: () => Parameters<typeof sharedHosts> | null,
  warn: (warning: string) => void,
): () => SharedHosts {
  let inputs: readonly unknown[] = []
  let found: SharedHosts = { partitions: 0, findings: [] }
  return () => {
    const now = current()
    if (now === null) return found
    const [ring, members, replicationFactors] = now
    const next = [ring, members, replicationFactors.join()]
    if (next.every((input, index) => input === inputs[index])) return found
    const before = found.findings.map(textOf)
    inputs = next
    found = sharedHosts(...now)
    for (const warning of found.findings.map(textOf)) if (!before.includes(warning)) warn(warning)
    return found
  }
}
