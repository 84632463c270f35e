// `npm run bench -- gossip`: what it costs many nodes to watch each other, how fast a change gets around, and how soon they miss one that is
// gone. Whole simulated nodes of production code, at production's pace; nothing here depends on the machine but how long it takes.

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
      /** Simulated, of rest. */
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

/** Links that have just come up have more to say. */
const SETTLE_MS = 10_000

interface Metrics {
  readonly nodes: number
  readonly bytesPerNodeAndSecond: number
  readonly bytesPerNodeAndChange: number
  readonly rounds: readonly number[]
  readonly knownMs: readonly number[]
  /** Connections that break: the process was killed. */
  readonly killMissedMs: number
  /** Connections that say nothing any more: the machine is gone. */
  readonly silenceMissedMs: number
  /** All say that nobody reaches it. */
  readonly silenceAgreedMs: number
}

async function measure(nodes: number): Promise<Metrics> {
  const cluster = await formedCluster(nodes, seed)
  const { time, hosts } = cluster
  printStatus(`${nodes} nodes are linked`)
  await time.runFor(SETTLE_MS)
  const before = bytesOf(cluster)
  await time.runFor(seconds * 1000)
  const bytesPerNodeAndSecond = (bytesOf(cluster) - before) / nodes / seconds
  const [killed, silent] = hosts.slice(-2) as [Host, Host]
  cluster.crash(killed, 'reset', false)
  const killMissedMs = await missed(cluster, killed, ['unreachable'])
  await time.runFor(SETTLE_MS)
  const spreadings = []
  const others = hosts.filter((host) => host !== killed)
  for (let i = 0; i < changes; i++) spreadings.push(await spread(cluster, others[i % others.length] as Host, killed, i))
  printStatus(`${changes} changes are known to all`)
  const reported = spreadings.reduce((sum, { bytes }) => sum + bytes, 0) / nodes / changes
  cluster.crash(silent, 'silent', false)
  const silenceMissedMs = await missed(cluster, silent, ['unreachable'])
  return {
    nodes,
    bytesPerNodeAndSecond,
    bytesPerNodeAndChange: reported - 5 * bytesPerNodeAndSecond,
    rounds: spreadings.map(({ rounds }) => rounds),
    knownMs: spreadings.map(({ ms }) => ms),
    killMissedMs,
    silenceMissedMs,
    silenceAgreedMs: silenceMissedMs + (await missed(cluster, silent, ['nowhere'])),
  }
}

/** Until all others say so of it: as a status, or from where it is reachable. */
async function missed({ time, hosts }: SimulatedCluster, gone: Host, words: readonly string[]): Promise<number> {
  const from = time.now
  const reports = ({ node }: Host): boolean => {
    const member = node?.cluster().members.find(({ name }) => name === gone.name)
    return (
      node === null ||
      (member !== undefined && words.some((word) => word === member.status || word === member.reachableFrom))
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
    'bytes a node and second',
    'a node and change',
    'rounds (most)',
    'all know, ms (most)',
    'kill missed by all, ms',
    'silence missed, ms',
    'and agreed on, ms',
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
