// The benchmark of ranges, watches and the change feed, on three durable nodes with one `lww` bucket.

import { setTimeout as delay } from 'node:timers/promises'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { type Answer, jsonBody, type Method } from '../harness/http-client.ts'
import { BUCKET, RedisDialect } from '../harness/load/dialects.ts'
import { checked, drive } from '../harness/load/driver.ts'
import { keyOf } from '../harness/load/key-space.ts'
import { socketCallers } from '../harness/load/socket-caller.ts'
import { loading } from '../harness/load/tasks.ts'
import { cpuSeconds } from '../harness/proc.ts'
import { median } from '../harness/statistics.ts'
import { startCluster } from './parts/cluster.ts'
import { readerCosts } from './parts/feed-readers.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- watching [--keys 1000000] [--readers-only] [--write]'
const { values: flags } = readArguments(
  { options: { keys: { type: 'string', default: '1000000' }, 'readers-only': { type: 'boolean' }, write: WRITE } },
  USAGE,
)
const keys = wholeNumber('keys', flags.keys, 10_000, USAGE)
const SAMPLES = 500
const IDLE_SECONDS = 20
const KEYS_BESIDE_READERS = 5000

interface FeedPage {
  readonly changes: readonly unknown[]
  readonly cursor: string
  readonly more: boolean
}

await inSession(async (session) => {
  const cluster = await startCluster(session, { args: ['--resp-databases', `0=${BUCKET}`] }, true)
  const rows: string[][] = []
  const report = (what: string, result: string): void =>
    printStatus(`${what}: ${rows[rows.push([what, result]) - 1]?.[1]}`)
  const call = (node: number, method: Method, path: string, body?: object): Promise<Answer> =>
    cluster.call(cluster.node(node), method, path, { timeoutMs: 60_000, ...(body && jsonBody(body)) })
  const timed = async (work: () => Promise<unknown>): Promise<number> => {
    const from = performance.now()
    await work()
    return performance.now() - from
  }
  const load = async (from: number, to: number): Promise<void> => {
    const callers = socketCallers([cluster.node(0).respPort], new RedisDialect(), { connections: 8, depth: 32 })
    checked('load', await drive(callers, loading(from, to, null)))
  }
  const range = (at: number): Promise<Answer> =>
    call(0, 'GET', `/v1/kv/${BUCKET}?order=asc&limit=10&prefix=${keyOf(at).slice(0, 2)}`)
  const sampled = async (one: (at: number) => Promise<number>): Promise<number[]> => {
    const times: number[] = []
    for (let at = 0; at < 2 * SAMPLES; at++) times.push(await one(at))
    return times.slice(SAMPLES).sort((a, b) => a - b)
  }
  const reportRange = async (count: number): Promise<void> =>
    report(
      `Ten keys by prefix among ${whole(count)}, median`,
      `${median(await sampled((at) => timed(() => range(at)))).toFixed(1)} ms`,
    )
  const page = async (cursor: string | null, wait = 0): Promise<FeedPage> => {
    const { body } = await call(1, 'POST', `/v1/changes/${BUCKET}`, { ...(cursor && { cursor }), limit: 1000, wait })
    return JSON.parse(body.toString()) as FeedPage
  }

  await cluster.configure(BUCKET, { conflict: 'lww', ordered: true, changesSeconds: 3600 })
  await load(0, Math.min(KEYS_BESIDE_READERS, keys / 10))
  // The background work that follows a load would count towards the first readers.
  await delay(IDLE_SECONDS * 1000)
  const table = await readerCosts(cluster)
  process.stdout.write(`${machineLine()}\n\n${table}\n`)
  if (flags.write) publishWithCaption('readers', table)
  if (flags['readers-only']) return

  await load(0, keys / 10)
  await reportRange(keys / 10)
  let cursor = null as string | null
  let count = 0
  const feedMs = await timed(async () => {
    for (let more = true; more;) {
      const { changes, ...rest } = await page(cursor)
      count += changes.length
      ;({ cursor, more } = rest)
    }
  })
  if (count < keys / 10) throw new Error(`the feed delivered ${count} of ${keys / 10} keys`)
  report('Changes a second, in pages of 1,000', whole((1000 * count) / feedMs))

  const { pids } = cluster
  const share = async (work: () => Promise<unknown>): Promise<string> => {
    const before = cpuSeconds(pids)
    await work()
    return `${((100 * (cpuSeconds(pids) - before)) / IDLE_SECONDS).toFixed(1)} %`
  }
  await delay(IDLE_SECONDS * 1000)
  const idle = [await share(() => delay(IDLE_SECONDS * 1000)), await share(() => page(cursor, IDLE_SECONDS))]
  report('CPU of the idle cluster, without and with a consumer', idle.join(' and '))

  const path = `/v1/kv/${BUCKET}/watched`
  let etag = (await call(0, 'PUT', path, {})).headers['etag'] ?? ''
  const delays = await sampled(async (at) => {
    const heard = call(1, 'GET', `${path}/watch?after=${encodeURIComponent(etag)}`)
    await delay(10)
    const ms = await timed(() => Promise.all([heard, call(0, 'PUT', path, { at })]))
    etag = (await heard).headers['etag'] ?? ''
    return ms
  })
  report(
    'From sending a PUT until a watcher on another node has it, p99',
    `${delays[Math.floor(SAMPLES * 0.99)]?.toFixed(1)} ms`,
  )

  await cluster.configure(BUCKET, { ordered: false, changesSeconds: 0 })
  await load(keys / 10, keys)
  let isBuilt = false
  let slowestMs = 0
  const probe = async (): Promise<void> => {
    for (let at = 0; !isBuilt; at++)
      slowestMs = Math.max(slowestMs, await timed(() => call(at % 3, 'GET', `/v1/kv/${BUCKET}/${keyOf(at % keys)}`)))
  }
  const build = async (): Promise<void> => {
    await cluster.configure(BUCKET, { ordered: true })
    while (!isBuilt) isBuilt = (await range(0).catch(() => null)) !== null
  }
  const buildMs = await timed(() => Promise.all([probe(), build()]))
  report(
    `Turning \`ordered\` on for ${whole(keys)} keys, and the slowest GET meanwhile`,
    `${(buildMs / 1000).toFixed(1)} s and ${whole(slowestMs)} ms`,
  )
  await reportRange(keys)
  process.stdout.write(`\n${markdown(['Measurement', 'Result'], rows)}\n`)
})
