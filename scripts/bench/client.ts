// The client benchmark. It compares `quorate/client` with plain undici and one HTTP request per call: by operations per
// CPU-second of the servers under load, and by the latency of a lone call.

import { Pool } from 'undici'
import { connect } from '../../src/client/index.ts'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { keyOf, VALUE_BYTES, valueOf } from './parts/key-space.ts'
import { median } from './parts/metrics.ts'
import { machineLine, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { cpuSeconds, startCluster } from './quorum/processes.ts'

const USAGE = `npm run bench -- client [--nodes 3] [--storage memory|durable] [--conflict siblings|lww] [--rounds 5] [--seconds 3]
  [--warm-up 30000] [--json]`
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '3' },
      storage: { type: 'string', default: 'durable' },
      conflict: { type: 'string', default: 'siblings' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '3' },
      'warm-up': { type: 'string', default: '30000' },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const IN_FLIGHT = 256
/** Each worker has its own keys, so no two calls share a request and no siblings arise. */
const KEYS_PER_WORKER = 16
const RATIO_TARGETS = { get: 1.8, put: 1.4 }
const OVERHEAD_TARGET_MS = 0.3

const nodes = wholeNumber('nodes', flags.nodes, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const warmUpCalls = wholeNumber('warm-up', flags['warm-up'], 0, USAGE)
const { storage } = flags
if (storage !== 'memory' && storage !== 'durable') refuse('--storage takes memory or durable', USAGE)
if (flags.conflict !== 'siblings' && flags.conflict !== 'lww') refuse('--conflict takes siblings or lww', USAGE)
const conflict = flags.conflict === 'lww' ? 'lww' : 'siblings'

type Kind = keyof typeof RATIO_TARGETS
/** Makes one call for the key with this index, and throws if the response is wrong. */
type Caller = Record<Kind, (index: number) => Promise<void>>

const items = Array.from({ length: IN_FLIGHT * KEYS_PER_WORKER }, (_, index) => ({
  key: keyOf(index),
  value: valueOf(index, 0),
}))

function itemAt(index: number): (typeof items)[number] {
  const item = items[index % items.length]
  if (item === undefined) throw new Error(`there is no key ${index}`)
  return item
}

function check(isRight: boolean, what: string): void {
  if (!isRight) throw new Error(`${what} got a wrong response`)
}

await inSession(async (session) => {
  const servers = await startCluster({ nodes, durable: storage === 'durable', profiles: null })
  session.onEnd(() => servers.stop())
  const urls = servers.ports.map((port) => `http://127.0.0.1:${port}`)
  const db = await connect(urls, { timeout: '60s' })
  session.onEnd(() => db.close())
  const pools = urls.map((url) => new Pool(url))
  session.onEnd(() => Promise.all(pools.map((pool) => pool.destroy())))
  await db.createBucket('bench', { conflict })
  const bucket = db.bucket('bench', { codec: 'bytes' })

  const client: Caller = {
    async get(index) {
      const { key, value } = itemAt(index)
      check(value.equals((await bucket.get(key)) ?? Buffer.alloc(0)), 'a get')
    },
    async put(index) {
      const { key, value } = itemAt(index)
      check((await bucket.set(key, value)).siblings === 1, 'a set')
    },
  }
  const plain = plainCaller(pools)

  async function perCpuSecond(call: (index: number) => Promise<void>): Promise<number> {
    const cpuBefore = cpuSeconds(servers.pids)
    const endAt = performance.now() + seconds * 1000
    const calls = await load(call, () => performance.now() < endAt)
    return calls / (cpuSeconds(servers.pids) - cpuBefore)
  }

  await bucket.setMany(items.map(({ key, value }) => [key, value] as const))
  const results = []
  for (const kind of ['get', 'put'] as const) {
    const pairs: { readonly plain: number; readonly client: number }[] = []
    for (const caller of [plain, client]) await load(caller[kind], (calls) => calls < warmUpCalls)
    for (let round = 1; round <= rounds; round++) {
      const pair = { plain: await perCpuSecond(plain[kind]), client: await perCpuSecond(client[kind]) }
      printStatus(`${kind} round ${round}: ${whole(pair.plain)} and ${whole(pair.client)} per CPU-second`)
      pairs.push(pair)
    }
    const [plainMs, clientMs] = await loneLatencies([plain[kind], client[kind]])
    results.push({
      kind,
      plain: median(pairs.map((pair) => pair.plain)),
      client: median(pairs.map((pair) => pair.client)),
      ratio: median(pairs.map((pair) => pair.client / pair.plain)),
      plainMs: plainMs ?? Number.NaN,
      clientMs: clientMs ?? Number.NaN,
    })
  }

  const settings = { nodes, storage, conflict, rounds, seconds }
  const lines = [
    machineLine(),
    `${nodes} nodes, ${storage}, ${conflict}, ${VALUE_BYTES}-byte values. Operations per server CPU-second with ${IN_FLIGHT} calls in flight:`,
    tableOf(
      ['operation', 'plain undici', 'client', 'ratio', 'target'],
      results.map(({ kind, plain, client, ratio }) => [
        ...[kind, whole(plain), whole(client), ratio.toFixed(2)],
        verdict(`>= ${RATIO_TARGETS[kind]}`, ratio >= RATIO_TARGETS[kind]),
      ]),
    ),
    'Median milliseconds of a lone call:',
    tableOf(
      ['operation', 'plain undici', 'client', 'difference', 'target'],
      results.map(({ kind, plainMs, clientMs }) => [
        ...[kind, plainMs.toFixed(3), clientMs.toFixed(3), (clientMs - plainMs).toFixed(3)],
        verdict(`<= ${OVERHEAD_TARGET_MS}`, clientMs - plainMs <= OVERHEAD_TARGET_MS),
      ]),
    ),
  ]
  const json = JSON.stringify({ machine: machineLine(), settings, results }, null, 2)
  process.stdout.write(`${flags.json ? json : lines.join('\n')}\n`)
})

/** Keeps calls in flight while `goesOn`, and returns how many were made. */
async function load(call: (index: number) => Promise<void>, goesOn: (calls: number) => boolean): Promise<number> {
  let calls = 0
  const work = async (_: unknown, worker: number): Promise<void> => {
    for (let step = 0; goesOn(calls); step++, calls++) await call(worker * KEYS_PER_WORKER + (step % KEYS_PER_WORKER))
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, work))
  return calls
}

/** Writes as `set` does: with `latest`, or blindly in an `lww` bucket. Reads carry no context. */
function plainCaller(pools: readonly Pool[]): Caller {
  const headers = conflict === 'lww' ? {} : { 'quorate-context': 'latest' }
  const poolFor = (index: number): Pool => pools[index % pools.length] as Pool
  return {
    async get(index) {
      const { key, value } = itemAt(index)
      const { body } = await poolFor(index).request({ method: 'GET', path: `/v1/kv/bench/${key}` })
      check(value.equals(await body.bytes()), 'a GET')
    },
    async put(index) {
      const { key, value } = itemAt(index)
      const path = `/v1/kv/bench/${key}`
      const { statusCode, body } = await poolFor(index).request({ method: 'PUT', path, headers, body: value })
      await body.dump()
      check(statusCode === 204, 'a PUT')
    },
  }
}

/** The callers alternate, so that all meet the same conditions. The first period warms up. */
async function loneLatencies(callers: readonly ((index: number) => Promise<void>)[]): Promise<number[]> {
  const samples = callers.map((): number[] => [])
  const warmAt = performance.now() + seconds * 1000
  for (let index = 0; performance.now() < warmAt + seconds * 1000; index++) {
    for (const [at, call] of callers.entries()) {
      const from = performance.now()
      await call(index + at * IN_FLIGHT)
      if (from >= warmAt) samples[at]?.push(performance.now() - from)
    }
  }
  return samples.map(median)
}
