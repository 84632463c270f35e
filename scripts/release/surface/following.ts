// Probes ranges, watches, the change feed, event streams, clearing a bucket, and the mirror.

import { request } from 'undici'
import { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { Facts } from './facts.ts'
import type { NodeProbe } from './probe.ts'

const KEYS = '/v1/kv/followed'
const FEED = '/v1/changes/followed'

/** Uses the buckets of `probeModes`. */
export async function probeFollowing(probe: NodeProbe, node: NodeProcess): Promise<void> {
  const settings = { conflict: 'lww', ordered: true, changesSeconds: 3600, values: 'disk' }
  await probe.request('configure a feed', 'PUT /v1/buckets/followed', { json: settings })
  await probe.request('keep atomic values on disk', 'PUT /v1/buckets/atomic', { json: { values: 'disk' } })
  const put = (name: string, key: string, headers = {}) =>
    probe.request(name, `PUT ${KEYS}/${key}?w=all`, {
      body: 'x'.repeat(100),
      headers: { 'content-type': 'text/plain', ...headers },
    })
  for (const key of 'ab') await put('put with the expected mode', key, { 'quorate-expect-conflict': 'lww' })
  await put('put with another expected mode', 'a', { 'quorate-expect-conflict': 'atomic' })
  await probe.get(`${KEYS}?order=desc&start=a&end=c&limit=1&values=true`)
  await probe.get('/v1/kv/lww?order=asc')
  await probe.get(`${KEYS}?delimiter=a&values=true`)
  await probe.get('/v1/kv/lww?delimiter=/')

  const { etag = '' } = (await probe.get(`${KEYS}/a/watch?after=none`)).headers
  await probe.request('watch an unchanged key', `GET ${KEYS}/a/watch?wait=100ms`, {
    headers: { 'last-event-id': etag },
  })
  await probe.get(`${KEYS}/missing/watch`)
  const { cursor } = JSON.parse((await probe.get(FEED)).body.toString()) as { cursor: string }
  for (const path of [`${KEYS}/a/watch`, FEED]) await probeStream(probe.facts, node.url, path)

  await using standby = await Cluster.start({ nodes: 1, main: node.main, args: ['--partitions', '16'] })
  for (const line of [
    'keys followed --order desc --start a --end c --json',
    'watch followed a --limit 1 --json',
    'watch followed --prefix a --shard 0/1 --limit 1 --json',
    'watch lww --json',
    'mirror --from $FROM --to $TO --bucket followed --once --prune --json',
    'mirror --from $FROM --to $FROM --bucket followed --once',
  ])
    await probe.command(line, { FROM: node.url, TO: standby.node(0).url })

  await put('put metadata that is not UTF-8', 'a', { 'quorate-meta-owner': 'Andr\u00E9' })
  await probe.request('delete a followed key', `DELETE ${KEYS}/b?w=all`)
  await probe.request('resume a feed', `POST ${FEED}`, { json: { cursor, limit: 10, wait: '30s' } })
  await probe.request('resume a feed with another prefix', `POST ${FEED}`, { json: { cursor, prefix: 'a' } })
  await probe.get(`${FEED}?cursor=now&shard=1/2`)
  await probe.get('/v1/changes/lww')
  await probe.request('clear a bucket', 'POST /v1/buckets/followed/clear')
  await probe.request('resume the feed of a cleared bucket', `POST ${FEED}`, { json: { cursor } })
  await probe.command('bucket followed --clear --yes --json')
  await probe.get('/v1/buckets/followed')
  await probe.get('/v1/revision-floor')
  await probe.request('raise the revisions', 'PUT /v1/revision-floor', { json: { floor: 1 } })
}

/** Reads an event stream until it has sent data and an id. */
async function probeStream(facts: Facts, url: string, path: string): Promise<void> {
  const options = { headers: { accept: 'text/event-stream' }, signal: AbortSignal.timeout(60_000) }
  const { statusCode, headers, body } = await request(url + path, options)
  const subject = `stream ${path} -> ${statusCode}`
  facts.add('http', `${subject} content-type ${String(headers['content-type']).split(';')[0]}`)
  let text = ''
  for await (const chunk of body) {
    text += String(chunk)
    const data = /^data: (.+)\n/m.exec(text)?.[1]
    if (data !== undefined && /^id: /m.test(text)) return facts.addJson('http', subject, JSON.parse(data))
  }
}
