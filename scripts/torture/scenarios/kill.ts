// Repeatedly kills nodes with SIGKILL under a mixed workload, with at most two of five down at a time, and finally all
// five at once. Strict reads are checked as they return. Afterwards no acknowledged write may be missing, no superseded
// value may reappear, the replicas must be identical, and no hints may remain.

import { setTimeout as delay } from 'node:timers/promises'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { between, rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

const DOWN_MAX = 2
const DOWN_MS = [300, 4000] as const
const SHORT_DOWN_MS = [0, 1000] as const
const WRITES_MIN = 30
const BETWEEN_MS = [200, 2500] as const

export async function kill(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict } = options
  await using cluster = await startNodes(options)
  const client = new AuditedClient(cluster, options)
  await using workload = startWorkload(client, options)
  const revivals = new Set<Promise<void>>()
  const kills = random.fork('kills')
  for (const _ of rounds(options)) {
    await client.untilWritten(WRITES_MIN)
    if (!short) await delay(between(kills, BETWEEN_MS))
    if (revivals.size >= DOWN_MAX) await Promise.race(revivals)
    const node = kills.pick(cluster.serving)
    await node.kill()
    verdict.inject('SIGKILL')
    const revival: Promise<void> = delay(between(kills, short ? SHORT_DOWN_MS : DOWN_MS))
      .then(() => node.restart())
      .catch((error: unknown) => verdict.violate(String(error)))
      .finally(() => revivals.delete(revival))
    revivals.add(revival)
  }
  await Promise.all(revivals)
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  verdict.inject('SIGKILL of all nodes')
  await workload.stop()
  await cluster.startNodes(cluster.nodes)
  await checkEverything(client, options)
}
