// Tampers with data directories under load: wipes one, starts a clone of one, and restores one from a stale backup. The
// cluster converges after each fault. No acknowledged write may be lost, no dot reused and no superseded value
// resurrected. A node must never serve from a cloned or stale directory.

import { cpSync, renameSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { NodeProcess } from '../../harness/node-process.ts'
import { within } from '../../harness/waiting.ts'
import { AuditedClient } from '../audited-client.ts'
import { converge } from '../convergence.ts'
import { checkEverything, checkKeys } from '../final-check.ts'
import { rounds, type ScenarioOptions, scratchFolder, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'
import { startWorkload } from '../workload.ts'

const WRITES_MIN = 40
/** Long enough for heartbeats to tell the peers how far a node's WAL has advanced. */
const REPORTED_WITHIN_MS = 1000
/** Most of this time is the start of the process, so an impostor gets as long as a member does. */
const REFUSED_WITHIN_MS = 60_000

export async function identity(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict } = options
  await using cluster = await startNodes(options, { nodes: short ? 3 : 5 })
  const client = new AuditedClient(cluster, options)
  const victims = random.fork('directories')
  for (const _ of rounds(options)) {
    for (const fault of [startImpostors, restoreStaleBackup]) {
      const keysBefore = client.audit.keys.length
      await using workload = startWorkload(client, options)
      await client.untilWritten(WRITES_MIN)
      await fault(client, victims.pick(cluster.nodes))
      await client.untilWritten(WRITES_MIN)
      await workload.stop()
      await converge(cluster, verdict, options)
      client.judgesFreshness = true
      await checkKeys(client, client.audit.keys.slice(keysBefore))
    }
  }
  await checkEverything(client, options)
}

/** Starts processes that claim to be a member while it runs. */
async function startImpostors(client: AuditedClient, node: NodeProcess): Promise<void> {
  const { cluster, verdict } = client
  using folder = scratchFolder()
  const dir = (name: string): string => join(folder.path, name)
  // Stop the node during the copies, so that they are consistent like an image of the disk.
  node.signal('SIGSTOP')
  for (const name of ['clone', 'renamed']) copyOf(node, dir(name))
  node.signal('SIGCONT')
  // Peers can detect the clone only while they are connected to the original.
  await cluster.whole()
  client.judgesFreshness = false
  await mustBeRefused(
    verdict,
    'a copy of a directory under the same name',
    await cluster.another(node.name, dir('clone')),
  )
  const other = cluster.nodes.find((each) => each !== node) as NodeProcess
  const impostors = [
    ['a copy of a directory under another name', other.name, dir('renamed')],
    ['a second process on a directory', node.name, node.plan.dir],
    ['a new node with the name of a running member', node.name, dir('new')],
    ['a node of another cluster', other.name, dir('foreign'), '--cluster', 'another'],
  ] as const
  await Promise.all(
    impostors.map(async ([what, name, data, ...flags]) =>
      mustBeRefused(verdict, what, await cluster.another(name, data), flags),
    ),
  )
  verdict.hold(cluster.serving.length === cluster.nodes.length, 'a member exited because of an impostor')
  await cluster.untilStable()
}

/** Peers remember that the node had acknowledged later writes, so it can only start again from an empty directory. */
async function restoreStaleBackup(client: AuditedClient, node: NodeProcess): Promise<void> {
  const { cluster, verdict } = client
  const old = `${node.plan.dir}-old`
  await node.kill()
  copyOf(node, old)
  await node.restart()
  // The node must take part in the writes, or the backup would not be stale.
  await cluster.whole()
  await client.untilWritten(WRITES_MIN)
  await delay(REPORTED_WITHIN_MS)
  await cluster.whole()
  await node.kill()
  node.wipe()
  renameSync(old, node.plan.dir)
  await mustBeRefused(verdict, 'a stale backup', node)
  await node.restart({ isWiped: true })
  verdict.inject('a wiped directory')
}

async function mustBeRefused(
  verdict: Verdict,
  what: string,
  node: NodeProcess,
  flags: readonly string[] = [],
): Promise<void> {
  node.start(...flags)
  verdict.inject(what)
  const exit = await within(REFUSED_WITHIN_MS, node.exited)
  verdict.hold(exit?.code === 1, `${what} ended with ${JSON.stringify(exit)}; its log ends:\n${node.logTail(4)}`)
  verdict.hold(!node.reportedReady, `${what} reported that it was ready`)
  await node.kill()
}

/** Copies the data directory, except for its lock, which is a socket. */
function copyOf(node: NodeProcess, to: string): void {
  cpSync(node.plan.dir, to, { recursive: true, filter: (path) => !basename(path).startsWith('.') })
}
