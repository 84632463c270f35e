// Requests that must work at each stage of an upgrade, most of them across the two releases.

import { gzipSync } from 'node:zlib'
import { RawClient } from '../../harness/raw-redis-client.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { type Answer, type CallOptions, jsonBody, kvPath, resendAfterPause } from '../../harness/http-client.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { Verdict } from '../verdict.ts'
import { MODES } from './modes.ts'

export const LISTED_BUCKET = 'listed'
export const LISTED_KEYS: readonly string[] = ['a', 'b', 'c', 'd', 'e', 'f']

type Request = readonly [method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, options?: CallOptions]

interface Page {
  readonly items: readonly { readonly siblings: readonly { readonly text: string }[] }[]
  readonly cursor: string | null
  readonly more: boolean
}

const GZIPPED = gzipSync('hello')
const stored = (body: string): CallOptions => ({ body, headers: { 'quorate-w': 'all' } })

interface Feature {
  readonly name: string
  readonly request: Request
  /** `shows` checks the answer to a GET of this path for whether the request took effect. */
  readonly probe: string
  readonly shows: (answer: Answer) => boolean
}

export const FEATURES: readonly Feature[] = [
  {
    name: 'touch',
    request: ['POST', `${kvPath('touched', 'k')}/touch`, { headers: { 'quorate-ttl': '3600' } }],
    probe: kvPath('touched', 'k'),
    shows: ({ headers }) => 'quorate-expires' in headers,
  },
  {
    name: 'bucket deletion',
    request: ['DELETE', '/v1/buckets/deleted'],
    probe: kvPath('deleted', 'k'),
    shows: ({ status }) => status === 404,
  },
  {
    name: 'clearing a bucket',
    request: ['POST', '/v1/buckets/cleared/clear'],
    probe: kvPath('cleared', 'k'),
    shows: ({ status }) => status === 404,
  },
  {
    name: 'a cache bucket',
    request: ['PUT', '/v1/buckets/cached', jsonBody({ preset: 'cache' })],
    probe: '/v1/buckets/cached',
    shows: ({ body }) => body.includes('"eviction":true'),
  },
  {
    name: 'an atomic bucket',
    request: ['PUT', '/v1/buckets/locks', jsonBody({ conflict: 'atomic' })],
    probe: '/v1/buckets/locks',
    shows: ({ body }) => body.includes('"conflict":"atomic"'),
  },
  {
    name: 'Content-Encoding',
    request: [
      'PUT',
      kvPath('encoded', 'k'),
      { headers: { 'content-encoding': 'gzip', 'quorate-context': 'latest' }, body: GZIPPED },
    ],
    probe: kvPath('encoded', 'k'),
    shows: ({ headers, body }) => headers['content-encoding'] === 'gzip' && body.equals(GZIPPED),
  },
]

/** Stores what the checks need, through the release. */
export async function prepareFeatures(cluster: Cluster): Promise<void> {
  const requests: readonly Request[] = [
    ...MODES.map(({ name, settings }): Request => [
      'PUT',
      `/v1/buckets/${encodeURIComponent(name)}`,
      jsonBody(settings),
    ]),
    ['PUT', '/v1/buckets/touched', jsonBody({ conflict: 'lww' })],
    ['PUT', kvPath('touched', 'k'), stored('v')],
    ['PUT', kvPath('deleted', 'k'), stored('v')],
    ['PUT', kvPath('cleared', 'k'), stored('v')],
    ...LISTED_KEYS.map((key): Request => ['PUT', kvPath(LISTED_BUCKET, key), stored(key)]),
  ]
  for (const request of requests) await cluster.call(cluster.node(0), ...request)
}

export async function checkFeatures(cluster: Cluster, node: NodeProcess, verdict: Verdict): Promise<void> {
  const call = (...request: Request): Promise<Answer> => cluster.http.call(node.url, ...request)
  const hold = (holds: boolean, name: string, { status, body }: Answer): boolean =>
    verdict.hold(holds, `${name} through ${node.name}: ${status} ${String(body)}`)

  for (const { name, request, probe, shows } of FEATURES) {
    const answer = await call(...request)
    hold(answer.status < 300, name, answer)
    const after = await call('GET', probe)
    hold(shows(after), `the read after ${name}`, after)
    verdict.count('features used')
  }

  const key = { bucket: 'batched', key: `${node.name}-${node.incarnation}` }
  const ops = [
    { op: 'put', ...key, text: 'v', context: 'latest', w: 'all' },
    { op: 'get', ...key, r: 'all' },
    { op: 'delete', ...key },
  ]
  const batch = await call('POST', '/v1/batch', jsonBody({ ops }))
  const { results = [] } = JSON.parse(String(batch.body)) as { results?: { status: number; text?: string }[] }
  hold(
    results.length === 3 && results.every(({ status }) => status < 300) && results[1]?.text === 'v',
    'a batch',
    batch,
  )

  const texts: string[] = []
  for (let query = ''; ;) {
    const path = `/v1/kv/${LISTED_BUCKET}?values=true${query}`
    const { items, cursor, more } = await cluster.json<Page>(node, path)
    texts.push(...items.flatMap(({ siblings }) => siblings.map(({ text }) => text)))
    if (!more) break
    query = `&cursor=${cursor}`
  }
  verdict.hold(texts.sort().join() === LISTED_KEYS.join(), `${node.name} listed the values ${texts.join()}`)
}

/** An increment through one version counts once when it is retried through the other, and both serve the same Redis keys. */
export async function crossModes(
  cluster: Cluster,
  nodes: readonly NodeProcess[],
  token: string,
  verdict: Verdict,
): Promise<void> {
  const key = nodes.map(({ name, incarnation }) => `${name}.${incarnation}`).join()
  for (const [index, node] of nodes.entries()) {
    for (const bucket of ['atomic increments', 'counter increments']) {
      const path = `${kvPath(bucket, key)}/increment?sloppy=false`
      const headers = { 'idempotency-key': 'once' }
      const { body } = await resendAfterPause(() => cluster.http.call(node.url, 'POST', path, { headers }))
      verdict.hold(String(body).trim() === '{"value":1}', `${bucket}: attempt ${index} of ${key} gave ${String(body)}`)
    }
    using redis = await RawClient.connect(node.respPort)
    // A node without tokens refuses AUTH, and runs the next command all the same.
    const [, sum] = await redis.pipeline(['AUTH', token], ['INCR', key])
    verdict.hold(sum === `:${index + 1}`, `INCR ${key} through ${node.name} gave ${String(sum)}`)
  }
  verdict.count('crossings in other modes')
}

/** Each version adds to a set and a sorted set, and reads what the other has added. */
export async function crossRedisSets(nodes: readonly NodeProcess[], token: string, verdict: Verdict): Promise<void> {
  const key = nodes.map(({ name, incarnation }) => `${name}.${incarnation}`).join()
  for (const [index, node] of nodes.entries()) {
    using redis = await RawClient.connect(node.respPort)
    const replies = await redis.pipeline(
      ['AUTH', token],
      ['SADD', `set/${key}`, node.name],
      ['ZADD', `sorted-set/${key}`, String(index), node.name],
      ['SCARD', `set/${key}`],
      ['ZRANK', `sorted-set/${key}`, node.name],
    )
    const got = replies.slice(1).join()
    verdict.hold(got === `:1,:1,:${index + 1},:${index}`, `the sets of ${key} through ${node.name} gave ${got}`)
  }
  verdict.count('crossings in Redis sets')
}

/** One version deletes by prefix what the other has written. */
export async function crossPrefixDeletion(
  cluster: Cluster,
  [writer, deleter]: readonly [NodeProcess, NodeProcess],
  verdict: Verdict,
): Promise<void> {
  for (const key of ['a:1', 'a:2', 'b:1']) await cluster.call(writer, 'PUT', kvPath('tenants', key), stored('v'))
  for (let query = ''; ;) {
    const { body } = await cluster.call(deleter, 'DELETE', `/v1/kv/tenants?prefix=a:${query}`)
    const { cursor } = JSON.parse(String(body)) as Pick<Page, 'cursor'>
    if (cursor === null) break
    query = `&cursor=${cursor}`
  }
  for (const [key, expected] of Object.entries({ 'a:1': 404, 'a:2': 404, 'b:1': 200 })) {
    const { status } = await cluster.http.call(writer.url, 'GET', `${kvPath('tenants', key)}?resolve=newest`)
    verdict.hold(status === expected, `${key} answers ${status} after a delete by prefix through ${deleter.name}`)
  }
  verdict.count('crossings in deletes by prefix')
}
