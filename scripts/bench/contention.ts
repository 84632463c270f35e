// Measures how many transactions a second commit on one hot key, over HTTP on three durable nodes. Each adds to that key
// and to one of its caller's own. The hot key is either their anchor, which is locked first, or it is locked last.

import { join } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { jsonBody } from '../harness/http-client.ts'
import { BUCKET } from '../harness/load/dialects.ts'
import { runLoad } from '../harness/load/loop.ts'
import { cpuSeconds } from '../harness/proc.ts'
import { median } from '../harness/statistics.ts'
import { checkOut, PROJECT_ROOT, whyUnavailable } from '../release/checkout.ts'
import { startCluster } from './parts/cluster.ts'
import { machineLine, markdown, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- contention [--rounds 3] [--seconds 12] [--delay-ms 0] [--against COMMIT]'
const options = {
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '12' },
  'delay-ms': { type: 'string', default: '0' },
  against: { type: 'string' },
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const delayMs = wholeNumber('delay-ms', flags['delay-ms'], 0, USAGE)
const unavailable = flags.against === undefined ? null : whyUnavailable(flags.against)
if (unavailable !== null) refuse(unavailable, USAGE)

const HOT_KEY = 'hot'
const CASES = [
  { order: 'first', ownPrefix: 'own', callers: 16 },
  { order: 'first', ownPrefix: 'own', callers: 256 },
  { order: 'last', ownPrefix: 'an-own', callers: 16 },
  { order: 'last', ownPrefix: 'an-own', callers: 256 },
] as const
type Case = (typeof CASES)[number]

interface Figures {
  readonly perSecond: number
  readonly failuresPerSecond: number
  readonly cpuMicroseconds: number
}

/** Counts only the second half of the load, when the queue has its full length. */
async function measure(cluster: Cluster, { ownPrefix, callers }: Case): Promise<Figures> {
  const from = performance.now() + (seconds * 1000) / 2
  const until = from + (seconds * 1000) / 2
  const counted = { commits: 0, failures: 0 }
  const cpuBefore = cpuSeconds(cluster.pids)
  let allCommits = 0
  await runLoad(callers, { seconds }, async ({ caller }) => {
    const ops = [HOT_KEY, `${ownPrefix}-${caller}`].map((key) => ({ op: 'increment', key }))
    const { url } = cluster.node(caller % cluster.nodes.length)
    const { status, body } = await cluster.http.call(url, 'POST', `/v1/transactions/${BUCKET}`, jsonBody({ ops }))
    if (status !== 200 && status !== 503) throw new Error(`a transaction got ${status}: ${body.toString()}`)
    if (status === 200) allCommits++
    if (performance.now() >= from && performance.now() < until) counted[status === 200 ? 'commits' : 'failures']++
  })
  return {
    perSecond: counted.commits / (seconds / 2),
    failuresPerSecond: counted.failures / (seconds / 2),
    cpuMicroseconds: (1e6 * (cpuSeconds(cluster.pids) - cpuBefore)) / allCommits,
  }
}

await inSession(async (session) => {
  const trees = [{ name: 'Quorate', root: PROJECT_ROOT }]
  if (flags.against !== undefined) trees.push({ name: flags.against, root: checkOut(flags.against, []).root })
  const clusters = new Map<string, Cluster>()
  for (const { name, root } of trees) {
    const cluster = await startCluster(session, { main: join(root, 'src/main.ts') })
    await cluster.configure(BUCKET, { conflict: 'atomic' })
    await measure(cluster, CASES[0])
    if (delayMs > 0) await cluster.call(cluster.node(0), 'PUT', '/v1/dev/links', jsonBody({ cut: [], delayMs }))
    clusters.set(name, cluster)
  }
  const rows: string[][] = []
  for (const one of CASES) {
    const results = new Map(trees.map(({ name }) => [name, [] as Figures[]]))
    for (let round = 0; round < rounds; round++)
      for (const [name, cluster] of clusters) results.get(name)?.push(await measure(cluster, one))
    for (const [name, all] of results) {
      const middle = (figure: keyof Figures): number => median(all.map((figures) => figures[figure]))
      const rates = [middle('perSecond').toFixed(1), middle('failuresPerSecond').toFixed(1)]
      rows.push([one.order, String(one.callers), name, ...rates, whole(middle('cpuMicroseconds'))])
    }
  }
  const head = ['Hot key is locked', 'Callers', 'Tree', 'Commits a second', 'Failures a second', 'CPU µs a commit']
  process.stdout.write(`${machineLine()}\nLinks delay by ${delayMs} ms.\n\n${markdown(head, rows)}\n`)
})
