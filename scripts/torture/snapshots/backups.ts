// Takes backups of the accounts while a member is dead, slow or paused, and checks them by restoring each into another
// cluster.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { EXIT } from '../../../src/tools/command/exit-status.ts'
import { type CommandResult, runCommand, startCommand } from '../../harness/command.ts'
import { startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { untilCompleted } from '../progress.ts'
import { between, rounds, startNodes } from '../scenario.ts'
import { BUCKET } from './accounts.ts'
import { giveOrder, type Signal } from './signal-orders.ts'
import { PROGRESS_WITHIN_MS, revive, type Stage } from './stage.ts'

export interface Backup {
  readonly file: string
  /** The circumstances in which it was taken. */
  readonly what: string
  /** When its command was started, in Unix milliseconds. */
  readonly beganAt: number
  readonly result: CommandResult
}

/** Runs a backup. The command is given the address of one of these nodes, and finds the others through it. */
type Take = (nodes: readonly NodeProcess[]) => Promise<Backup>
type Fault = (stage: Stage, take: Take) => Promise<Backup>

/** The rounds take these in turn, and the short form has only the first. */
const FAULTS: readonly (readonly [what: string, fault: Fault])[] = [
  ['SIGKILL of a holder during a backup', (stage, take) => signalDuring(stage, take, 'SIGKILL')],
  ['all members healthy', ({ cluster }, take) => take(cluster.nodes)],
  ['a slow member', slowDown],
  ['SIGKILL before a backup', (stage, take) => signalBefore(stage, take, 'SIGKILL')],
  ['SIGSTOP of a holder during a backup', (stage, take) => signalDuring(stage, take, 'SIGSTOP')],
  ['SIGSTOP before a backup', (stage, take) => signalBefore(stage, take, 'SIGSTOP')],
]
const CONTROLS = { short: 1, long: 3 }
const TRANSFERS_BETWEEN_BACKUPS = { short: 16, long: 200 }
/** A backup of the long form reads at least ten pages from each holder. */
const READS_BEFORE_SIGNAL_MAX = 8
/** The pauses of a slow member are shorter and longer than a hold. */
const SLOW_PAUSE_MS = [20, 400] as const
const SLOW_RUN_MS = 50

export async function takeBackups(stage: Stage): Promise<Backup[]> {
  const { cluster, accounts, short, random, verdict, printStatus } = stage
  const form = short ? 'short' : 'long'
  await using clients = accounts.start(random.fork('clients'), short ? 500 : 5)
  const letClientsWork = (): Promise<void> => {
    const count = TRANSFERS_BETWEEN_BACKUPS[form]
    return untilCompleted('transfers are acknowledged', () => accounts.acknowledged, count, PROGRESS_WITHIN_MS)
  }
  const backups: Backup[] = []
  for (const round of rounds(stage)) {
    const [what, fault] = FAULTS[round % FAULTS.length] as (typeof FAULTS)[number]
    const inRound = { ...stage, random: random.fork(`backup ${round}`) }
    const file = join(cluster.folder, `${round}.backup`)
    await letClientsWork()
    const backup = await fault(inRound, (nodes) => backUp(stage, inRound.random.pick(nodes), file, what))
    backups.push(backup)
    verdict.inject(what)
    printStatus(`backup ${round}, with ${what}: ${backup.result.summary['seconds']?.toFixed(1)} s`)
  }
  for (let control = 0; control < CONTROLS[form]; control++) {
    const file = join(cluster.folder, `control-${control}.backup`)
    await letClientsWork()
    const beganAt = Date.now()
    const result = await runCommand(cluster.node(0), 'backup', file, '--no-snapshot')
    backups.push({ file, what: '--no-snapshot', beganAt, result })
  }
  await clients.stop()
  return backups
}

/** On a busy machine, members may answer too late for a snapshot. The command then says so, and is run again. */
async function backUp({ short, verdict }: Stage, node: NodeProcess, file: string, what: string): Promise<Backup> {
  const giveUpAt = performance.now() + 2 * PROGRESS_WITHIN_MS
  for (;;) {
    const beganAt = Date.now()
    const command = startCommand(node, 'backup', file, '--require-snapshot')
    try {
      const result = await command.result
      verdict.hold(result.snapshotAt !== null, `a backup with ${what} succeeded without its required snapshot`)
      if (result.stderr.includes('starts over')) verdict.count('backups that started over')
      return { file, what, beganAt, result }
    } catch (error) {
      if (command.child.exitCode !== EXIT.quorumNotMet || performance.now() > giveUpAt) throw error
      verdict.count('backups that got no snapshot and were run again')
      const reason = String(error).trim().split('\n').slice(1).join('; ')
      if (!short) verdict.latency.expect(false, `a backup with ${what} had to be run again: ${reason}`)
    }
  }
}

async function signalBefore({ cluster, random }: Stage, take: Take, signal: Signal): Promise<Backup> {
  const victim = random.pick(cluster.nodes)
  victim.signal(signal)
  const backup = await take(cluster.nodes.filter((node) => node !== victim))
  await revive(cluster, victim, signal)
  return backup
}

/** The victim stays away until the backup has ended, so the backup has to start over. */
async function signalDuring({ cluster, short, random }: Stage, take: Take, signal: Signal): Promise<Backup> {
  // The command's first node is spared, so that the command can be run again.
  const first = random.pick(cluster.nodes)
  const nodes = cluster.nodes.filter((node) => node !== first).map(({ name }) => name)
  const count = short ? 1 : random.integer(2, READS_BEFORE_SIGNAL_MAX)
  using order = giveOrder(cluster, { nodes, step: 'before a read', count, signal })
  const backup = await take([first])
  const victim = order.sender()
  if (victim === undefined) throw new Error(`a backup ended before any holder was read ${count} times`)
  await revive(cluster, victim, signal)
  return backup
}

async function slowDown({ cluster, random }: Stage, take: Take): Promise<Backup> {
  const victim = random.pick(cluster.nodes)
  const pauses = random.fork('pauses')
  await using stutter = startLoad(1, { pauseMs: SLOW_RUN_MS }, async () => {
    victim.signal('SIGSTOP')
    await delay(between(pauses, SLOW_PAUSE_MS))
    victim.signal('SIGCONT')
  })
  const backup = await take(cluster.nodes)
  await stutter.stop()
  await cluster.whole(PROGRESS_WITHIN_MS)
  return backup
}

/** A backup without a snapshot is a control. It shows that the check can fail, but it may be right by chance. */
export async function checkBackups(stage: Stage, backups: readonly Backup[]): Promise<void> {
  const { accounts, verdict, printStatus } = stage
  await using target = await startNodes(stage, { nodes: 1 })
  const node = target.node(0)
  for (const { file, what, beganAt, result } of backups) {
    const { startedAt, snapshotAt } = result
    // The start that the command reports is later than that of its process, and so asks for more transfers.
    const period = { from: Math.max(beganAt, startedAt ?? 0), to: snapshotAt ?? Infinity }
    await runCommand(node, 'restore', file)
    const flaws = await accounts.flawsOfCopy(node.url, period)
    await target.call(node, 'DELETE', `/v1/buckets/${BUCKET}`)
    if (snapshotAt === null) {
      verdict.count('controls without a snapshot')
      verdict.count('controls that the check finds wrong', flaws.length > 0 ? 1 : 0)
      printStatus(`a backup with ${what}: ${flaws.join('; ') || 'it is right'}`)
    } else {
      verdict.hold(flaws.length === 0, `${file}, taken with ${what}, is wrong: ${flaws.join('; ')}`)
      verdict.count('backups restored and checked')
    }
  }
}
