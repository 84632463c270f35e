// Compares an uncontended transaction that writes two keys with one atomic write on three durable nodes: over HTTP on
// many keys, and through the client on keys that have been busy. The kinds take turns, so that a disturbance of the machine
// affects all of them.

import { setTimeout as delay } from 'node:timers/promises'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { jsonBody, kvPath } from '../harness/http-client.ts'
import { BUCKET } from '../harness/load/dialects.ts'
import { repeat } from '../harness/load/loop.ts'
import { cpuSeconds } from '../harness/proc.ts'
import { median } from '../harness/statistics.ts'
import { PROJECT_ROOT } from '../release/checkout.ts'
import { EARLIER_WRITES, makeBusy } from './parts/busy-keys.ts'
import { connectClient } from './parts/client.ts'
import { startCluster } from './parts/cluster.ts'
import { figure } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown } from './parts/report.ts'
import { inRounds, roundsOf, warmUntilSteady } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- transactions [--rounds 7] [--requests 1000] [--earlier-writes 5000] [--write]'
const options = {
  rounds: { type: 'string', default: '7' },
  requests: { type: 'string', default: '1000' },
  'earlier-writes': EARLIER_WRITES,
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const requests = wholeNumber('requests', flags.requests, 1, USAGE)
const earlierWrites = wholeNumber('earlier-writes', flags['earlier-writes'], 0, USAGE)
const KEYS = 1000
const BUSY_KEYS = ['busy-first', 'busy-second'] as const
const VALUE = 'x'.repeat(100)
/** A transaction releases its keys after its answer, and that work belongs to its turn. */
const SETTLE_MS = 50
const FIGURES = [
  ['ms', 'p50 ms'],
  ['cpu', 'CPU µs'],
] as const

await inSession(async (session) => {
  const cluster = await startCluster(session, {})
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  const nodeOf = (at: number) => cluster.node(at % cluster.nodes.length)
  const write = (at: number) => cluster.call(nodeOf(at), 'PUT', kvPath(BUCKET, `single-${at % KEYS}`), { body: VALUE })
  const transact = (at: number) => {
    const ops = ['first', 'second'].map((name) => ({ op: 'put', key: `${name}-${at % KEYS}`, text: VALUE }))
    return cluster.call(nodeOf(at), 'POST', `/v1/transactions/${BUCKET}`, jsonBody({ ops }))
  }
  const bucket = (await connectClient(session, PROJECT_ROOT, cluster.nodes)).bucket(BUCKET, { codec: 'text' })
  await makeBusy(BUSY_KEYS, earlierWrites, (key) => bucket.set(key, VALUE))
  const loads = [
    { title: '16', callers: 16, write, transact },
    { title: '1', callers: 1, write, transact },
    {
      title: '1, busy keys through the client',
      callers: 1,
      write: () => bucket.set(BUSY_KEYS[0], VALUE),
      transact: () => bucket.transaction((tx) => BUSY_KEYS.forEach((key) => tx.set(key, VALUE))),
    },
  ]
  const turn = async (
    send: (at: number) => Promise<unknown>,
    callers: number,
  ): Promise<{ ms: number; cpu: number }> => {
    const before = cpuSeconds(cluster.pids)
    const times = [] as number[]
    await repeat(requests, callers, async (at) => {
      const from = performance.now()
      await send(at)
      times.push(performance.now() - from)
    })
    await delay(SETTLE_MS)
    return { ms: median(times), cpu: (1e6 * (cpuSeconds(cluster.pids) - before)) / requests }
  }
  const rows: string[][] = []
  for (const load of loads) {
    const round = async () => ({
      write: await turn(load.write, load.callers),
      transaction: await turn(load.transact, load.callers),
    })
    await warmUntilSteady(async () => (await round()).transaction.cpu)
    const pairs = await inRounds(rounds, round)
    for (const [field, name] of FIGURES) {
      const writes = pairs.map((pair) => pair.write[field])
      const transactions = pairs.map((pair) => pair.transaction[field])
      const ratios = pairs.map((pair) => pair.transaction[field] / pair.write[field])
      rows.push([load.title, name, ...[writes, transactions, ratios].map(figure)])
    }
  }
  const table = markdown(['Callers', 'Figure', 'Atomic write', 'Transaction', 'Ratio'], rows)
  process.stdout.write(`${machineLine()}\n\n${table}\n`)
  if (flags.write) publishWithCaption('transactions', table)
})
