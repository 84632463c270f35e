// The gossip benchmark: measures the traffic of failure detection, how fast a membership change spreads, and how soon a
// failed node is detected. It runs production nodes with production timings in the simulator, so the results do not
// depend on the machine.

import type { Host, SimulatedCluster } from '../../src/simulator/simulated-cluster.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { formedCluster } from './gossip/formed-cluster.ts'
import { bytesOf, spread } from './gossip/spreading.ts'
import { printStatus, tableOf, whole } from './parts/report.ts'

const USAGE = 'npm run bench -- gossip [--nodes 10,30,100] [--seconds 60] [--changes 10] [--seed 1] [--json]'
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '10,30,100' },
      /** The simulated seconds over which idle traffic is measured. */
      seconds: { type: 'string', default: '60' },
      changes: { type: 'string', default: '10' },
      seed: { type: 'string', default: '1' },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const sizes = flags.nodes.split(',').map((size) => wholeNumber('nodes', size, 3, USAGE))
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const changes = wholeNumber('changes', flags.changes, 1, USAGE)
const seed = wholeNumber('seed', flags.seed, 0, USAGE)

/** A wait before measuring, because new links carry extra traffic. */
const SETTLE_MS = 10_000

interface Metrics {
  readonly nodes: number
  readonly bytesPerNodeAndSecond: number
  readonly bytesPerNodeAndChange: number
  readonly rounds: readonly number[]
  readonly knownMs: readonly number[]
  /** The time until all nodes detect a killed process, whose connections are reset. */
  readonly killMissedMs: number
  /** The time until all nodes detect a lost machine, whose connections stay open but silent. */
  readonly silenceMissedMs: number
  /** The time until all nodes report the silent node as reachable from nowhere. */
  readonly silenceAgreedMs: number
}

async function measure(nodes: number): Promise<Metrics> {
  const cluster = await formedCluster(nodes, seed)
  const { time, hosts } = cluster
  printStatus(`${nodes} nodes are connected`)
  await time.runFor(SETTLE_MS)
  const before = bytesOf(cluster)
  await time.runFor(seconds * 1000)
  const bytesPerNodeAndSecond = (bytesOf(cluster) - before) / nodes / seconds
  const [killed, silent] = hosts.slice(-2) as [Host, Host]
  cluster.crash(killed, 'reset', false)
  const killMissedMs = await detected(cluster, killed, ['unreachable'])
  await time.runFor(SETTLE_MS)
  const spreadings = []
  const others = hosts.filter((host) => host !== killed)
  for (let i = 0; i < changes; i++) spreadings.push(await spread(cluster, others[i % others.length] as Host, killed, i))
  printStatus(`${changes} changes have reached all nodes`)
  const bytesPerChange = spreadings.reduce((sum, { bytes }) => sum + bytes, 0) / nodes / changes
  cluster.crash(silent, 'silent', false)
  const silenceMissedMs = await detected(cluster, silent, ['unreachable'])
  return {
    nodes,
    bytesPerNodeAndSecond,
    bytesPerNodeAndChange: bytesPerChange - 5 * bytesPerNodeAndSecond,
    rounds: spreadings.map(({ rounds }) => rounds),
    knownMs: spreadings.map(({ ms }) => ms),
    killMissedMs,
    silenceMissedMs,
    silenceAgreedMs: silenceMissedMs + (await detected(cluster, silent, ['nowhere'])),
  }
}

/** Returns the time until every running node reports one of `states` as the `status` or `reachableFrom` of `gone`. */
async function detected({ time, hosts }: SimulatedCluster, gone: Host, states: readonly string[]): Promise<number> {
  const from = time.now
  const reports = ({ node }: Host): boolean => {
    const member = node?.cluster().members.find(({ name }) => name === gone.name)
    return (
      node === null ||
      (member !== undefined && states.some((state) => state === member.status || state === member.reachableFrom))
    )
  }
  while (!hosts.every(reports)) await time.runFor(10)
  return time.now - from
}

const middle = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN

const all: Metrics[] = []
for (const size of sizes) all.push(await measure(size))
if (flags.json) process.stdout.write(`${JSON.stringify(all)}\n`)
else {
  const head = [
    'nodes',
    'bytes/node/s',
    'bytes/node/change',
    'rounds (max)',
    'spread ms (max)',
    'kill detected ms',
    'silence detected ms',
    'agreed on ms',
  ]
  const rows = all.map((each) => [
    String(each.nodes),
    whole(each.bytesPerNodeAndSecond),
    whole(each.bytesPerNodeAndChange),
    `${middle(each.rounds)} (${Math.max(...each.rounds)})`,
    `${whole(middle(each.knownMs))} (${whole(Math.max(...each.knownMs))})`,
    whole(each.killMissedMs),
    whole(each.silenceMissedMs),
    whole(each.silenceAgreedMs),
  ])
  process.stdout.write(`${tableOf(head, rows)}\n`)
}
