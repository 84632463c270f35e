// What an upgraded node offers at each stage of an upgrade: the features that need every member, and those that do not.

import { gzipSync } from 'node:zlib'
import type { Cluster } from '../cluster.ts'
import { type Answer, type CallOptions, kvPath, problemCode } from '../http-client.ts'
import { MAIN, type NodeProcess } from '../node-process.ts'
import type { Verdict } from '../verdict.ts'

export const LISTED_BUCKET = 'listed'
export const LISTED_KEYS: readonly string[] = ['a', 'b', 'c', 'd', 'e', 'f']

type Request = readonly [method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, options?: CallOptions]

interface Page {
  readonly items: readonly { readonly siblings: readonly { readonly text: string }[] }[]
  readonly cursor: string | null
  readonly more: boolean
}

const GZIPPED = gzipSync('hello')
const json = (body: object): CallOptions => ({
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
})
const stored = (body: string): CallOptions => ({ body, headers: { 'quorate-w': 'all' } })

/** Each is refused until the last member is upgraded. `shows` checks, through `probe`, whether it took effect. */
const GATED: readonly { name: string; request: Request; probe: string; shows: (answer: Answer) => boolean }[] = [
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
    name: 'a cache bucket',
    request: ['PUT', '/v1/buckets/cached', json({ preset: 'cache' })],
    probe: '/v1/buckets/cached',
    shows: ({ body }) => body.includes('"eviction":true'),
  },
  {
    name: 'an atomic bucket',
    request: ['PUT', '/v1/buckets/locks', json({ conflict: 'atomic' })],
    probe: '/v1/buckets/locks',
    shows: ({ body }) => body.includes('"conflict":"atomic"'),
  },
  {
    name: 'Content-Encoding',
    request: ['PUT', kvPath('encoded', 'k'), { headers: { 'content-encoding': 'gzip' }, body: GZIPPED }],
    probe: kvPath('encoded', 'k'),
    shows: ({ headers, body }) => headers['content-encoding'] === 'gzip' && body.equals(GZIPPED),
  },
]

/** Stores what the checks need, through the release. */
export async function prepareFeatures(cluster: Cluster, verdict: Verdict): Promise<void> {
  const requests: readonly Request[] = [
    ['PUT', '/v1/buckets/touched', json({ conflict: 'lww' })],
    ['PUT', kvPath('touched', 'k'), stored('v')],
    ['PUT', kvPath('deleted', 'k'), stored('v')],
    ...LISTED_KEYS.map((key): Request => ['PUT', kvPath(LISTED_BUCKET, key), stored(key)]),
  ]
  for (const request of requests) {
    const { status } = await cluster.http.call(cluster.node(0).url, ...request)
    verdict.hold(status < 300, `${request[0]} ${request[1]}: ${status}`)
  }
}

/** `node` must be upgraded. */
export async function checkFeatures(cluster: Cluster, node: NodeProcess, verdict: Verdict): Promise<void> {
  const call = (...request: Request): Promise<Answer> => cluster.http.call(node.url, ...request)
  const older = cluster.nodes.filter(({ main }) => main !== MAIN).map(({ name }) => name)
  const hold = (holds: boolean, name: string, { status, body }: Answer): boolean =>
    verdict.hold(holds, `${name} through ${node.name}, with [${older.join()}] not upgraded: ${status} ${String(body)}`)

  for (const { name, request, probe, shows } of GATED) {
    const answer = await call(...request)
    const isRefused =
      answer.status === 409 &&
      problemCode(answer) === 'upgrade-required' &&
      answer.body.includes(`"members":${JSON.stringify(older)}`)
    hold(older.length > 0 ? isRefused : answer.status < 300, name, answer)
    const after = await call('GET', probe)
    hold(shows(after) === (older.length === 0), `the read after ${name}`, after)
    verdict.count(older.length > 0 ? 'features refused' : 'features used after the upgrade')
  }

  const key = { bucket: 'batched', key: `${node.name}-${node.incarnation}-${older.length}` }
  const ops = [
    { op: 'put', ...key, text: 'v', context: 'latest', w: 'all' },
    { op: 'get', ...key, r: 'all' },
    { op: 'delete', ...key },
  ]
  const batch = await call('POST', '/v1/batch', json({ ops }))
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
