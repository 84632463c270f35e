// Repeatedly delays every disk write and fsync of one node by 0.2 to 1.5 s, for a few seconds at a time. The other
// replicas must form write quorums without it, even for requests that the slow node coordinates.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../harness/waiting.ts'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { Injection, SYNCS, whyNoInjection, WRITES } from '../injection.ts'
import { between, rounds, type ScenarioOptions, scratchFolder, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

const SLOW_MS = [200, 1500] as const
const LASTS_MS = 3000

export async function slowDisks(options: ScenarioOptions): Promise<void> {
  const { random, verdict } = options
  using folder = scratchFolder()
  const log = join(folder.path, 'strace.log')
  const why = await whyNoInjection(log)
  if (why !== null) return verdict.skip('slow disks', why)
  await using cluster = await startNodes(options)
  const client = new AuditedClient(cluster, options)
  const choice = random.fork('which disk')
  await using workload = startWorkload(client, options)
  for (const _ of rounds(options)) {
    const what = `delay_enter=${Math.round(between(choice, SLOW_MS) * 1000)}`
    const injection = await new Injection(choice.pick(cluster.pids), `${WRITES},${SYNCS}`, what, log).attached()
    await until('calls are slow', () => injection.count > 0, 30_000)
    await delay(LASTS_MS)
    verdict.count('slowed system calls', await injection.end())
    verdict.inject('slow disk')
  }
  await workload.stop()
  await checkEverything(client, options)
}
