// The client benchmark: how much longer a lone call takes through `quorate/client` than with plain undici. The peers
// benchmark measures what the client's batching saves under load.

import { Pool } from 'undici'
import { connect } from '../../src/client/index.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { keyOf, VALUE_BYTES, valueOf } from './parts/key-space.ts'
import { median } from './parts/metrics.ts'
import { machineLine, tableOf, verdict } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { BUCKET } from './peers/http.ts'
import { startNodes } from './peers/quorate.ts'
import { type Item, type Operation, OPERATIONS } from './peers/workload.ts'

const USAGE = 'npm run bench -- client [--seconds 5]'
const { values: flags } = readArguments({ options: { seconds: { type: 'string', default: '5' } } }, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)

const OVERHEAD_TARGET_MS = 0.3
const ITEMS = Array.from({ length: 4096 }, (_, index): Item => ({ key: keyOf(index), value: valueOf(index, 0) }))

/** Makes one call, and returns whether its response was right. */
type Call = (item: Item) => Promise<boolean>

await inSession(async (session) => {
  const { ports } = await startNodes({ session, profiles: null }, 'siblings')
  const urls = ports.map((port) => `http://127.0.0.1:${port}`)
  const db = await connect(urls, { timeout: '60s' })
  session.onEnd(() => db.close())
  const pools = urls.map((url) => new Pool(url))
  session.onEnd(() => Promise.all(pools.map((pool) => pool.destroy())))
  const bucket = db.bucket(BUCKET, { codec: 'bytes' })
  await bucket.setMany(ITEMS.map(({ key, value }) => [key, value] as const))

  const client: Record<Operation, Call> = {
    get: async ({ key, value }) => value.equals((await bucket.get(key)) ?? Buffer.alloc(0)),
    put: async ({ key, value }) => (await bucket.set(key, value)).siblings === 1,
  }
  const plain = plainCalls(pools)
  const rows = []
  for (const operation of OPERATIONS) {
    const [plainMs = Number.NaN, clientMs = Number.NaN] = await loneLatencies([plain[operation], client[operation]])
    const figures = [plainMs, clientMs, clientMs - plainMs].map((ms) => ms.toFixed(3))
    rows.push([operation, ...figures, verdict(`<= ${OVERHEAD_TARGET_MS}`, clientMs - plainMs <= OVERHEAD_TARGET_MS)])
  }
  const lines = [
    machineLine(),
    `3 durable nodes, ${VALUE_BYTES}-byte values. Median milliseconds of a lone call:`,
    tableOf(['operation', 'plain undici', 'client', 'difference', 'target'], rows),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
})

/** Takes the nodes in turn, and writes with `latest`, as `set` does. */
function plainCalls(pools: readonly Pool[]): Record<Operation, Call> {
  let calls = 0
  const nextPool = (): Pool => pools[calls++ % pools.length] as Pool
  return {
    async get({ key, value }) {
      const { body } = await nextPool().request({ method: 'GET', path: `/v1/kv/${BUCKET}/${key}` })
      return value.equals(await body.bytes())
    },
    async put({ key, value }) {
      const [path, headers] = [`/v1/kv/${BUCKET}/${key}`, { 'quorate-context': 'latest' }]
      const { statusCode, body } = await nextPool().request({ method: 'PUT', path, headers, body: value })
      await body.dump()
      return statusCode === 204
    },
  }
}

/** The calls alternate, so that all meet the same conditions. The first period warms up. */
async function loneLatencies(calls: readonly Call[]): Promise<number[]> {
  const samples = calls.map((): number[] => [])
  const warmAt = performance.now() + seconds * 1000
  for (let index = 0; performance.now() < warmAt + seconds * 1000;) {
    for (const [at, call] of calls.entries()) {
      const item = ITEMS[index++ % ITEMS.length] as Item
      const from = performance.now()
      if (!(await call(item))) throw new Error(`a call for ${item.key} got a wrong response`)
      if (from >= warmAt) samples[at]?.push(performance.now() - from)
    }
  }
  return samples.map(median)
}
