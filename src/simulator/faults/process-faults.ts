// Process faults: kills, power cuts, graceful stops, pauses, slowness and an operator-triggered repair at a bad moment.
// A host that a fault takes down is restarted when the fault ends.

import { QuorateError, race } from '../../errors.ts'
import { primariesOf } from '../evidence/holdings.ts'
import type { FaultKind, UNSENT_KINDS } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../machines/simulated-disk.ts'
import { pauseOf } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'
import { cut } from './network-faults.ts'
import { between } from './network-shapes.ts'
import { interruptBeforeSend, killUnsent, pauseUnsent } from './unsent-writes.ts'

/**
 * For `forgetfulQuorum`: how long the key is written once the cut is noticed. `READING_MS` is how long it is read after
 * the crash.
 */
const WRITING_MS = 600
const READING_MS = 3500
/** For `beforeSend`: how long to wait for a write that the host coordinates. */
const AMBUSH_MS = 2000

export async function down(context: FaultContext, kind: 'kill' | 'power-cut', durationMs: number): Promise<void> {
  const host = context.victim((candidate) => candidate.process?.alive === true && mayEnd(context, candidate))
  if (!host) return
  context.note(kind, `${host.name} for ${durationMs.toFixed(0)}`)
  context.end(host, kind === 'kill' ? 'reset' : 'silent', kind === 'power-cut')
  await context.operator.backAfter(host, durationMs)
}

/**
 * A key with `memory` durability is written while one primary is cut off. Another primary crashes before its disk has
 * those writes, and then clients read where only these two can be reached.
 */
export async function forgetfulQuorum(context: FaultContext): Promise<void> {
  const { world, random, losses, operator, stability } = context
  const { cluster, history, plan } = world
  const keys = [...history.keys.values()].filter(({ settings }) => settings.durability === 'memory')
  if (keys.length === 0 || world.load !== null || !losses.isWhole) return
  const key = random.pick(keys)
  const [absent, host] = random.shuffle(primariesOf(cluster, key)).map((name) => cluster.host(name))
  if (!absent || !host?.serving || operator.keepsDown(host)) return
  const hot = { bucket: key.bucket, key: key.key }
  const cutOff = (hosts: readonly string[], ms: number): Promise<void> =>
    cut(context, 'forgetful-quorum', (_random, names) => between(hosts, names), ms)
  world.load = { hot, pace: 0.5 }
  stability.begin(host.name)
  host.disk.faults = { ...host.disk.faults, meanMs: 500 }
  await cutOff([absent.name], (plan.timings.failureTimeoutMs ?? 0) + WRITING_MS)
  host.disk.faults = { ...host.disk.faults, meanMs: NO_DISK_FAULTS.meanMs }
  context.endDiskFault(host)
  world.load = { hot, pace: 0.5, isReading: true, through: absent }
  const healed = cutOff([absent.name, host.name], READING_MS)
  if (host.serving && !operator.keepsDown(host)) {
    context.end(host, 'reset', random.chance(0.5))
    await operator.backAfter(host, 0)
  }
  await healed
  world.load = null
}

/** Models SIGTERM: the node finishes its requests, syncs everything and exits. */
export async function stop(context: FaultContext, durationMs: number): Promise<void> {
  const { world, time, stability, losses, operator } = context
  const host = context.victim((candidate) => candidate.serving && mayEnd(context, candidate))
  const node = host?.node
  if (!host || !node) return
  context.note('graceful-stop', `${host.name} for ${durationMs.toFixed(0)}`)
  operator.keepDown(host)
  stability.begin(host.name)
  if (world.plan.memory) {
    losses.note(host.name)
    losses.stopping.add(host.name)
  }
  // On a full disk, the node cannot record its clean shutdown.
  await race([node.lifecycle.drain(500).catch(unlessStorageFailed), wait(time, 1500)])
  losses.stopping.delete(host.name)
  stability.end(host.name)
  if (host.node === node) context.end(host, 'reset', false)
  await operator.backAfter(host, durationMs)
}

export async function restartAll(context: FaultContext): Promise<void> {
  const { world, random, operator } = context
  const { cluster, plan } = world
  if (plan.memory || cluster.serving.length < cluster.hosts.length || operator.keepsAnyDown) return
  const powerCut = random.chance(0.5) && !plan.buckets.some(({ settings }) => settings.durability === 'memory')
  context.note('restart-all', powerCut ? 'power cut' : 'killed')
  for (const host of cluster.hosts) context.end(host, powerCut ? 'silent' : 'reset', powerCut)
  const pauses = cluster.hosts.map((host) => [host, random.exponential(300)] as const)
  await Promise.all(pauses.map(([host, pauseMs]) => operator.backAfter(host, pauseMs)))
}

export async function pause(context: FaultContext, durationMs: number): Promise<void> {
  const { time, stability } = context
  const host = context.victim()
  if (!host) return
  context.note('pause', `${host.name} for ${durationMs.toFixed(0)}`)
  stability.begin(host.name)
  host.process?.pause(durationMs)
  await wait(time, durationMs + 50)
  stability.disturb(pauseOf(host.name))
  stability.end(host.name)
}

/** Pauses or kills a host between storing the next write that it coordinates and sending it to the other replicas. */
export async function beforeSend(
  context: FaultContext,
  kind: (typeof UNSENT_KINDS)[number],
  durationMs: number,
): Promise<void> {
  const { world, time, stability, operator } = context
  const isKill = kind === 'kill-before-send'
  const host = context.victim()
  if (!host || (isKill && world.plan.memory)) return
  const interrupt = async (): Promise<void> => {
    if (operator.keepsDown(host)) return
    context.note(kind, `${host.name} for ${durationMs.toFixed(0)}`)
    stability.begin(host.name)
    if (isKill) operator.keepDown(host)
    await (isKill ? killUnsent(world.cluster, host) : pauseUnsent(world.cluster, host, durationMs))
    stability.disturb(pauseOf(host.name))
    stability.end(host.name)
    if (isKill) await operator.backAfter(host, durationMs)
  }
  await interruptBeforeSend(time, host, { withinMs: AMBUSH_MS }, interrupt)
}

/** Stalls a member again and again, each time too briefly for its peers to give it up. */
export async function slow(
  context: FaultContext,
  kind: FaultKind,
  stallMsMax: number,
  durationMs: number,
): Promise<void> {
  const { time, stability, random } = context
  const host = context.victim()
  if (!host) return
  context.note(kind, `${host.name} for ${durationMs.toFixed(0)}`)
  stability.begin(host.name)
  const until = time.now + durationMs
  while (time.now < until) {
    const stallMs = random.next() * stallMsMax
    host.process?.pause(stallMs)
    await wait(time, stallMs + random.exponential(25))
  }
  stability.disturb(pauseOf(host.name))
  stability.end(host.name)
}

export async function repairNow(context: FaultContext): Promise<void> {
  const host = context.victim()
  if (!host?.node) return
  context.note('repair-now', host.name)
  // A node that crashes meanwhile never answers.
  await race([host.node.repairNow().catch(unlessStorageFailed), wait(context.time, 3000)])
}

/** Without disks, every process exit destroys copies. */
function mayEnd(context: FaultContext, { name }: Host): boolean {
  return !context.world.plan.memory || context.losses.mayLose(name)
}

function unlessStorageFailed(error: unknown): void {
  if (!(error instanceof QuorateError && error.code === 'storage-failed')) throw error
}
