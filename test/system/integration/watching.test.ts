// Ranges, a watch and a feed over HTTP on real nodes, while one of them shuts down.

import { expect, onTestFinished, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster } from '../../../src/tools/testing/index.ts'

test('a stream that a shutdown ends goes on through another node, and misses nothing', async () => {
  const cluster = await startCluster({ nodes: 3, args: SLOW_FAILURE_DETECTION })
  onTestFinished(() => cluster.stop())
  const ask = (node: number, path: string, init?: RequestInit) => fetch(`${cluster.urls[node]}/v1/${path}`, init)
  const put = (key: string, body: string) => ask(1, `kv/b/${encodeURIComponent(key)}`, { method: 'PUT', body })
  const stream = async (node: number, path: string, lastId = '') => {
    const headers = { accept: 'text/event-stream', 'last-event-id': lastId }
    const { status, body } = await ask(node, path, { headers })
    expect(status).toBe(200)
    let text = ''
    const sink = new WritableStream<string>({ write: (chunk) => void (text += chunk) })
    const ended = body?.pipeThrough(new TextDecoderStream()).pipeTo(sink).catch(String)
    const shows = async (part: string) => {
      await expect.poll(() => text).toContain(part)
    }
    return { ended, shows, text: () => text, lastId: () => text.match(/(?<=^id: ).*/gm)?.at(-1) }
  }
  const configure = async (settings: object) => {
    const init = { method: 'PUT', body: JSON.stringify(settings), headers: { 'content-type': 'application/json' } }
    expect((await ask(1, 'buckets/b', init)).status).toBe(200)
  }
  await configure({ conflict: 'lww' })
  for (const key of ['\u{1f600}', '\uffee', 'k', 'a']) await put(key, 'first')
  // Writes to all partitions, in any bucket, make the cursor too long for an event id.
  const ops = Array.from({ length: 1000 }, (_, at) => ({ op: 'put', bucket: 'other', key: `k${at}`, text: '' }))
  for (const node of [0, 1, 2]) {
    const body = JSON.stringify({ ops: ops.map((op) => ({ ...op, key: `${node}${op.key}` })) })
    await (await ask(node, 'batch', { method: 'POST', body })).text()
  }
  await configure({ ordered: true, changesSeconds: '1h' })
  const listing: unknown = await (await ask(0, 'kv/b?order=desc&start=b&values=true')).json()
  expect(listing).toMatchObject({ items: [{ key: '\u{1f600}' }, { key: '\uffee' }, { key: 'k' }] })

  const paths = ['kv/b/k/watch', 'changes/b']
  const before = await Promise.all(paths.map((path) => stream(0, path)))
  for (const { shows } of before) await shows('"first"')
  await put('k', 'second')
  for (const { shows } of before) await shows('"second"')
  await cluster.kill(0, 'SIGTERM')
  for (const { ended, text } of before) {
    await ended
    expect(text()).toMatch(/event: error\ndata: .*"code":"not-ready".*\n\n$/)
  }
  await put('k', 'third')
  for (const [at, path] of paths.entries()) {
    expect(before[at]?.lastId()?.length).toBeLessThan(300)
    const after = await stream(2, path, before[at]?.lastId())
    await after.shows('"third"')
    expect(after.text()).not.toContain('"first"')
  }
  const { cursor } = (await (await ask(2, 'changes/b?cursor=now')).json()) as { cursor: string }
  expect((await ask(1, `changes/b?prefix=other&cursor=${cursor}`)).status).toBe(400)
})
