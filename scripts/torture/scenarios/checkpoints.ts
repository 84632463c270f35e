// Repeatedly kills a single node that is almost always writing a checkpoint, under a mixed workload. There are no other
// replicas, so recovery alone must restore every acknowledged write. The node must never report corruption.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { between, rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

/** The smallest allowed sizes, so that a checkpoint starts whenever the WAL outgrows the data. */
const SETTINGS = ['--segment-bytes-max', '64KiB', '--checkpoint-bytes-min', '64KiB']
const UP_MS = [20, 1200] as const
/** How long to wait for a checkpoint to start before killing the node anyway. */
const CHECKPOINT_WITHIN_MS = 3000
const POLL_MS = 1

export async function checkpoints(options: ScenarioOptions): Promise<void> {
  const { random, verdict } = options
  await using cluster = await startNodes(options, { nodes: 1, args: SETTINGS })
  const client = new AuditedClient(cluster, options)
  const node = cluster.node(0)
  const kills = random.fork('kills')
  // Only the full load fills the WAL quickly enough.
  await using workload = startWorkload(client, { short: false })
  for (const _ of rounds(options)) await killOnce(client, node, kills)
  await workload.stop()
  await checkEverything(client, options)
  const corruption = readFileSync(node.plan.logFile, 'utf8')
    .split('\n')
    .filter((line) => /corrupt|damage|quarantine/i.test(line))
  for (const line of corruption) verdict.violate(`${node.name} reported corruption: ${line}`)
  for (const name of filesOf(node)) verdict.hold(!name.startsWith('quarantine-'), `a file was quarantined: ${name}`)
}

/** Kills and restarts the node, either at a random time or just after it starts writing a checkpoint. */
async function killOnce(client: AuditedClient, node: NodeProcess, random: SeededRandom): Promise<void> {
  const { verdict } = client
  await client.untilWritten(20)
  await delay(between(random, UP_MS))
  if (random.chance(0.75)) {
    const giveUpAt = performance.now() + CHECKPOINT_WITHIN_MS
    while (!isWritingOne(node) && performance.now() < giveUpAt) await delay(POLL_MS)
    await delay(random.integer(0, 4))
  }
  await node.kill()
  verdict.inject('SIGKILL')
  if (isWritingOne(node)) verdict.count('  with a checkpoint half written')
  await node.restart()
}

function isWritingOne(node: NodeProcess): boolean {
  return filesOf(node).some((name) => name.startsWith('checkpoint-') && name.endsWith('.tmp'))
}

function filesOf(node: NodeProcess): readonly string[] {
  return readdirSync(node.plan.dir)
}
