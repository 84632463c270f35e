// Repeatedly kills a single node that is almost always writing a checkpoint, under a mixed workload. There are no other
// replicas, so recovery alone must restore every acknowledged write. The node must never report corruption.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { checkEverything } from '../final-check.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'

/** The smallest allowed sizes, so that a checkpoint starts whenever the WAL outgrows the data. */
const SETTINGS = ['--segment-bytes-max', '64KiB', '--checkpoint-bytes-min', '64KiB']
const UP_MS = [20, 1200] as const
/** How long to wait for a checkpoint to start before killing the node anyway. */
const CHECKPOINT_WITHIN_MS = 3000
const POLL_MS = 1
/** The minimum number of kills, even if a slow machine overruns the scenario's time. */
const KILLS_MIN = 4

export async function checkpoints({ seconds, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ nodes: 1, args: ['--log-level', 'warn', ...SETTINGS] })
  const node = cluster.node(0)
  printStatus(`one node is ready; data and log in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  const workload = new Workload(client, { clients: short ? 2 : 3, paceMs: 1 })
  const endsAt = performance.now() + seconds * 1000
  const kills = random.fork('kills')
  workload.begin()
  for (let done = 0; done < KILLS_MIN || performance.now() < endsAt; done++) await killOnce(client, node, kills)
  await workload.end()
  printStatus(`${verdict.metrics['kills']} kills done; checking all keys`)
  await cluster.quiet()
  await checkEverything(client)
  const corruption = readFileSync(node.plan.logFile, 'utf8')
    .split('\n')
    .filter((line) => /corrupt|damage|quarantine/i.test(line))
  for (const line of corruption) verdict.violate(`${node.name} reported corruption: ${line}`)
  for (const name of filesOf(node)) verdict.hold(!name.startsWith('quarantine-'), `a file was quarantined: ${name}`)
  return verdict
}

/** Kills and restarts the node, either at a random time or just after it starts writing a checkpoint. */
async function killOnce({ audit, verdict }: AuditedClient, node: NodeProcess, random: SeededRandom): Promise<void> {
  const before = audit.acknowledgedCount
  await until('writes are acknowledged again', () => audit.acknowledgedCount > before, 30_000)
  await delay(between(random, UP_MS))
  if (random.chance(0.75)) {
    const giveUpAt = performance.now() + CHECKPOINT_WITHIN_MS
    while (!isWritingOne(node) && performance.now() < giveUpAt) await delay(POLL_MS)
    await delay(random.integer(0, 4))
  }
  await node.kill()
  verdict.count('kills')
  if (isWritingOne(node)) verdict.count('  with a checkpoint half written')
  node.start()
  await node.ready()
}

function isWritingOne(node: NodeProcess): boolean {
  return filesOf(node).some((name) => name.startsWith('checkpoint-') && name.endsWith('.tmp'))
}

function filesOf(node: NodeProcess): readonly string[] {
  return readdirSync(node.plan.dir)
}

function between(random: SeededRandom, [least, most]: readonly [number, number]): number {
  return least + random.next() * (most - least)
}
