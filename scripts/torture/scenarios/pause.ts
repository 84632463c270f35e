// Repeatedly pauses nodes with SIGSTOP for 1 to 30 s, at most two of five at a time. Peers see a paused node as dead.
// When it resumes, its state is outdated and its sockets hold old messages. It must not acknowledge anything wrongly or
// remove any member.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { converge } from '../convergence.ts'
import { checkEverything } from '../final-check.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { Workload } from '../workload.ts'

const PAUSED_MAX = 2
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

export async function pause({ seconds, cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  if (process.platform === 'win32') return verdict.skip('pauses', 'this needs SIGSTOP and SIGCONT')
  await using cluster = await Cluster.start({ args: ['--log-level', 'warn'] })
  printStatus(`five nodes are ready; data and logs in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  const timeoutRandom = random.fork('patience')
  client.timeoutMs = () => TIMEOUT_MS[!short && timeoutRandom.next() < LONG_TIMEOUT_RATE ? 1 : 0]
  client.avoids = (node) => node.isPaused && timeoutRandom.next() > PAUSED_NODE_RATE
  const workload = new Workload(client, { clients: short ? 1 : 2, paceMs: short ? 10 : 5 })
  workload.begin()
  const pauses = random.fork('pauses')
  const endsAt = performance.now() + seconds * 1000
  const paused = new Set<Promise<void>>()
  for (let count = 0; cycles > 0 ? count < cycles : performance.now() < endsAt; count++) {
    await delay(between(pauses, BETWEEN_MS))
    if (paused.size >= PAUSED_MAX) await Promise.race(paused)
    const node = pauses.pick(cluster.nodes.filter(({ isPaused }) => !isPaused))
    const pausing = pauseOf(node, logUniform(pauses, short ? SHORT_PAUSE_MS : PAUSE_MS), verdict)
    paused.add(pausing)
    void pausing.then(() => paused.delete(pausing))
    if (count % 10 === 9) printStatus(`${count + 1} pauses`)
  }
  await Promise.all(paused)
  await workload.end()
  printStatus('all nodes have resumed; waiting for hints to drain and replicas to agree')
  await converge(cluster, verdict, { short })
  await checkEverything(client)
  for (const node of cluster.nodes) verdict.hold(node.running, `${node.name} exited; its log ends:\n${node.logTail()}`)
  return verdict
}

async function pauseOf(node: NodeProcess, ms: number, verdict: Verdict): Promise<void> {
  node.signal('SIGSTOP')
  verdict.inject('SIGSTOP')
  verdict.count('pauses')
  verdict.count('seconds of pauses', Math.round(ms / 1000))
  await delay(ms)
  node.signal('SIGCONT')
}

function between(random: SeededRandom, [least, most]: readonly [number, number]): number {
  return least + random.next() * (most - least)
}

/** Draws from a log-uniform distribution, so that 1 to 2 s is as likely as 15 to 30 s. */
function logUniform(random: SeededRandom, [least, most]: readonly [number, number]): number {
  return least * (most / least) ** random.next()
}
