// Tests failure detection. Nodes are killed, fall silent, are paused for 20 s, lose one link, and lose 1 % of their
// packets for several minutes. Failed nodes must be reported promptly and healthy ones never. Detection time is
// measured over HTTP, as an operator sees it. An unreachable node must remain a member and keep its partitions.
//
// Detection times and false alarms depend on the machine, so only the long form judges them.

import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster, MemberJson, MembersJson } from '../../harness/cluster.ts'
import { kvPath } from '../../harness/http-client.ts'
import { runLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { median } from '../../harness/statistics.ts'
import { until } from '../../harness/waiting.ts'
import { Namespaces, whyNoLoss } from '../namespaces.ts'
import { rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import { Starvation } from '../starvation.ts'
import type { Verdict } from '../verdict.ts'

const NODES = 5
const KILL_NOTICED_MS = 2000
const PAUSE_MS = 20_000
const NOTICED_WITHIN_MS = 30_000
const LOSS_PERCENT = 1
const LOSS_SECONDS = 300
const POLL_MS = 100

export async function reachability(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict, printStatus } = options
  const why = short ? null : whyNoLoss()
  if (why !== null) verdict.skip('packet loss', why)
  using network = short || why !== null ? null : new Namespaces(NODES)
  await using cluster = await startNodes(options, network ? { network } : {})
  await cluster.whole()
  const rings = await ringsOf(cluster)
  const killTimes: number[] = []
  for (const _ of rounds(options)) {
    const [killed, silent, other] = random.shuffle(cluster.nodes) as [NodeProcess, NodeProcess, NodeProcess]
    verdict.inject('SIGKILL')
    killed.signal('SIGKILL')
    killTimes.push(await noticed(cluster, killed))
    await killed.restart()
    await cluster.whole()
    await silence(cluster, verdict, silent, other)
  }
  const killMs = median(killTimes)
  verdict.metrics['median time to detect a kill, ms'] = killMs
  if (!short) {
    const miss = `the median time to detect a kill is ${killMs} ms; the target is ${KILL_NOTICED_MS} ms`
    verdict.latency.expect(killMs <= KILL_NOTICED_MS, miss)
  }
  printStatus('pausing a node')
  await stop(cluster, verdict, random.pick(cluster.nodes), short ? 0 : PAUSE_MS)
  if (network) await lossy(cluster, network, verdict)
  verdict.hold((await ringsOf(cluster)) === rings, 'partition ownership changed without a membership change')
}

/** Silences a node without closing its connections, as when a machine loses power, and then only its link to `other`. */
async function silence(cluster: Cluster, verdict: Verdict, node: NodeProcess, other: NodeProcess): Promise<void> {
  verdict.inject('a node falls silent')
  await cluster.cut(cluster.nodes.filter((each) => each !== node).map(({ name }) => [node.name, name] as const))
  await noticed(cluster, node)
  const isGone = (): Promise<boolean> => allReport(cluster, node, ({ reachableFrom }) => reachableFrom === 'nowhere')
  await until('all peers report the node as reachable from nowhere', isGone, NOTICED_WITHIN_MS, POLL_MS)
  verdict.inject('one link stays silent')
  await cluster.cut([[node.name, other.name]])
  const isIndirect = async (): Promise<boolean> => (await cluster.member(other, node))?.reachableFrom === 'others'
  await until('the node is reported as reachable only from other members', isIndirect, NOTICED_WITHIN_MS, POLL_MS)
  await cluster.cut([])
  await cluster.whole()
}

async function stop(cluster: Cluster, verdict: Verdict, node: NodeProcess, ms: number): Promise<void> {
  verdict.inject('SIGSTOP')
  node.signal('SIGSTOP')
  await Promise.all([noticed(cluster, node), delay(ms)])
  verdict.hold(await allReport(cluster, node, () => true), `${node.name} was removed while it was stopped`)
  node.signal('SIGCONT')
  await cluster.whole()
}

async function lossy(cluster: Cluster, network: Namespaces, verdict: Verdict): Promise<void> {
  verdict.inject(`${LOSS_PERCENT} % lost for ${LOSS_SECONDS} s`)
  network.lose(LOSS_PERCENT)
  const starvation = new Starvation()
  const isExcused = ({ pid = 0 }: NodeProcess): boolean => starvation.wasRecent(pid)
  await runLoad(1, { seconds: LOSS_SECONDS, pauseMs: POLL_MS }, async ({ index }) => {
    const request = { headers: { 'quorate-w': 'all' }, body: 'x' }
    const put = cluster.http.call(cluster.node(index % NODES).url, 'PUT', kvPath('loss', `key-${index}`), request)
    for (const pid of cluster.pids) starvation.poll(pid)
    for (const node of cluster.nodes) {
      for (const { name, status } of (await cluster.json<MembersJson>(node, '/v1/cluster')).members) {
        if (status !== 'unreachable') continue
        if (isExcused(node) || isExcused(cluster.named(name)))
          verdict.count('nodes reported unreachable during CPU starvation')
        else verdict.violate(`false alarm: ${node.name} reports ${name} as unreachable`)
      }
    }
    verdict.count('checks for false alarms')
    if ((await put).status === 201) verdict.count('writes with W=all under packet loss')
  })
  verdict.count('packets lost', network.lose(0))
}

/** Returns the milliseconds until all other nodes report the node as unreachable. */
async function noticed(cluster: Cluster, node: NodeProcess): Promise<number> {
  const began = performance.now()
  const isMissed = (): Promise<boolean> => allReport(cluster, node, ({ status }) => status === 'unreachable')
  await until(`${node.name} is reported unreachable`, isMissed, NOTICED_WITHIN_MS, POLL_MS)
  return Math.round(performance.now() - began)
}

async function allReport(
  cluster: Cluster,
  node: NodeProcess,
  holds: (member: MemberJson) => boolean,
): Promise<boolean> {
  const others = cluster.nodes.filter((other) => other !== node)
  const reports = await Promise.all(others.map((other) => cluster.member(other, node)))
  return reports.every((member) => member !== undefined && holds(member))
}

async function ringsOf(cluster: Cluster): Promise<string> {
  return (await cluster.fromEach('/v1/ring')).map(({ body }) => body.toString()).join()
}
