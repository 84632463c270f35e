// The hot-key benchmark: compares the reads per CPU-second of one key with those of uniformly spread keys. The runs are
// interleaved, so that a slow period of the machine affects all of them alike.

import { readArguments, wholeNumber } from '../command-line.ts'
import { Cluster } from '../torture/cluster.ts'
import { median } from './parts/metrics.ts'
import { machineLine, tableOf, verdict, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import type { LoadPlan } from './quorum/load-plan.ts'
import { checked } from './quorum/measure.ts'
import { cpuSeconds, Load } from './quorum/processes.ts'
import { LONG_TIMEOUT_ARGS } from './sizing/requests.ts'

const USAGE = 'npm run bench -- hot-key [--nodes 3] [--connections 192] [--operations 20000] [--rounds 3]'
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '3' },
      connections: { type: 'string', default: '192' },
      /** The number of reads in each run. */
      operations: { type: 'string', default: '20000' },
      /** The number of runs of each kind, after one that is not measured. Results are medians. */
      rounds: { type: 'string', default: '3' },
    },
  },
  USAGE,
)
const nodes = wholeNumber('nodes', flags.nodes, 1, USAGE)
const connections = wholeNumber('connections', flags.connections, 1, USAGE)
const operations = wholeNumber('operations', flags.operations, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)

const BUCKET = 'bench'
const SETTINGS = { conflict: 'lww', durability: 'memory', localCacheMs: 100 }
const KEYS = 20_000
const VALUE_BYTES = 100
/** On a busy machine, reads would otherwise time out. */
const HEADERS = { 'Quorate-Timeout': '60000', 'Quorate-Sloppy': '?0' }
const RATIO_TARGET = 2
const RATE_EXAMPLE = 100_000
const KINDS = [
  { name: 'uniform, strict', keys: KEYS, strict: true },
  { name: 'one key, strict', keys: 1, strict: true },
  { name: 'one key, R=1, local cache', keys: 1, strict: false },
] as const

await inSession(async (session) => {
  const load = new Load()
  session.onEnd(() => load.stop())
  const cluster = await Cluster.start({ nodes, args: LONG_TIMEOUT_ARGS })
  session.onEnd(() => cluster.stop())
  const { status, body } = await cluster.http.call(cluster.node(0).url, 'PUT', `/v1/buckets/${BUCKET}`, {
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(SETTINGS),
  })
  if (status >= 300) throw new Error(`cannot configure the bucket: ${status} ${body.toString()}`)

  const ports = cluster.nodes.map((node) => node.plan.clientPort)
  const pids = cluster.nodes.map((node) => node.pid ?? 0)
  const loading: LoadPlan = {
    ...{ operation: 'put', bucket: BUCKET, ports, connections, keys: KEYS, valueBytes: VALUE_BYTES, headers: HEADERS },
    ...{ until: 'each-key-once', ratePerSecond: null, contexts: false, strict: false },
  }
  checked(loading, await load.run(loading))

  const runs = KINDS.map((kind) => ({ ...kind, rates: [] as number[], requests: [] as number[] }))
  for (let round = 0; round <= rounds; round++) {
    for (const { keys, strict, rates, requests } of runs) {
      const headers = strict ? HEADERS : { ...HEADERS, 'Quorate-R': '1' }
      const plan: LoadPlan = { ...loading, operation: 'get', keys, strict, headers, until: { operations } }
      const [requestsBefore, cpuBefore] = [await peerReadsOf(cluster), cpuSeconds(pids)]
      checked(plan, await load.run(plan))
      if (round === 0) continue
      rates.push(operations / (cpuSeconds(pids) - cpuBefore))
      requests.push(((await peerReadsOf(cluster)) - requestsBefore) / operations)
    }
  }

  const [uniform = Number.NaN, ...hot] = runs.map(({ rates }) => median(rates))
  const rows = runs.map(({ name, rates, requests }) => {
    const rate = median(rates)
    return [
      name,
      whole(rate),
      (rate / uniform).toFixed(2),
      median(requests).toFixed(3),
      (RATE_EXAMPLE / rate).toFixed(1),
    ]
  })
  const lines = [
    machineLine(),
    `${nodes} nodes, ${connections} connections, ${VALUE_BYTES}-byte values, ${rounds} runs of ${whole(operations)} reads`,
    tableOf(['reads', 'per CPU-second', 'ratio', 'peer requests each', `cores for ${whole(RATE_EXAMPLE)}/s`], rows),
    ...hot.map(
      (rate, i) => `${KINDS[i + 1]?.name}: ${verdict(`ratio ${RATIO_TARGET}`, rate / uniform >= RATIO_TARGET)}`,
    ),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
})

async function peerReadsOf(cluster: Cluster): Promise<number> {
  let frames = 0
  for (const node of cluster.nodes) {
    const { traffic } = await cluster.json<{
      readonly traffic: { readonly sent: Readonly<Record<string, { readonly frames: number }>> }
    }>(node, '/v1/stats')
    frames += traffic.sent['request.read']?.frames ?? 0
  }
  return frames
}
