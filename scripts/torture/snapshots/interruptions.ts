// Kills and pauses the coordinator, another holder and the backup command at each step of a snapshot. Writes must go on,
// and the nodes must free what is left of the snapshots, although nobody ends them.

import { join } from 'node:path'
import { type RunningCommand, startCommand } from '../../harness/command.ts'
import { startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { BUCKET } from './accounts.ts'
import type { Backup } from './backups.ts'
import { giveOrder, type Signal, SIGNALS, type Step, STEPS } from './signal-orders.ts'
import { PROGRESS_WITHIN_MS, revive, type Stage, tryTake } from './stage.ts'
import { CONTROL_BUCKET, WriteProbes } from './write-probes.ts'

interface NodeFault {
  readonly role: 'the coordinator' | 'a holder'
  readonly step: Step
  readonly signal: Signal
}

const NODE_FAULTS: readonly NodeFault[] = (['the coordinator', 'a holder'] as const).flatMap((role) =>
  STEPS.flatMap((step) => SIGNALS.map((signal) => ({ role, step, signal }))),
)
/** The other members then hold for as long as they can. It leaves no snapshot that would take a minute to end. */
const SHORT_FAULT: NodeFault = { role: 'the coordinator', step: 'before the resume', signal: 'SIGSTOP' }
/** The command is waiting for its snapshot, or reading it. */
const COMMAND_STEPS: readonly Step[] = ['before the hold', 'before a read']
/** A snapshot ends after a minute without use, and the nodes look for those once a second. */
const FREED_TARGET_MS = 65_000
const FREED_WITHIN_MS = 180_000
const POLL_MS = 500

interface InterruptedBackup extends Omit<Backup, 'result'> {
  readonly command: RunningCommand
}

/** Returns the backups of the commands that were paused until their snapshots had ended. */
export async function interruptSnapshots(stage: Stage): Promise<Backup[]> {
  const { cluster, accounts, share = 1, short, random } = stage
  await cluster.configure(CONTROL_BUCKET, { conflict: 'atomic' })
  // A light load gives the abandoned snapshots records to save, and leaves the CPU to the probes.
  await using clients = accounts.start(random.fork('clients during interruptions'), 1000)
  const entries = random.fork('entries')
  const shuffled = random.fork('interruptions').shuffle(NODE_FAULTS)
  for (const fault of short ? [SHORT_FAULT] : shuffled.slice(0, Math.ceil(shuffled.length / share)))
    await interruptNode(stage, entries.pick(cluster.nodes), fault)

  const paused: InterruptedBackup[] = []
  for (const step of short ? [] : COMMAND_STEPS) {
    await interruptCommand(stage, entries.pick(cluster.nodes), step, 'SIGKILL')
    paused.push(await interruptCommand(stage, entries.pick(cluster.nodes), step, 'SIGSTOP'))
  }
  await untilFreed(stage)

  const backups: Backup[] = []
  for (const { command, ...backup } of paused) {
    command.child.kill('SIGCONT')
    backups.push({ ...backup, result: await command.result })
  }
  await clients.stop()
  return backups
}

/** The client asks `entry`, which passes its requests to the first member. */
async function interruptNode(stage: Stage, entry: NodeProcess, { role, step, signal }: NodeFault): Promise<void> {
  const { cluster, verdict } = stage
  const coordinator = cluster.node(0)
  const others = cluster.nodes.filter((node) => node !== coordinator)
  const nodes = (role === 'the coordinator' ? [coordinator] : others).map(({ name }) => name)
  await using probes = await WriteProbes.start(stage)
  using order = giveOrder(cluster, { nodes, step, signal })
  // A snapshot may be refused before it reaches the step.
  await using reader = startLoad(1, { pauseMs: POLL_MS }, async () => {
    await useSnapshot(stage, entry)
    return order.sender() === undefined
  })
  await until(`${role} is ${step}`, () => order.sender() !== undefined, PROGRESS_WITHIN_MS)
  const victim = order.sender() as NodeProcess
  verdict.inject(`${signal} of ${role} during a snapshot`)
  const survivors = cluster.nodes.filter((node) => node !== victim)
  await probes.judge(`${signal} of ${role} ${step}`, survivors)
  await revive(cluster, victim, signal)
  await reader.stop()
}

/** Takes, reads and ends a snapshot. If the node is dead, the snapshot is abandoned. */
async function useSnapshot({ cluster }: Stage, node: NodeProcess): Promise<void> {
  const id = await tryTake(cluster, node, BUCKET)
  if (id === null) return
  await cluster.http.tryCall(node.url, 'GET', `/v1/kv/${BUCKET}?snapshot=${id}&limit=10`)
  await cluster.http.tryCall(node.url, 'DELETE', `/v1/snapshots/${id}`)
}

async function interruptCommand(
  stage: Stage,
  node: NodeProcess,
  step: Step,
  signal: Signal,
): Promise<InterruptedBackup> {
  const { cluster, verdict } = stage
  const what = `${signal} of the command ${step}`
  const file = join(cluster.folder, `${what.replaceAll(' ', '-')}.backup`)
  await using probes = await WriteProbes.start(stage)
  const beganAt = Date.now()
  const command = startCommand(node, 'backup', file, '--bucket', BUCKET, '--require-snapshot')
  const { child } = command
  using order = giveOrder(cluster, { nodes: cluster.nodes.map(({ name }) => name), step, signal, pid: child.pid })
  const isOver = (): boolean => order.sender() !== undefined || child.exitCode !== null
  await until(`the command is ${step}`, isOver, PROGRESS_WITHIN_MS)
  if (order.sender() === undefined) {
    await command.result
    throw new Error(`the command has ended, but no node was ${step}`)
  }
  verdict.inject(`${signal} of the command during a snapshot`)
  await probes.judge(what, cluster.nodes)
  return { file, what, beganAt, command }
}

async function untilFreed({ cluster, short, verdict, printStatus }: Stage): Promise<void> {
  const from = performance.now()
  const statsOfAll = () => Promise.all(cluster.nodes.map((node) => cluster.snapshots(node)))
  let stats = await statsOfAll()
  verdict.metrics['abandoned snapshots on one node at the end'] = Math.max(...stats.map(({ open }) => open))
  verdict.metrics['their memory, bytes'] = Math.max(...stats.map(({ bytes }) => bytes))
  printStatus('waiting until no snapshot is open')
  const isFreed = async (): Promise<boolean> => {
    stats = await statsOfAll()
    return stats.every(({ open, bytes }) => open === 0 && bytes === 0)
  }
  await until(() => `no node keeps a snapshot: ${JSON.stringify(stats)}`, isFreed, FREED_WITHIN_MS, POLL_MS)
  const ms = Math.round(performance.now() - from)
  verdict.metrics['time until they were freed, ms'] = ms
  const miss = `abandoned snapshots were freed after ${ms} ms; the target is ${FREED_TARGET_MS} ms`
  if (!short) verdict.latency.expect(ms <= FREED_TARGET_MS, miss)
}
