// The kinds of stored data that feature level 1 adds to a fixture: caches, atomic keys, counters, sets, maps, touches,
// encoded values, keys written through the Redis port, and a bucket that was deleted and created again. Level 2 adds
// values on disk, hashes, an ordered bucket and a cleared one. Level 3 adds Redis sets, sorted sets and binary keys, the
// writes of a transaction, and a bucket that was created and cleared while a member was absent. Level 5 adds the
// numbered writes of a client. Level 6 adds combined writes, and keys that were deleted by prefix.

import { gzipSync } from 'node:zlib'
import { numberedKeyOf } from '../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import { RawClient } from '../harness/raw-redis-client.ts'
import { type Answer, type CallOptions, kvPath } from '../harness/http-client.ts'
import type { NodeProcess } from '../harness/node-process.ts'

/** A POST to `path/operation` that has taken effect. Repeating it must have no further effect. */
export interface Retry {
  readonly path: string
  readonly operation: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export type Send = (method: 'PUT' | 'POST' | 'DELETE', path: string, options?: CallOptions) => Promise<Answer>

export const MODE_BUCKETS: Readonly<Record<string, object>> = {
  cache: { preset: 'cache', r: 'quorum', staleWhileRevalidateSeconds: 60, negativeTtlSeconds: 60 },
  crowded: { preset: 'cache', r: 'quorum', maxBytes: '16KiB' },
  atomic: { conflict: 'atomic' },
  counter: { conflict: 'counter' },
  set: { conflict: 'set' },
  map: { conflict: 'map' },
}
/** These hold the values that are large enough to move to disk. */
export const DISK_BUCKETS: Readonly<Record<string, object>> = {
  files: { ordered: true },
  'latest-files': { conflict: 'lww' },
}
/** The live values that each call of `writeModeSamples` leaves in those buckets. */
export const DISK_SAMPLES = 8
/** Enough for a counter to forget the increments below its client's floor. */
const NUMBERED_WRITES = 40
const JSON_TYPE = { 'content-type': 'application/json' }

/** Returns the paths of the keys. `redisNode` serves the Redis port. */
export async function writeModeSamples(
  prefix: string,
  level: number,
  redisNode: NodeProcess,
  send: Send,
): Promise<{ paths: Set<string>; retries: Retry[] }> {
  const paths = new Set<string>()
  const retries: Retry[] = []
  const at = (bucket: string, key: string): string => {
    const path = kvPath(bucket, `${prefix}/${key}`)
    paths.add(path)
    return path
  }
  // Touches use no fallbacks and a small cache has no room for hints, so they cannot wait for a replica that is down.
  const primaries = { 'quorate-w': prefix === 'hinted' ? 'quorum' : 'all' }
  const put = (path: string, body: string | Buffer, headers = {}) =>
    send('PUT', path, { body, headers: { 'content-type': 'text/plain', ...headers } })
  const post = (path: string, operation: string, json: object, headers = {}) =>
    send('POST', `${path}/${operation}`, { body: JSON.stringify(json), headers: { ...JSON_TYPE, ...headers } })
  const touch = (path: string, ttl: string) => send('POST', `${path}/touch?ttl=${ttl}`, { headers: primaries })

  await put(at('samples', 'encoded'), gzipSync('good day'), { 'content-encoding': 'gzip' })
  for (const bucket of ['latest', 'cache', 'atomic']) {
    for (const value of ['first', 'second']) await put(at(bucket, 'text'), value, { 'quorate-meta-owner': 'alice' })
    await put(at(bucket, 'deleted'), 'gone')
    await send('DELETE', at(bucket, 'deleted'))
    await put(at(bucket, 'expired'), 'gone', { 'quorate-ttl': '0.5' })
    // The original TTL has passed by the time the directory is reopened, so only the touch keeps this key alive.
    await put(at(bucket, 'touched-expires-in-a-week'), 'longer', { 'quorate-ttl': '30m' })
    await touch(at(bucket, 'touched-expires-in-a-week'), '7d')
    await put(at(bucket, 'touched-for-good'), 'stays', { 'quorate-ttl': '30m' })
    await touch(at(bucket, 'touched-for-good'), 'none')
  }
  // Each node holds more of these than its budget allows, so it evicts some.
  for (let index = 0; index < 16; index++) await put(at('crowded', String(index)), 'x'.repeat(2000), primaries)
  await post(at('atomic', 'number'), 'increment', { by: '9007199254740993' }, { 'idempotency-key': prefix })

  for (const [bucket, operation, first, second] of [
    ['counter', 'increment', { by: 1000 }, { by: -7 }],
    ['set', 'update', { add: ['admin', 'ключ'] }, { add: ['guest'], remove: ['admin'] }],
    ['map', 'update', { set: { milk: 2, tea: [null] } }, { set: { milk: { litres: 3 } }, remove: ['tea'] }],
  ] as const) {
    const headers = { ...JSON_TYPE, 'idempotency-key': `${prefix}-first` }
    await post(at(bucket, 'changed'), operation, first, headers)
    await post(at(bucket, 'changed'), operation, second)
    retries.push({ path: at(bucket, 'changed'), operation, headers, body: JSON.stringify(first) })
    await post(at(bucket, 'expires-in-a-week'), operation, first, { 'quorate-ttl': '7d' })
    for (const key of ['deleted', 'created-again']) {
      await post(at(bucket, key), operation, first)
      await send('DELETE', at(bucket, key))
    }
    await post(at(bucket, 'created-again'), operation, second)
  }

  for (const bucket of level >= 5 ? ['atomic', 'counter'] : []) {
    const path = at(bucket, 'numbered')
    const headersOf = (number: number) => ({
      ...JSON_TYPE,
      'idempotency-key': numberedKeyOf({ client: '0123456789abcdef', number, floor: number }),
    })
    for (let number = 1; number <= NUMBERED_WRITES; number++)
      await post(path, 'increment', { by: 1 }, headersOf(number))
  }

  if (level >= 6) {
    const key = `${prefix}/combined`
    const ops = [
      { op: 'increment', bucket: 'atomic', key, by: 3, combines: 3 },
      { op: 'update', bucket: 'map', key, set: { milk: 2, tea: 1 }, combines: 2, w: 'all' },
    ]
    const { body } = await send('POST', '/v1/batch', { headers: JSON_TYPE, body: JSON.stringify({ ops }) })
    const { results } = JSON.parse(body.toString()) as { results: { status: number }[] }
    if (results.some(({ status }) => status >= 300)) throw new Error(`combined writes: ${body.toString()}`)
    for (const { bucket } of ops) at(bucket, 'combined')
  }
  for (const bucket of level >= 6 && prefix !== 'hinted' ? ['latest', 'atomic'] : []) {
    for (const key of ['tenant/deleted', 'tenants']) await put(at(bucket, key), 'value')
    await send('DELETE', `/v1/kv/${bucket}?prefix=${prefix}/tenant/`)
  }

  // A deletion needs every member.
  if (prefix !== 'hinted') {
    const bucket = `reborn-${prefix}`
    for (const key of ['before', 'both']) await put(at(bucket, key), 'deleted with the bucket')
    await send('DELETE', `/v1/buckets/${bucket}`)
    await send('PUT', `/v1/buckets/${bucket}`, { headers: JSON_TYPE, body: '{"conflict":"lww"}' })
    for (const key of ['both', 'after']) await put(at(bucket, key), 'in the new bucket')
  }

  for (const bucket of level >= 2 ? Object.keys(DISK_BUCKETS) : []) {
    const large = (text: string): string => `${text} in ${prefix}/${bucket}. `.repeat(5)
    await put(at(bucket, 'text'), large('text'), { 'quorate-meta-owner': 'alice' })
    await put(at(bucket, 'expires-in-a-week'), large('soon'), { 'quorate-ttl': '7d' })
    for (const value of ['first', 'second']) await put(at(bucket, 'written-twice'), large(value))
    if (bucket === 'files') continue
    await put(at(bucket, 'touched-for-good'), large('stays'), { 'quorate-ttl': '30m' })
    await touch(at(bucket, 'touched-for-good'), 'none')
  }
  if (level >= (prefix === 'hinted' ? 3 : 2)) {
    const bucket = `cleared-${prefix}`
    await send('PUT', `/v1/buckets/${bucket}`, { headers: JSON_TYPE, body: '{"conflict":"atomic"}' })
    for (const key of ['before', 'both']) await put(at(bucket, key), 'cleared')
    await send('POST', `/v1/buckets/${bucket}/clear${prefix === 'hinted' ? '?withoutAbsent=true' : ''}`)
    for (const key of ['both', 'after']) await put(at(bucket, key), 'after the clear')
  }

  if (level >= 3) {
    const ops = [
      { op: 'put', key: `${prefix}/transferred-from`, text: '70', meta: { owner: 'alice' } },
      { op: 'increment', key: `${prefix}/transferred-to`, by: 30 },
    ]
    await send('POST', '/v1/transactions/atomic?timeout=30s', { headers: JSON_TYPE, body: JSON.stringify({ ops }) })
    for (const key of ['transferred-from', 'transferred-to']) at('atomic', key)
  }

  const hashCommands = [
    ['HSET', 'hash', 'name', 'alice', 'visits', '1', 'gone', 'x'],
    ['HDEL', 'hash', 'gone'],
    ['HSET', 'binary-hash', Buffer.from([255]), Buffer.from([0, 128])],
  ] as const
  const setCommands = [
    ['SADD', 'set', 'admin', 'guest', 'gone'],
    ['SREM', 'set', 'gone'],
    ['SADD', 'binary-set', Buffer.from([255, 0])],
    ['ZADD', 'sorted-set', '2.5', 'bob', '-inf', 'alice', '2.5', 'carol', '7', 'gone'],
    ['ZREM', 'sorted-set', 'gone'],
    ['ZADD', 'binary-sorted-set', '1', Buffer.from([255, 0])],
  ] as const
  using redis = await RawClient.connect(redisNode.respPort, redisNode.host)
  for (const [command, key, ...rest] of [
    ['SET', 'text', 'good day'],
    ['INCRBY', 'number', '42'],
    ['SET', 'expires-in-a-week', 'soon', 'EX', '604800'],
    ...(level >= 2 ? hashCommands : []),
    ...(level >= 3 ? setCommands : []),
  ] as const) {
    const path = at('redis-0', key)
    const reply = String(await redis.send(command, `${prefix}/${key}`, ...rest))
    if (reply.startsWith('-')) throw new Error(`${command} ${path}: ${reply}`)
  }
  if (level >= 3) {
    // This key has a database of its own, because its path over HTTP is not among `paths`.
    const replies = await redis.pipeline('SELECT 1', ['SET', Buffer.from(`${prefix}/\u00FF`, 'latin1'), 'binary key'])
    if (replies.join() !== '+OK,+OK') throw new Error(`SET of a binary key: ${replies.join()}`)
  }
  return { paths, retries }
}
