// The memory benchmark: compares resident memory per key with Redis, using the same keys, values and TTLs in the same
// run. The measurement itself is in `memory/measure.ts`.

import { tmpdir } from 'node:os'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { type Growth, measureGrowth, type Measured, WARM_UP_KEYS } from './memory/measure.ts'
import { KEY_BYTES, VALUE_BYTES } from './parts/key-space.ts'
import { machineLine, megabytes, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { QuorateServer, RedisServer } from './parts/servers.ts'
import { inSession } from './parts/session.ts'

const USAGE = `npm run bench -- memory [--keys 500000,1000000,…] [--durable] [--dir DIRECTORY] [--ttl SECONDS] [--json]`
const { values: flags } = readArguments(
  {
    options: {
      /** The counts lie at different points between powers of two, because hash tables grow by doubling. */
      keys: { type: 'string', default: '500000,1000000,1500000,2200000,3000000' },
      /** Runs Quorate with its WAL on disk. */
      durable: { type: 'boolean', default: false },
      /** Where the data directory is created. */
      dir: { type: 'string', default: tmpdir() },
      /** The TTL in seconds of the keys that must outlive the measurement. */
      ttl: { type: 'string', default: '86400' },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const TARGET = 1

const counts = flags.keys.split(',').map((text) => wholeNumber('keys', text, 1000, USAGE))
const ttlSeconds = wholeNumber('ttl', flags.ttl, 600, USAGE)
const redisVersion = RedisServer.version()
if (redisVersion === null) refuse('redis-server is not installed (Debian, Ubuntu: apt-get install redis-server)', USAGE)

interface Pair {
  readonly keys: number
  readonly quorate: Measured
  readonly redis: Measured
}

await inSession(async (session) => {
  const pairs: Pair[] = []
  for (const keys of counts) {
    const params = { keys, ttlSeconds, printStatus: (line: string) => printStatus(`${whole(keys)} keys, ${line}`) }
    const redis = await RedisServer.start(session)
    const ofRedis = await measureGrowth(redis, params)
    await redis.stop()
    const node = await QuorateServer.start(session, flags.durable ? flags.dir : null)
    const ofQuorate = await measureGrowth(node, params)
    await node.stop()
    pairs.push({ keys, quorate: ofQuorate, redis: ofRedis })
  }
  report(pairs)
})

function report(pairs: readonly Pair[]): void {
  if (flags.json) {
    process.stdout.write(`${JSON.stringify({ machine: machineLine(), redisVersion, ttlSeconds, pairs }, null, 2)}\n`)
    return
  }
  const lines = [
    machineLine(),
    redisVersion ?? '',
    `${KEY_BYTES}-byte keys and ${VALUE_BYTES}-byte values, all with a TTL. Redis: default settings without persistence. Quorate: one node, n=r=w=1,`,
    `siblings, ${flags.durable ? 'durable' : 'in memory'}. Bytes per key are the growth of VmRSS over the empty process (after writing, reading and`,
    `deleting ${WARM_UP_KEYS} keys), divided by the live keys. Churn: 30 % overwritten, 10 % deleted, 10 % expired; measured after those are purged.`,
    'Every response was checked, and random values after each step.',
    '',
    'Growth of resident memory, in bytes per live key',
    tableOf(
      ['keys', 'step', 'live', 'Quorate', 'Redis', 'ratio', 'target', 'Quorate anon.', 'Redis anon.', 'idle'],
      pairs.flatMap(({ keys, quorate, redis }) => [
        row(keys, 'loaded', quorate.loaded, redis.loaded),
        row(keys, 'churned', quorate.churned, redis.churned),
      ]),
    ),
    '',
    'Resident MB when empty (RSS and PSS), loaded and churned; requests per second from one client process',
    tableOf(
      ['keys', 'server', 'empty', 'Pss', 'loaded', 'churned', 'loaded/s', 'churned/s', 'purged after s'],
      pairs.flatMap(({ keys, quorate, redis }) => [
        processRow(keys, 'Quorate', quorate),
        processRow(keys, 'Redis', redis),
      ]),
    ),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
}

function row(keys: number, step: string, quorate: Growth, redis: Growth): string[] {
  const ratio = quorate.bytesPerKey / redis.bytesPerKey
  const atRest = [quorate.isQuiet ? '' : 'not Quorate', redis.isQuiet ? '' : 'not Redis'].filter((text) => text !== '')
  return [
    ...[whole(keys), step, whole(quorate.live), quorate.bytesPerKey.toFixed(1), redis.bytesPerKey.toFixed(1)],
    ...[ratio.toFixed(3), verdict(`<= ${TARGET.toFixed(1)}`, ratio <= TARGET)],
    ...[quorate.anonymousPerKey.toFixed(1), redis.anonymousPerKey.toFixed(1), atRest.join(', ') || 'both'],
  ]
}

function processRow(keys: number, name: string, { empty, loaded, churned, ...rates }: Measured): string[] {
  return [
    ...[whole(keys), name, megabytes(empty.rss), megabytes(empty.pss), megabytes(loaded.rss), megabytes(churned.rss)],
    ...[whole(rates.loadedPerSecond), whole(rates.churnedPerSecond), rates.goneSeconds.toFixed(0)],
  ]
}
