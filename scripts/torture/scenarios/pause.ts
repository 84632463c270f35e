// Repeatedly pauses nodes with SIGSTOP for 1 to 30 s, at most two of five at a time. Peers see a paused node as dead.
// When it resumes, its state is outdated and its sockets hold old messages. It must not acknowledge anything wrongly or
// remove any member.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { between, rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

const PAUSED_MAX = 2
const WRITES_MIN = 20
const PAUSE_MS = [1000, 30_000] as const
const SHORT_PAUSE_MS = [800, 3500] as const
const BETWEEN_MS = [200, 2000] as const
/**
 * Most requests use the short timeout. The fraction `LONG_TIMEOUT_RATE` waits long enough for a paused node to resume.
 */
const TIMEOUT_MS = [4000, 35_000] as const
const LONG_TIMEOUT_RATE = 0.1
/**
 * The probability that a request may choose a paused node. If all could, clients would spend most of the run waiting.
 */
const PAUSED_NODE_RATE = 0.1

export async function pause(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict } = options
  if (process.platform === 'win32') return verdict.skip('pauses', 'this needs SIGSTOP and SIGCONT')
  await using cluster = await startNodes(options)
  const client = new AuditedClient(cluster, options)
  const timeoutRandom = random.fork('patience')
  if (!short) client.timeoutMs = () => TIMEOUT_MS[timeoutRandom.next() < LONG_TIMEOUT_RATE ? 1 : 0]
  client.avoids = (node) => node.isPaused && timeoutRandom.next() > PAUSED_NODE_RATE
  await using workload = startWorkload(client, options)
  const pauses = random.fork('pauses')
  const paused = new Set<Promise<void>>()
  for (const _ of rounds(options)) {
    await (short ? client.untilWritten(WRITES_MIN) : delay(between(pauses, BETWEEN_MS)))
    if (paused.size >= PAUSED_MAX) await Promise.race(paused)
    const node = pauses.pick(cluster.nodes.filter(({ isPaused }) => !isPaused))
    node.signal('SIGSTOP')
    verdict.inject('SIGSTOP')
    const pausing = delay(logUniform(pauses, short ? SHORT_PAUSE_MS : PAUSE_MS)).then(() => {
      node.signal('SIGCONT')
      paused.delete(pausing)
    })
    paused.add(pausing)
  }
  await Promise.all(paused)
  await client.untilWritten(WRITES_MIN)
  await workload.stop()
  await checkEverything(client, options)
  for (const node of cluster.nodes) verdict.hold(node.running, `${node.name} exited; its log ends:\n${node.logTail()}`)
}

/** Draws from a log-uniform distribution, so that 1 to 2 s is as likely as 15 to 30 s. */
function logUniform(random: SeededRandom, [least, most]: readonly [number, number]): number {
  return least * (most / least) ** random.next()
}
