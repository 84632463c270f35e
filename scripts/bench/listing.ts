// The benchmark of listings, on three durable nodes: the CPU time of listing two small buckets before and after a large
// one is loaded beside them, and that of `SCAN` and `DBSIZE` on the large one.

import { setTimeout as delay } from 'node:timers/promises'
import { RawClient, scanAll } from '../harness/raw-redis-client.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { BUCKET, RedisDialect } from '../harness/load/dialects.ts'
import { checked, drive } from '../harness/load/driver.ts'
import { socketCallers } from '../harness/load/socket-caller.ts'
import { loading } from '../harness/load/tasks.ts'
import { threadCpuSeconds } from '../harness/proc.ts'
import { startCluster } from './parts/cluster.ts'
import { figure } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inRounds, roundsOf, warmUntilSteady } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- listing [--keys 200000] [--rounds 5] [--write]'
const options = {
  keys: { type: 'string', default: '200000' },
  rounds: { type: 'string', default: '5' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const keys = wholeNumber('keys', flags.keys, 1000, USAGE)

const SMALL_BUCKETS = [
  { bucket: 'small', database: 1, size: 50, runs: 500 },
  { bucket: 'medium', database: 2, size: 5000, runs: 10 },
]
/** The time that the nodes get for the background work that follows a load. */
const SETTLE_MS = 5000

await inSession(async (session) => {
  const databases = [`0=${BUCKET}`, ...SMALL_BUCKETS.map(({ database, bucket }) => `${database}=${bucket}`)]
  const cluster = await startCluster(session, { args: ['--resp-databases', databases.join()] }, true)
  const { respPort } = cluster.node(0)
  using redis = await RawClient.connect(respPort)
  const rows: string[][] = []

  /** A turn calls `count` as often as `runs` says, and each call must find `size` keys. */
  const measure = async (what: string, size: number, runs: number, count: () => Promise<number>): Promise<void> => {
    printStatus(what)
    const turn = async (): Promise<number> => {
      const before = threadCpuSeconds(cluster.pids)
      for (let run = 0; run < runs; run++) {
        const found = await count()
        if (found !== size) throw new Error(`${what} found ${found} of ${size} keys`)
      }
      return (1000 * (threadCpuSeconds(cluster.pids) - before)) / runs
    }
    await warmUntilSteady(turn)
    const costsMs = await inRounds(rounds, turn)
    rows.push([what, figure(costsMs), figure(costsMs.map((ms) => (1000 * ms) / size))])
  }
  const measureSmall = async (where: string): Promise<void> => {
    for (const { bucket, size, runs } of SMALL_BUCKETS)
      await measure(`Listing ${whole(size)} keys${where}`, size, runs, () => countListed(cluster, bucket))
  }

  for (const { bucket, database, size } of SMALL_BUCKETS) {
    await cluster.configure(bucket, { conflict: 'lww' })
    const sets = Array.from({ length: size }, (_, at) => ['SET', `key:${at}`, 'value'])
    await redis.pipeline(['SELECT', database], ...sets, ['SELECT', 0])
  }
  await measureSmall('')

  await cluster.configure(BUCKET, { conflict: 'lww' })
  const callers = socketCallers([respPort], new RedisDialect(), { connections: 8, depth: 32 })
  checked('load', await drive(callers, loading(0, keys, null)))
  await delay(SETTLE_MS)
  await measureSmall(` beside a bucket of ${whole(keys)}`)

  const ofAll = `of ${whole(keys)} keys`
  await measure(`\`SCAN\` ${ofAll}`, keys, 1, async () => (await scanAll([redis])).length)
  await measure('The same with `COUNT 1000`', keys, 1, async () => (await scanAll([redis], 'COUNT', 1000)).length)
  await measure(`\`DBSIZE\` ${ofAll}`, keys, 2, async () => Number((await redis.send('DBSIZE')).slice(1)))
  const table = markdown(['Operation', 'CPU ms of all nodes', 'µs per key'], rows)
  process.stdout.write(`${machineLine()}\n\n${table}\n`)
  if (flags.write) publishWithCaption('listing', table)
})

async function countListed(cluster: Cluster, bucket: string): Promise<number> {
  let count = 0
  for (let cursor: string | null = ''; cursor !== null;) {
    const { body } = await cluster.call(cluster.node(0), 'GET', `/v1/kv/${bucket}?limit=1000&cursor=${cursor}`)
    const page = JSON.parse(body.toString()) as { keys: string[]; cursor: string; more: boolean }
    count += page.keys.length
    cursor = page.more ? page.cursor : null
  }
  return count
}
