// Tests failure detection. Nodes are killed, fall silent, are paused for 20 s, lose one link, and lose 1 % of their
// packets for several minutes. Failed nodes must be reported promptly and healthy ones never. Detection time is
// measured over HTTP, as an operator sees it. An unreachable node must remain a member and keep its partitions.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Cluster } from '../cluster.ts'
import { Namespaces, whyNoLoss } from '../namespaces.ts'
import type { NodeProcess } from '../node-process.ts'
import { Starvation } from '../starvation.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'

const NODES = 5
const KILL_NOTICED_MS = 2000
const PAUSE_MS = 20_000
const SHORT_PAUSE_MS = 4000
const LOSS_PERCENT = 1
const LOSS_MS = 300_000
const SHORT_LOSS_MS = 8000
const POLL_MS = 100

interface Member {
  readonly name: string
  readonly status: string
  readonly reachableFrom: string
}

export async function reachability({ cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  const why = whyNoLoss()
  if (why !== null) verdict.skip('packet loss', `${why}; the nodes drop frames instead`)
  const network = why === null ? new Namespaces(NODES) : undefined
  try {
    await using cluster = await Cluster.start({
      nodes: NODES,
      args: ['--log-level', 'warn'],
      ...(network && { network }),
    })
    await cluster.whole()
    printStatus(`five nodes are ready; data and logs in ${cluster.folder}`)
    const rings = await ringsOf(cluster)
    await kills(cluster, verdict, random.fork('kills'), Math.max(1, cycles))
    printStatus('the kills are done; silencing nodes')
    await silences(cluster, verdict, random.fork('silences'), short ? 1 : Math.max(1, cycles))
    printStatus('pausing a node')
    await stop(cluster, verdict, random.fork('stop'), short ? SHORT_PAUSE_MS : PAUSE_MS)
    printStatus(`dropping 1 % of ${network ? 'packets' : 'frames'}`)
    await lossy(cluster, network, verdict, short ? SHORT_LOSS_MS : LOSS_MS)
    verdict.hold(
      (await ringsOf(cluster)).join() === rings.join(),
      'partition ownership changed without a membership change',
    )
  } finally {
    network?.remove()
  }
  return verdict
}

async function kills(cluster: Cluster, verdict: Verdict, random: SeededRandom, count: number): Promise<void> {
  const times: number[] = []
  for (let i = 0; i < count; i++) {
    const node = random.pick(cluster.nodes)
    verdict.inject('SIGKILL')
    const exited = node.kill()
    times.push(await noticed(cluster, node))
    await exited
    node.start()
    await node.ready()
    await cluster.whole()
  }
  report(verdict, 'time to detect a kill', times)
  verdict.hold(median(times) <= KILL_NOTICED_MS, `the median time to detect a kill is ${median(times)} ms`)
}

/** Silences nodes without closing their connections, as when a machine loses power. */
async function silences(cluster: Cluster, verdict: Verdict, random: SeededRandom, count: number): Promise<void> {
  const times: number[] = []
  for (let i = 0; i < count; i++) {
    const [node, other] = random.shuffle(cluster.nodes) as [NodeProcess, NodeProcess]
    verdict.inject('a node falls silent')
    const others = cluster.nodes.filter((each) => each !== node)
    const began = performance.now()
    await cluster.cut(others.map(({ name }) => [node.name, name] as const))
    times.push(await noticed(cluster, node, began))
    await until(
      'all peers report the node as reachable from nowhere',
      () => allReport(cluster, node, ({ reachableFrom }) => reachableFrom === 'nowhere'),
      20_000,
    )
    await cluster.cut([])
    await cluster.whole()
    verdict.inject('one link falls silent')
    await cluster.cut([[node.name, other.name]])
    await until(
      'the node is reported as reachable only from other members',
      async () => (await memberOf(cluster, other, node)).reachableFrom === 'others',
      20_000,
    )
    await cluster.cut([])
    await cluster.whole()
  }
  report(verdict, 'time to detect a silent node', times)
}

async function stop(cluster: Cluster, verdict: Verdict, random: SeededRandom, ms: number): Promise<void> {
  const node = random.pick(cluster.nodes)
  verdict.inject(`SIGSTOP for ${ms / 1000} s`)
  const began = performance.now()
  node.signal('SIGSTOP')
  await noticed(cluster, node)
  while (performance.now() - began < ms) {
    for (const other of cluster.nodes) {
      if (other === node) continue
      const members = await membersOf(cluster, other)
      verdict.hold(
        members.length === NODES,
        `${other.name} has ${members.length} members while ${node.name} is stopped`,
      )
    }
    await delay(POLL_MS)
  }
  node.signal('SIGCONT')
  await cluster.whole()
}

async function lossy(cluster: Cluster, network: Namespaces | undefined, verdict: Verdict, ms: number): Promise<void> {
  verdict.inject(`${LOSS_PERCENT} % lost for ${ms / 1000} s`)
  if (network) network.lose(LOSS_PERCENT)
  else await cluster.lose(LOSS_PERCENT / 100)
  const starvation = new Starvation()
  const endsAt = performance.now() + ms
  for (let count = 0; performance.now() < endsAt; count++) {
    const path = `/v1/kv/loss/key-${count}`
    const put = cluster.http.call(cluster.node(count % NODES).url, 'PUT', path, {
      headers: { 'quorate-w': 'all' },
      body: 'x',
    })
    for (const { pid = 0 } of cluster.nodes) starvation.poll(pid)
    const isExcused = ({ pid = 0 }: NodeProcess): boolean => starvation.wasRecent(pid)
    for (const node of cluster.nodes) {
      for (const { name, status } of await membersOf(cluster, node)) {
        if (status !== 'unreachable') continue
        if (isExcused(node) || isExcused(cluster.named(name)))
          verdict.count('nodes reported unreachable during CPU starvation')
        else verdict.violate(`false alarm: ${node.name} reports ${name} as unreachable`)
      }
    }
    verdict.count('checks for false alarms')
    if ((await put).status === 201) verdict.count('writes with W=all under packet loss')
    await delay(POLL_MS)
  }
  if (network) verdict.count('packets lost', network.lose(0))
  else await cluster.lose(0)
}

/** Returns the milliseconds until all other nodes report the node as unreachable. */
async function noticed(cluster: Cluster, node: NodeProcess, began: number = performance.now()): Promise<number> {
  await until(
    `${node.name} is reported unreachable`,
    () => allReport(cluster, node, ({ status }) => status === 'unreachable'),
    20_000,
    10,
  )
  return Math.round(performance.now() - began)
}

async function allReport(cluster: Cluster, node: NodeProcess, holds: (member: Member) => boolean): Promise<boolean> {
  const others = cluster.nodes.filter((other) => other !== node)
  return (await Promise.all(others.map((other) => memberOf(cluster, other, node)))).every(holds)
}

async function memberOf(cluster: Cluster, asked: NodeProcess, node: NodeProcess): Promise<Member> {
  const member = (await membersOf(cluster, asked)).find(({ name }) => name === node.name)
  if (member === undefined) throw new Error(`${asked.name} no longer lists ${node.name} as a member`)
  return member
}

async function membersOf(cluster: Cluster, asked: NodeProcess): Promise<readonly Member[]> {
  return (await cluster.json<{ readonly members: readonly Member[] }>(asked, '/v1/cluster')).members
}

async function ringsOf(cluster: Cluster): Promise<readonly string[]> {
  return (await cluster.fromEach('/v1/ring')).map(({ body }) => body.toString())
}

function report(verdict: Verdict, what: string, times: readonly number[]): void {
  verdict.metrics[`${what}, ms`] =
    `${median(times)} (${Math.min(...times)} to ${Math.max(...times)}, ${times.length} times)`
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN
}
