// Probes the other bucket modes, touches, leases, batches, deleting a bucket, and backups.

import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { NodeProbe, Request } from './probe.ts'

const BUCKETS: Readonly<Record<string, object>> = {
  lww: { conflict: 'lww' },
  sessions: { preset: 'sessions' },
  cache: { preset: 'cache', r: 'quorum', maxBytes: '1MiB', staleWhileRevalidateSeconds: 60, negativeTtlSeconds: 60 },
  atomic: { preset: 'locks' },
  counter: { conflict: 'counter' },
  set: { conflict: 'set' },
  map: { conflict: 'map' },
}
const STRICT = { 'quorate-w': 'all', 'quorate-sloppy': '?0', 'quorate-timeout': '30s' }

export async function probeModes(probe: NodeProbe): Promise<void> {
  const send = (name: string, line: string, headers: Request['headers'] = {}, body?: string | Buffer) =>
    probe.request(name, line, { headers: { ...STRICT, ...headers }, ...(body !== undefined && { body }) })
  const json = { 'content-type': 'application/json' }

  // Every operation is tried in every mode, so the refusals are recorded too.
  for (const [mode, settings] of Object.entries(BUCKETS)) {
    const key = `/v1/kv/${mode}/key`
    await probe.request(`configure ${mode}`, `PUT /v1/buckets/${mode}`, { json: settings })
    await send(`${mode}: put`, `PUT ${key}?ttl=1h`, {}, '1')
    await send(`${mode}: increment`, `POST ${key}/increment`, { ...json, 'idempotency-key': 'a' }, '{"by":2}')
    await send(`${mode}: add`, `POST ${key}/update`, json, '{"add":["a"],"remove":["b"]}')
    await send(`${mode}: set fields`, `POST ${key}/update`, json, '{"set":{"a":1},"remove":["b"]}')
    await send(`${mode}: touch`, `POST ${key}/touch?ttl=2h`)
    await send(`${mode}: touch a missing key`, `POST ${key}-missing/touch?ttl=none`)
    await send(`${mode}: get`, `GET ${key}`)
    await send(`${mode}: lease read`, `GET ${key}`, { 'quorate-lease': '5s' })
    await send(`${mode}: list values`, `GET /v1/kv/${mode}?values=true`)
    await send(`${mode}: delete with a stale If-Match`, `DELETE ${key}`, { 'if-match': '"stale"' })
    await send(`${mode}: delete`, `DELETE ${key}`)
  }

  await send('atomic: create', 'PUT /v1/kv/atomic/text', { 'if-none-match': '*' }, 'text')
  await send('atomic: create again', 'PUT /v1/kv/atomic/text', { 'if-none-match': '*' }, 'text')
  await send('atomic: increment a text', 'POST /v1/kv/atomic/text/increment')
  await send('atomic: an old retry', 'POST /v1/kv/atomic/n/increment', {
    'idempotency-key': 'old',
    'quorate-retry-age': '1h',
  })

  const lease = async (key: string) => {
    const { headers } = await send('cache: take a lease', `GET /v1/kv/cache/${key}`, { 'quorate-lease': '60s' })
    return { 'quorate-lease-token': headers['quorate-lease-token'] ?? '' }
  }
  const filled = await lease('filled')
  await send('cache: renew a lease', 'POST /v1/kv/cache/filled/lease', { ...filled, 'quorate-lease': '60s' })
  await send('cache: fill', 'PUT /v1/kv/cache/filled', filled, 'value')
  await send('cache: fill again', 'PUT /v1/kv/cache/filled', filled, 'value')
  await send('cache: release a lease', 'DELETE /v1/kv/cache/released/lease', await lease('released'))
  await send('cache: fill with nothing', 'DELETE /v1/kv/cache/negative', await lease('negative'))
  await send('cache: get a negative entry', 'GET /v1/kv/cache/negative', { 'quorate-lease': '60s' })

  await send('put an encoded value', 'PUT /v1/kv/lww/gzip', { 'content-encoding': 'gzip' }, gzipSync('value'))
  const inAnHour = new Date(Date.now() + 3_600_000).toISOString()
  await send('put with an expiry', 'PUT /v1/kv/lww/expiring', { 'quorate-expires': inAnHour }, 'value')
  const keeping = { 'quorate-ttl': 'keep', 'quorate-context': 'latest' }
  await send('put and keep the expiry', 'PUT /v1/kv/lww/expiring', keeping, 'value')
  await send('get a range', 'GET /v1/kv/lww/gzip', { range: 'bytes=0-1' })
  await send('get a range beyond the end', 'GET /v1/kv/lww/gzip', { range: 'bytes=999-' })
  for (const value of ['a', 'b']) await send('put one of two siblings', 'PUT /v1/kv/sessions/two', {}, value)
  await send('get siblings as parts', 'GET /v1/kv/sessions/two', { accept: 'multipart/mixed' })
  await send('get the newest sibling', 'GET /v1/kv/sessions/two?resolve=newest')
  await send('get after the deadline', 'GET /v1/kv/sessions/two', { 'quorate-deadline': '1000000000000' })

  const ops = [
    { op: 'put', bucket: 'lww', key: 'batch', text: 'a', ttl: '1h', meta: { owner: 'alice' } },
    { op: 'touch', bucket: 'lww', key: 'batch', ttl: '2h' },
    { op: 'get', bucket: 'lww', key: 'batch' },
    { op: 'delete', bucket: 'lww', key: 'batch' },
    { op: 'get', bucket: 'lww', key: 'batch' },
    { op: 'get', bucket: 'sessions', key: 'two' },
    { op: 'increment', bucket: 'atomic', key: 'batch', by: 2 },
    { op: 'update', bucket: 'set', key: 'batch', add: ['a'] },
  ]
  for (const [index, op] of ops.entries())
    await send(`batch ${index}: ${op.op}`, 'POST /v1/batch', json, JSON.stringify({ ops: [op] }))

  for (const path of ['/v1/buckets?all=true', '/v1/whoami', '/v1/hot-keys', '/v1/callers', '/v1/dev/links'])
    await probe.get(path)
  await send('delete a bucket with a stale If-Match', 'DELETE /v1/buckets/sessions', { 'if-match': '"stale"' })
  await send('delete a bucket', 'DELETE /v1/buckets/sessions')
}

/** Uses the buckets of `probeModes`. */
export async function probeModeCommands(probe: NodeProbe, folder: string): Promise<void> {
  const files = { BACKUP: join(folder, 'probe.backup'), EXPORT: join(folder, 'probe.jsonl'), NODE: process.execPath }
  const lines = [
    'touch lww gzip --ttl 1h --json',
    'touch lww missing --ttl none --json',
    'incr counter cli 5 --json',
    'update set cli --add a --remove b --json',
    'update map cli --set a=1 --json',
    'lock atomic cli --ttl 60s --timeout 60s -- $NODE --version',
    'hot-keys --json',
    'callers --json',
    'hints --json',
    'bucket --all --json',
    'bucket --json',
    'export --bucket lww $EXPORT --json',
    'import $EXPORT --bucket imported --json',
    'backup $BACKUP --bucket lww --bucket set --json',
    'restore $BACKUP --verify --json',
    'restore $BACKUP --json',
    'bucket imported --delete --yes --json',
  ]
  for (const line of lines) await probe.command(line, files)
}
