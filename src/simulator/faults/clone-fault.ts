// Starts a copy of a member's disk on another machine, as when an image is restored while the original still runs.
// The clone must refuse to serve. This is guaranteed only while the other nodes can reach the original, because
// otherwise they cannot detect the clone. The clone is stopped when the fault ends or another fault disturbs the
// cluster.

import type { Host } from '../simulated-cluster.ts'
import type { FaultContext } from './fault-context.ts'
import { cloneOf } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'

const POLL_MS = 50
/**
 * The clone first waits for the timestamps of its previous run to pass, and it stops only after peers have refused it
 * for a while.
 */
const TIMEOUT_MS = 10_000

export async function runClone(context: FaultContext): Promise<void> {
  const { world, time } = context
  const { cluster, violations } = world
  const host = context.victim()
  const startedAt = time.now
  // If peers could not reach the original, they would accept the clone in its place.
  if (!host || !isSeenSince(context, host, startedAt)) return
  const { node } = host
  // A route whose fault has just ended may have no link yet, or a link that the other end has closed.
  const wasLinked = cluster.hosts.some((other) => hears(other, host) && hears(host, other))
  const clone = cluster.cloneOf(host)
  context.note('clone', `${clone.name} runs as ${host.name}`)
  world.stability.begin(cloneOf(host.name))
  cluster.start(clone)
  const isSeen = (): boolean => isSeenSince(context, host, startedAt)
  while (clone.fatal === null && !clone.serving && isSeen() && time.now - startedAt < TIMEOUT_MS)
    await wait(time, POLL_MS)
  if (wasLinked && isSeen() && clone.fatal === null) violations.add('G3', `${clone.name} runs beside ${host.name}`)
  if (host.node !== node && host.exclusion === 'name-taken')
    violations.add('G11', `${host.name} ended because of its clone: ${host.fatal}`)
  cluster.crash(clone, 'reset', false)
  world.stability.end(cloneOf(host.name))
}

/** Whether the host, all other hosts and the routes to them have been free of faults since then. */
function isSeenSince(context: FaultContext, host: Host, since: number): boolean {
  const { world, stability } = context
  return world.cluster.hosts.every(({ name }) => stability.isRouteClearSince(host.name, name, since))
}

function hears({ node }: Host, other: Host): boolean {
  return node?.components?.links.reachable(other.name) === true
}
