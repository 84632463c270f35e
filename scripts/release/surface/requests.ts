// The requests and commands that are tried on a healthy cluster: every route and request header, and every error that a
// client can cause without a fault. The cluster has four nodes, a value limit of 4 KiB and a limit of three siblings.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeProbe, Request } from './probe.ts'

const KEY = '/v1/kv/probe/key'
/** Sloppy quorums are off, because a slow machine would occasionally use a fallback and change the response. */
const ALL = { 'quorate-w': 'all', 'quorate-sloppy': '?0' }

export async function probeKeys(probe: NodeProbe): Promise<void> {
  const put = (name: string, key: string, headers: Request['headers'], body: string | Buffer = 'value') =>
    probe.request(`put ${name}`, `PUT /v1/kv/probe/${key}`, { body, headers: { ...ALL, ...headers } })
  const get = (name: string, path: string, headers: Request['headers'] = {}) =>
    probe.request(`get ${name}`, `GET ${path}`, { headers: { 'quorate-sloppy': '?0', ...headers } })

  const described = { 'content-type': 'text/plain', 'quorate-ttl': '3600.5', 'quorate-meta-owner': 'alice' }
  const { headers: first } = await put('a new key', 'key?explain=1', described)
  const { etag = '', 'quorate-context': context = '', 'quorate-version': version = '' } = first
  await get('a value', `${KEY}?explain=1`, { 'quorate-r': 'all', 'quorate-timeout': '20000' })
  await probe.request('head of a value', `HEAD ${KEY}`)
  for (const level of ['1', '3', 'one', 'quorum']) {
    await get(`with R=${level}`, KEY, { 'quorate-r': level })
    await put(`with W=${level}`, `w-${level}`, { 'quorate-w': level })
  }
  await get('with a context', KEY, { 'quorate-context': context })
  await get('with a current If-None-Match', KEY, { 'if-none-match': etag })
  await get('with a stale If-Match', KEY, { 'if-match': '"stale"' })
  await get('with a current If-Modified-Since', KEY, { 'if-modified-since': 'Fri, 01 Jan 2100 00:00:00 GMT' })
  await get('with a stale If-Unmodified-Since', KEY, { 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' })
  await get('a missing key', '/v1/kv/probe/missing')
  await put('with a stale If-Match', 'key', { 'if-match': '"stale"' })
  await put('with If-None-Match: * on a value', 'key', { 'if-none-match': '*' })
  await put('with If-None-Match: * on nothing', 'created', { 'if-none-match': '*' })
  await put('a sibling', 'key', {}, Buffer.from([255, 0]))
  await get('siblings', KEY)
  await get('one sibling', `${KEY}?sibling=${version}`)
  await put('a sibling, returning all', 'key', { prefer: 'return=representation' })
  await put('too many siblings', 'key', { 'quorate-w': 'quorum', 'quorate-sloppy': '?0' })
  await put('with a context', 'key', { 'quorate-context': context })
  const merged = await put('over the latest, returning it', 'key', {
    'quorate-context': 'latest',
    prefer: 'return=representation',
  })
  await put('with a current If-Match', 'key', { 'if-match': merged.headers['etag'] ?? '' })
  await probe.request('delete with a stale If-Match', `DELETE ${KEY}`, { headers: { 'if-match': '"stale"' } })
  await probe.request('delete a value', `DELETE ${KEY}?explain=1`, { headers: ALL })
  await get('a deleted key', KEY)
  await put('with an idempotency key', 'once', { 'idempotency-key': 'a' })
  await put('again with the idempotency key', 'once', { 'idempotency-key': 'a' })
  await put('another body with the idempotency key', 'once', { 'idempotency-key': 'a' }, 'other')
  const { cursor } = JSON.parse((await get('a first page', '/v1/kv/probe?prefix=w-&limit=1')).body.toString()) as {
    cursor: string
  }
  await get('a later page', `/v1/kv/probe?prefix=w-&cursor=${cursor}`)

  await put('with a malformed W', 'bad', { 'quorate-w': 'many' })
  await put('with W above N', 'bad', { 'quorate-w': '9' })
  await put('with a malformed context', 'bad', { 'quorate-context': 'AAAA' })
  await put('with a malformed TTL', 'bad', { 'quorate-ttl': 'never ever' })
  await put('too large a value', 'bad', {}, 'x'.repeat(5000))
  await put('too much metadata', 'bad', { 'quorate-meta-long': 'x'.repeat(9000) })
  await put('too long headers', 'bad', { 'x-long': 'x'.repeat(40_000) })
  await put('an unknown content coding', 'bad', { 'content-encoding': 'unknown' })
  await get('too long a key', `/v1/kv/probe/${'k'.repeat(5000)}`)
  await get('a malformed path', '/v1/kv/probe/%FF')
  await get('an empty key', '/v1/kv/probe/')
  await get('a malformed limit', '/v1/kv/probe?limit=many')
  await get('a malformed cursor', '/v1/kv/probe?cursor=AAAA')
  await get('an unknown route', '/no-such-route')
  await probe.request('an unknown method', 'PATCH /healthz')
}

/** The names that other stores use, which are accepted, ignored or refused. */
export async function probeOtherNames(probe: NodeProbe): Promise<void> {
  const put = (name: string, headers: Request['headers'], body = 'value') =>
    probe.request(`put ${name}`, 'PUT /v1/kv/probe/other-names', { body, headers: { ...ALL, ...headers } })
  await put('with X-Idempotency-Key', { 'x-idempotency-key': 'a' })
  await put('another body with X-Idempotency-Key', { 'x-idempotency-key': 'a' }, 'other')
  await put('with a context in X-Context', { 'x-context': 'latest' })
  await probe.request('list with a W', 'GET /v1/kv/probe?w=2')
}

export async function probeAdministration(probe: NodeProbe): Promise<void> {
  const bucket = (name: string, request: Request) =>
    probe.request(`configure ${name}`, 'PUT /v1/buckets/configured', request)
  const settings = {
    n: 3,
    r: 'one',
    w: 3,
    sloppy: false,
    conflict: 'lww',
    durability: 'memory',
    ttlSeconds: 60,
    ttlJitter: 0.1,
  }
  await bucket('a bucket', { json: settings })
  await bucket('a fixed property', { json: { conflict: 'siblings' } })
  await bucket('an unknown property', { json: { noSuchProperty: 1 } })
  await bucket('a malformed property', { json: { sloppy: [] } })
  await bucket('with XML', { body: '<a/>', headers: { 'content-type': 'application/xml' } })
  const paths = [
    '/healthz',
    '/readyz',
    '/v1/buckets',
    '/v1/buckets/configured',
    '/v1/buckets/probe',
    '/v1/ring',
    '/v1/ring?n=2',
  ]
  for (const path of paths) await probe.get(path)
  await probe.request('repair', 'POST /v1/repair')
  await probe.request('plan a change', 'POST /v1/cluster/plan', {
    json: {
      join: [{ name: 'planned', weight: 2, zone: 'a' }],
      leave: ['node-1'],
      replace: [{ name: 'node-2', with: 'other' }],
      set: [{ name: 'node-0', weight: 2, zone: null }],
    },
  })
  await probe.request('plan to remove most members', 'POST /v1/cluster/plan', {
    json: { remove: ['node-1', 'node-2'] },
  })
  await probe.request('remove an unknown member', 'POST /v1/cluster/members/nobody/remove', { json: { force: false } })
  await probe.request('replace by a member', 'POST /v1/cluster/members/node-1/replace', { json: { with: 'node-2' } })
  await probe.request('leave under another name', 'POST /v1/cluster/leave', { json: { name: 'node-1' } })
  await probe.request('set a member', 'PATCH /v1/cluster/members/node-1', { json: { weight: 1 } })
  await probe.request('set links', 'PUT /v1/dev/links', { json: { cut: [], delayMs: 0, dropRate: 0 } })
}

export async function probeClientCommands(probe: NodeProbe, folder: string): Promise<void> {
  const FILE = join(folder, 'items.json')
  writeFileSync(FILE, '[{"id":"a"},{"id":"b"}]')
  const keyCommands = [
    'put cli key one --json --w all --ttl 3600 --meta owner=alice --content-type text/plain --create --return --explain',
    'get cli key --json --r all --no-sloppy --timeout 20000 --explain',
    'put cli key --file $FILE --json --w all --idempotency-key a',
    'get cli key --json',
    'put cli key two --json --if-match "stale"',
    'keys cli --json --prefix k --limit 5',
    'delete cli key --json --w all',
    'get cli key --json',
    'import $FILE --bucket cli --key-field id --json',
    'get cli a --quiet',
  ]
  const clusterCommands = [
    'bucket cli-settings conflict=lww ttlSeconds=60 --json',
    'bucket --json',
    'ring --json',
    'ring cli key --json',
    'repair --json',
    'repair --status --json',
    'cluster plan --join planned=a --weigh node-1=2 --json',
    'cluster set node-1 --weight 1 --json',
    'cluster leave nobody',
  ]
  await Promise.all(
    [keyCommands, clusterCommands].map(async (lines) => {
      for (const line of lines) await probe.command(line, { FILE })
    }),
  )
}
