// Repeatedly fills the disks of one, two or all five nodes under load. Reads must continue, even through full nodes.
// Sloppy puts must succeed while W nodes have space, and get 507 when none has. Writes must resume once space is freed.
// In every third cycle the full nodes are also killed, to check that their last acknowledged writes are durable.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Answer, kvPath, problemCode } from '../../harness/http-client.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { rounds, type ScenarioOptions, scratchFolder, startNodes } from '../scenario.ts'
import { SmallDisk, whyNoSmallDisk } from '../small-disk.ts'
import { startWorkload } from '../workload.ts'

const NODES = 5
const SIZE = '64m'
const FULL_AT_ONCE = [1, 2, NODES] as const
const WRITES_MIN = 50
const READS_OF_EACH = 20
/**
 * These waits are long because the WAL preallocates space, and a full node checks for free space only once a second.
 */
const FULL_WITHIN_MS = 30_000
const SPACE_WITHIN_MS = 30_000

export async function fullDisks(options: ScenarioOptions): Promise<void> {
  const { random, verdict, printStatus } = options
  using folder = scratchFolder()
  const why = whyNoSmallDisk(folder.path)
  if (why !== null) return verdict.skip('full disks', why)
  using mounts = new DisposableStack()
  const disks = Array.from({ length: NODES }, (_, i) => mounts.use(new SmallDisk(folder.path, `node-${i}`, SIZE)))
  const dirOf = (index: number): string => join((disks[index] as SmallDisk).mountPoint, 'data')
  await using cluster = await startNodes(options, { nodes: NODES, dirOf })
  const client = new AuditedClient(cluster, options)
  const choice = random.fork('which disks')
  for (const round of rounds(options)) {
    const full = choice.shuffle(cluster.nodes).slice(0, FULL_AT_ONCE[round % FULL_AT_ONCE.length])
    printStatus(`full: ${full.map(({ name }) => name).join()}`)
    await using _workload = startWorkload(client, options)
    await fillUnderLoad(client, full, (node) => disks[cluster.nodes.indexOf(node)] as SmallDisk, round % 3 === 1)
  }
  await checkEverything(client, options)
}

async function fillUnderLoad(
  client: AuditedClient,
  full: readonly NodeProcess[],
  diskOf: (node: NodeProcess) => SmallDisk,
  alsoKill: boolean,
): Promise<void> {
  const { audit, verdict } = client
  await client.untilWritten(WRITES_MIN)
  const probes = new Map(await Promise.all(full.map(async (node) => [node, await keyOf(client, node)] as const)))
  const refusals = new Map<NodeProcess, string>()
  // Nodes with space act as fallbacks for full ones, so sloppy puts may fail only when all disks are full.
  if (full.length === NODES) client.reachOf = () => null
  const writesBefore = new Map(audit.keys.map((key) => [key, audit.writesOf(key).length]))
  for (const node of full) diskOf(node).fill()
  verdict.inject(full.length === 1 ? 'full disk' : `${full.length} full disks at once`)
  await until(
    () => `full nodes reject writes with W=all: ${[...refusals.values()].join()}`,
    async () => {
      for (const [node, key] of probes) {
        const answer = await putAtAll(client, node, key)
        refusals.set(node, `${node.name} ${answer.status} ${problemCode(answer) ?? ''}`)
        if (answer.status < 300) return false
      }
      return true
    },
    FULL_WITHIN_MS,
  )
  if (full.length === NODES) await until507(client)
  // A replica does not serve a key while a write to it is waiting for WAL space. Read only keys that have not been
  // written since the disks filled up.
  const isStable = (key: string): boolean => {
    const writes = audit.writesOf(key)
    return writes.length === writesBefore.get(key) && writes.every(({ outcome }) => outcome === 'acknowledged')
  }
  for (const node of full) {
    for (const key of audit.keys.filter(isStable).slice(-READS_OF_EACH)) {
      if (!isStable(key)) continue
      const read = await client.read(key, { node })
      verdict.hold(read !== null || !isStable(key), `${key}: a read failed through ${node.name}, whose disk is full`)
      verdict.count('reads through full nodes')
    }
  }
  if (alsoKill) {
    await Promise.all(full.map((node) => node.kill()))
    verdict.count('full nodes killed', full.length)
  }
  for (const node of full) diskOf(node).makeSpace()
  for (const node of full) {
    if (!node.running)
      verdict.hold(alsoKill, `${node.name} exited when its disk was full; its log ends:\n${node.logTail()}`)
    if (!node.running) node.start()
  }
  await Promise.all(full.map((node) => node.ready()))
  for (const [node, key] of probes) {
    await until(
      `${node.name} accepts writes again`,
      async () => (await putAtAll(client, node, key)).status < 300,
      SPACE_WITHIN_MS,
    )
    verdict.count('nodes that took writes again')
  }
  client.reachOf = (node) => (node.isHealthy ? node.incarnation : null)
}

/** Finds a key for which this node is a primary replica, in a bucket that is not audited. */
async function keyOf({ cluster }: AuditedClient, node: NodeProcess): Promise<string> {
  for (let i = 0; ; i++)
    if ((await cluster.primariesOf('probes', `probe-${i}`)).includes(node.name)) return `probe-${i}`
}

function putAtAll({ cluster }: AuditedClient, node: NodeProcess, key: string): Promise<Answer> {
  const headers = { 'quorate-w': 'all', 'quorate-sloppy': '?0', 'quorate-timeout': '1500', 'quorate-context': 'latest' }
  return cluster.http.call(node.url, 'PUT', kvPath('probes', key), { headers, body: 'x'.repeat(2000) })
}

/** Waits until a write is rejected with 507, as it must be when all disks are full. */
async function until507(client: AuditedClient): Promise<void> {
  const { cluster, verdict } = client
  let last = ''
  await until(
    () => `a write gets 507 when all disks are full; the last got ${last}`,
    async () => {
      const answer = await cluster.http.call(cluster.node(0).url, 'PUT', kvPath('probes', 'anywhere'), {
        headers: { 'quorate-timeout': '1500' },
        body: 'x'.repeat(2000),
      })
      last = `${answer.status} ${problemCode(answer) ?? ''}`
      return answer.status === 507
    },
    FULL_WITHIN_MS,
  )
  verdict.count('507 responses with all disks full')
  await delay(client.random.next() * 1000)
}
