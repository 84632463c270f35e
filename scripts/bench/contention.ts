// Measures how many transactions a second commit on one hot key that has been busy, over HTTP and through the client, on
// three durable nodes. Each adds to that key and to one of its caller's own. The hot key is either their anchor, which is
// locked first, or it is locked last.

import { join } from 'node:path'
import { type Bucket, UnavailableError } from '../../src/clients/client/index.ts'
import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { jsonBody } from '../harness/http-client.ts'
import { BUCKET } from '../harness/load/dialects.ts'
import { runLoad } from '../harness/load/loop.ts'
import { cpuSeconds } from '../harness/proc.ts'
import { median } from '../harness/statistics.ts'
import { checkOut, PROJECT_ROOT, whyUnavailable } from '../release/checkout.ts'
import { EARLIER_WRITES, makeBusy } from './parts/busy-keys.ts'
import { connectClient } from './parts/client.ts'
import { startCluster } from './parts/cluster.ts'
import { machineLine, markdown, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'

const USAGE =
  'npm run bench -- contention [--rounds 3] [--seconds 12] [--delay-ms 0] [--earlier-writes 5000] [--against COMMIT]'
const options = {
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '12' },
  'delay-ms': { type: 'string', default: '0' },
  'earlier-writes': EARLIER_WRITES,
  against: { type: 'string' },
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const delayMs = wholeNumber('delay-ms', flags['delay-ms'], 0, USAGE)
const earlierWrites = wholeNumber('earlier-writes', flags['earlier-writes'], 0, USAGE)
const unavailable = flags.against === undefined ? null : whyUnavailable(flags.against)
if (unavailable !== null) refuse(unavailable, USAGE)

const HOT_KEY = 'hot'
const CASES = [
  { via: 'HTTP', order: 'first', ownPrefix: 'own', callers: 16 },
  { via: 'HTTP', order: 'first', ownPrefix: 'own', callers: 256 },
  { via: 'HTTP', order: 'last', ownPrefix: 'an-own', callers: 16 },
  { via: 'HTTP', order: 'last', ownPrefix: 'an-own', callers: 256 },
  { via: 'client', order: 'first', ownPrefix: 'own', callers: 16 },
  { via: 'client', order: 'last', ownPrefix: 'an-own', callers: 16 },
] as const
type Case = (typeof CASES)[number]

interface Figures {
  readonly perSecond: number
  readonly failuresPerSecond: number
  readonly cpuMicroseconds: number
}

interface Store {
  readonly cluster: Cluster
  readonly bucket: Bucket<number>
}

/** Each returns false if the cluster could not serve the transaction in time. */
const TRANSACT = {
  async HTTP({ cluster }: Store, caller: number, keys: readonly string[]): Promise<boolean> {
    const ops = keys.map((key) => ({ op: 'increment', key }))
    const { url } = cluster.node(caller % cluster.nodes.length)
    const { status, body } = await cluster.http.call(url, 'POST', `/v1/transactions/${BUCKET}`, jsonBody({ ops }))
    if (status !== 200 && status !== 503) throw new Error(`a transaction got ${status}: ${body.toString()}`)
    return status === 200
  },
  async client({ bucket }: Store, _caller: number, keys: readonly string[]): Promise<boolean> {
    try {
      await bucket.transaction((tx) => keys.forEach((key) => tx.increment(key)))
      return true
    } catch (error) {
      if (error instanceof UnavailableError) return false
      throw error
    }
  },
}

/** Counts only the second half of the load, when the queue has its full length. */
async function measure(store: Store, { via, ownPrefix, callers }: Case): Promise<Figures> {
  const { cluster } = store
  const from = performance.now() + (seconds * 1000) / 2
  const until = from + (seconds * 1000) / 2
  const counted = { commits: 0, failures: 0 }
  const cpuBefore = cpuSeconds(cluster.pids)
  let allCommits = 0
  await runLoad(callers, { seconds }, async ({ caller }) => {
    const hasCommitted = await TRANSACT[via](store, caller, [HOT_KEY, `${ownPrefix}-${caller}`])
    if (hasCommitted) allCommits++
    if (performance.now() >= from && performance.now() < until) counted[hasCommitted ? 'commits' : 'failures']++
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
  const stores = new Map<string, Store>()
  for (const { name, root } of trees) {
    const cluster = await startCluster(session, { main: join(root, 'src/main.ts') })
    await cluster.configure(BUCKET, { conflict: 'atomic' })
    const bucket = (await connectClient(session, root, cluster.nodes)).bucket<number>(BUCKET)
    await makeBusy([HOT_KEY], earlierWrites, (key) => bucket.increment(key))
    await measure({ cluster, bucket }, CASES[0])
    if (delayMs > 0) await cluster.call(cluster.node(0), 'PUT', '/v1/dev/links', jsonBody({ cut: [], delayMs }))
    stores.set(name, { cluster, bucket })
  }
  const rows: string[][] = []
  for (const one of CASES) {
    const results = new Map(trees.map(({ name }) => [name, [] as Figures[]]))
    for (let round = 0; round < rounds; round++)
      for (const [name, store] of stores) results.get(name)?.push(await measure(store, one))
    for (const [name, all] of results) {
      const middle = (figure: keyof Figures): number => median(all.map((figures) => figures[figure]))
      const rates = [middle('perSecond').toFixed(1), middle('failuresPerSecond').toFixed(1)]
      rows.push([one.via, one.order, String(one.callers), name, ...rates, whole(middle('cpuMicroseconds'))])
    }
  }
  const head = [
    'Through',
    'Hot key is locked',
    'Callers',
    'Tree',
    'Commits a second',
    'Failures a second',
    'CPU µs a commit',
  ]
  process.stdout.write(`${machineLine()}\nLinks delay by ${delayMs} ms.\n\n${markdown(head, rows)}\n`)
})
