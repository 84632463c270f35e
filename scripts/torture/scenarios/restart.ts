// Tests shutdown and startup. After SIGTERM a node must finish its requests and exit with status 0 in time. A node that
// is not allowed to join must exit with status 1. After all five nodes are killed at once, every acknowledged write
// must survive.

import { setTimeout as delay } from 'node:timers/promises'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { checkEverything } from '../final-check.ts'
import { kvPath, problemCode } from '../http-client.ts'
import { NodeProcess } from '../node-process.ts'
import { freePorts, type PortPair } from '../ports.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until, within } from '../waiting.ts'
import { Workload } from '../workload.ts'

const DRAIN_MS = 10_000
const SLOW_MS = 600
const JOINING_NODE_WITHIN_MS = 30_000
const IN_FLIGHT = 20
/** The number of acknowledged writes to wait for before killing all nodes. */
const WRITES_MIN = 60

export async function restart({ seconds, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ args: ['--log-level', 'warn'] })
  await drains(cluster, verdict)
  printStatus('the SIGTERM checks are done')
  await joiningNodes(cluster, verdict)
  printStatus('the checks of rejected joins are done')

  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  const until_ = performance.now() + seconds * 1000
  do {
    const workload = new Workload(client, { clients: 1, paceMs: 5 })
    workload.begin()
    if (!short) await delay(4000)
    const enough = client.audit.acknowledgedCount + WRITES_MIN
    await until('clients have written', () => client.audit.acknowledgedCount >= enough, 20_000)
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    await workload.end()
    for (const node of cluster.nodes) node.start()
    await Promise.all(cluster.nodes.map((node) => node.ready()))
    verdict.count('times that all five were killed')
  } while (!short && performance.now() < until_)
  await cluster.quiet()
  await checkEverything(client)
  return verdict
}

async function drains(cluster: Cluster, verdict: Verdict): Promise<void> {
  const node = cluster.node(3)
  const slow = JSON.stringify({ delayMs: SLOW_MS })
  const json = { 'content-type': 'application/json', 'quorate-forwarded': '?1' }
  await cluster.http.call(node.url, 'PUT', '/v1/dev/links', { headers: json, body: slow })
  const keys = Array.from({ length: IN_FLIGHT }, (_, index) => `in-flight-${index}`)
  const puts = keys.map((key) => cluster.http.tryCall(node.url, 'PUT', kvPath('drain', key), { body: key }))
  await until(
    'requests are in flight',
    async () =>
      (await cluster.json<{ readonly requestsInFlight: number }>(node, '/v1/stats')).requestsInFlight > IN_FLIGHT / 2,
    5000,
    10,
  )
  const startedAt = performance.now()
  node.signal('SIGTERM')
  await until('the node is draining', async () => !(await cluster.readyz(node)), 2000, 5)
  const refused = await cluster.http.tryCall(node.url, 'PUT', kvPath('drain', 'too-late'), { body: 'x' })
  if (refused !== null) {
    verdict.hold(
      refused.status === 503 && problemCode(refused) === 'not-ready',
      `a write to a draining node: ${refused.status}`,
    )
    verdict.hold(refused.headers['retry-after'] !== undefined, 'the answer of a draining node has no Retry-After')
  }
  const answers = await Promise.all(puts)
  const finished = answers.filter((answer) => answer?.status === 201).length
  verdict.metrics['requests in flight at SIGTERM that were finished'] = `${finished} of ${IN_FLIGHT}`
  verdict.hold(
    finished === IN_FLIGHT,
    `in flight at SIGTERM: ${answers.map((answer) => answer?.status ?? 'no answer').join()}`,
  )
  const exit = await within(DRAIN_MS + 2000, node.exited)
  verdict.metrics['ms from SIGTERM to exit'] = Math.round(performance.now() - startedAt)
  verdict.hold(
    exit?.code === 0,
    `a drained node exited with ${exit?.code ?? exit?.signal ?? 'nothing (still running)'}`,
  )
  node.start()
  await node.ready()
  await cluster.whole()
  for (const key of keys) {
    const read = await cluster.http.call(node.url, 'GET', kvPath('drain', key), { headers: { 'quorate-r': 'all' } })
    verdict.hold(read.body.toString() === key, `${key} after the restart: ${read.status}`)
  }
}

async function joiningNodes(cluster: Cluster, verdict: Verdict): Promise<void> {
  const join = cluster.nodes.map((node) => `127.0.0.1:${node.plan.peerPort}`).join()
  const [first, second] = (await freePorts(2)) as [PortPair, PortPair]
  const dir = `${cluster.folder}/joining`
  const clone = NodeProcess.at('node-1', first, `${dir}-0`, ['--join', join])
  const foreigner = NodeProcess.at('node-2', second, `${dir}-1`, ['--join', join, '--cluster', 'another'])
  try {
    const cases = [
      [clone, 'a new node with the name of a running member'],
      [foreigner, 'a node of another cluster'],
    ] as const
    await Promise.all(
      cases.map(async ([node, what]) => {
        node.start()
        const exit = await within(JOINING_NODE_WITHIN_MS, node.exited)
        const how = exit?.code ?? exit?.signal ?? 'nothing (still running)'
        verdict.hold(exit?.code === 1, `${what} exited with ${how}; its log: ${node.logTail(4)}`)
        verdict.hold(!node.reportedReady, `${what} reported that it was ready`)
      }),
    )
  } finally {
    await Promise.all([clone.kill(), foreigner.kill()])
  }
  const { members } = await cluster.json<{ readonly members: readonly { readonly name: string }[] }>(
    cluster.node(0),
    '/v1/cluster',
  )
  verdict.hold(
    members.length === cluster.nodes.length,
    `members after the rejected joins: ${members.map(({ name }) => name).join()}`,
  )
  verdict.hold(
    cluster.nodes.every(({ running }) => running),
    'a member exited because of a rejected join',
  )
  await cluster.whole()
}
