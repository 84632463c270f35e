// Measures the latency of writes at a fixed rate, with and without a client that takes one snapshot after another.

import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../../harness/cluster.ts'
import { jsonBody, kvPath } from '../../harness/http-client.ts'
import { runLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { quantile } from '../../harness/statistics.ts'
import { markdown, printStatus, verdict } from '../parts/report.ts'
import { cellsOf, inTurns, type Report } from './turns.ts'

const BUCKET = 'waits'
const KEYS = 1000
const VALUE = 'x'.repeat(100)
const CALLERS = 64
/** A node allows four a second in the long run. */
const SNAPSHOTS_PER_SECOND = 2
const OPEN_MS = 400
const WAIT_MS_MAX = 50
const QUANTILES = { p50: 0.5, p99: 0.99, Longest: 1 }

export interface WaitOptions {
  readonly rounds: number
  readonly seconds: number
  readonly rate: number
}

type Write = (node: NodeProcess, index: number) => Promise<unknown>

export async function measureWaits(cluster: Cluster, options: WaitOptions): Promise<Report> {
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  const put: Write = (node, index) =>
    cluster.call(node, 'PUT', kvPath(BUCKET, `single-${index % KEYS}`), { body: VALUE })
  const transact: Write = (node, index) => {
    const ops = ['first', 'second'].map((name) => ({ op: 'put', key: `${name}-${index % KEYS}`, text: VALUE }))
    return cluster.call(node, 'POST', `/v1/transactions/${BUCKET}`, jsonBody({ ops }))
  }
  const loads = [
    { name: 'PUTs', write: put, rate: options.rate },
    { name: 'transactions on two keys', write: transact, rate: options.rate / 4 },
  ]
  const rows: string[][] = []
  const verdicts: string[] = []
  for (const { name, write, rate } of loads) {
    printStatus(`${name}, with and without snapshots`)
    const pairs = await inTurns(options.rounds, (usesSnapshots) =>
      turn(cluster, write, { ...options, rate }, usesSnapshots),
    )
    for (const [label, fraction] of Object.entries(QUANTILES))
      rows.push([`${rate} ${name} a second`, label, ...cellsOf(pairs, (latencies) => quantile(latencies, fraction))])
    const isMet = pairs.every((pair) => quantile(pair.with, 1) <= WAIT_MS_MAX)
    const isMetWithout = pairs.every((pair) => quantile(pair.without, 1) <= WAIT_MS_MAX)
    const excuse = isMetWithout ? '' : ', as it is without snapshots'
    verdicts.push(verdict(`${name}: the aim of ${WAIT_MS_MAX} ms is`, isMet) + (isMet ? '' : excuse))
  }
  const head = ['Load', 'Latency', 'Without snapshots, ms', `With ${SNAPSHOTS_PER_SECOND} a second, ms`]
  return { table: markdown(head, rows), remarks: [await describeHolds(cluster), ...verdicts] }
}

/** Returns the latency of each write, from the time at which it was due. */
async function turn(
  cluster: Cluster,
  write: Write,
  { seconds, rate }: WaitOptions,
  usesSnapshots: boolean,
): Promise<number[]> {
  const nodeOf = (index: number): NodeProcess => cluster.node(index % cluster.nodes.length)
  const latencies: number[] = []
  const writing = runLoad(CALLERS, { ratePerSecond: rate, seconds }, async ({ index, dueAt }) => {
    await write(nodeOf(index), index)
    latencies.push(performance.now() - dueAt)
  })
  const taking = runLoad(usesSnapshots ? 1 : 0, { ratePerSecond: SNAPSHOTS_PER_SECOND, seconds }, async ({ index }) => {
    const { body } = await cluster.call(nodeOf(index), 'POST', '/v1/snapshots', jsonBody({ buckets: [BUCKET] }))
    const { id } = JSON.parse(body.toString()) as { readonly id: string }
    await delay(OPEN_MS)
    await cluster.call(nodeOf(index), 'DELETE', `/v1/snapshots/${id}`)
  })
  await Promise.all([writing, taking])
  return latencies
}

async function describeHolds(cluster: Cluster): Promise<string> {
  const stats = await Promise.all(cluster.nodes.map((node) => cluster.snapshots(node)))
  const holds = stats.reduce((sum, each) => sum + each.holds, 0)
  const heldMs = stats.reduce((sum, each) => sum + each.heldMs, 0)
  return `The nodes held their replies ${holds} times, the warm-up included, for ${(heldMs / holds).toFixed(1)} ms on average.`
}
