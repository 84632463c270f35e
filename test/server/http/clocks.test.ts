// The vector clock and the dots that `explain` adds to the answers for a key.

import type { FastifyInstance, InjectOptions, LightMyRequestResponse } from 'fastify'
import { expect, onTestFinished, test, vi } from 'vitest'
import { EMPTY_CONTEXT, sealContext } from '../../../src/core/causality/context-token.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { CLOCK_BYTES_MAX } from '../../../src/server/http/limits.ts'
import { startCluster, startNode, type TestNode } from './in-memory-node.ts'

type Headers = InjectOptions['headers'] & {}
const PATH = '/v1/kv/b/k'
const URL = `${PATH}?explain=true`

async function serve(node: TestNode): Promise<FastifyInstance> {
  const app = await buildHttpApp({ node, logger: null })
  onTestFinished(() => app.close())
  return app
}

const put = (app: FastifyInstance, payload: string, headers: Headers = {}, url = URL) =>
  app.inject({ method: 'PUT', url, payload, headers })
const after = ({ headers }: LightMyRequestResponse): Headers => ({ 'quorate-context': headers['quorate-context'] })
const shown = ({ statusCode, headers }: LightMyRequestResponse) => [
  statusCode,
  headers['quorate-clock'],
  headers['quorate-dot'],
]
const dotsIn = (answer: LightMyRequestResponse) =>
  Object.fromEntries(
    answer.json<{ siblings: { text: string; dot: string }[] }>().siblings.map(({ text, dot }) => [text, dot]),
  )

test('the writes of Figure 3 of the Dynamo paper get its clocks', async () => {
  const nodes = await startCluster()
  const [x, y, z] = await Promise.all([serve(nodes[0]), serve(nodes[1]), serve(nodes[2])])
  const d1 = await put(x, 'D1')
  const d2 = await put(x, 'D2', after(d1))
  const d3 = await put(y, 'D3', after(d2))
  const d4 = await put(z, 'D4', after(d2))
  const both = await x.inject(URL)
  const d5 = await put(x, 'D5', after(both))
  expect([d1, d2, d3, d4, both, d5].map(shown)).toEqual([
    [201, 'node-0:1', 'node-0:1'],
    [204, 'node-0:2', 'node-0:2'],
    [204, 'node-0:2, node-1:1', 'node-1:1'],
    [204, 'node-0:2, node-2:1', 'node-2:1'],
    [300, 'node-0:2, node-1:1, node-2:1', undefined],
    [204, 'node-0:3, node-1:1, node-2:1', 'node-0:3'],
  ])
  expect(dotsIn(both)).toEqual({ D3: 'node-1:1', D4: 'node-2:1' })
})

test('an answer has a clock exactly if it has a context', async () => {
  const app = await serve(await startNode({ name: 'A_b.p2' }))
  const ask = async (headers: Headers = {}, method: 'GET' | 'HEAD' | 'PUT' | 'DELETE' = 'GET') => {
    const answer = await app.inject({ url: URL, method, headers })
    expect('quorate-clock' in answer.headers).toBe('quorate-context' in answer.headers)
    return shown(answer)
  }
  expect(await ask()).toEqual([404, undefined, undefined])
  const { etag } = (await put(app, 'value')).headers
  expect(await ask()).toEqual([200, 'A_b.p2:1', 'A_b.p2:1'])
  expect(await ask({}, 'HEAD')).toEqual([200, 'A_b.p2:1', 'A_b.p2:1'])
  expect(await ask({ range: 'bytes=0-1' })).toEqual([206, 'A_b.p2:1', 'A_b.p2:1'])
  expect(await ask({ 'if-none-match': etag })).toEqual([304, 'A_b.p2:1', undefined])
  expect(await ask({ 'if-none-match': '*' })).toEqual([304, undefined, undefined])
  expect(await ask({ 'if-match': '"other"' })).toEqual([412, undefined, undefined])
  expect(await ask({ 'if-match': '"other"' }, 'PUT')).toEqual([412, undefined, undefined])
  expect(await ask({}, 'DELETE')).toEqual([204, 'A_b.p2:2', 'A_b.p2:2'])
  expect(await ask()).toEqual([404, 'A_b.p2:2', undefined])
})

test('siblings have their dots in every representation, and a write that skips one has a gap', async () => {
  const app = await serve(await startNode())
  const first = await put(app, 'a')
  const second = await put(app, 'b')
  expect(shown(second)).toEqual([204, 'node-0:2-2', 'node-0:2'])
  expect(shown(await put(app, 'c', after(first)))).toEqual([204, 'node-0:1-1+3-3', 'node-0:3'])
  const parts = await app.inject({ url: URL, headers: { accept: 'multipart/mixed' } })
  expect(shown(parts)).toEqual([300, 'node-0:3', undefined])
  expect(parts.body.match(/(?<=quorate-dot: )\S+/g)).toEqual(['node-0:2', 'node-0:3'])
  expect(shown(await app.inject(`${URL}&resolve=newest`))).toEqual([200, 'node-0:3', 'node-0:3'])
  const version = String(second.headers['quorate-version'])
  expect(shown(await app.inject(`${URL}&sibling=${version}`))).toEqual([200, 'node-0:3', 'node-0:2'])
  const all = await put(app, 'd', { prefer: 'return=representation' })
  expect(dotsIn(all)).toEqual({ b: 'node-0:2', c: 'node-0:3', d: 'node-0:4' })
})

test('the results of a batch have them as fields', async () => {
  const app = await serve(await startNode())
  const write = { op: 'put', text: 'v' }
  const steps = [write, { op: 'get' }, { ...write, explain: false }, { op: 'get' }, { op: 'delete' }]
  const payload = { ops: steps.map((step) => ({ bucket: 'b', key: 'k', ...step })) }
  const { results } = (await app.inject({ method: 'POST', url: '/v1/batch?explain=1', payload })).json<{
    results: object[]
  }>()
  expect(results).toMatchObject([
    { status: 201, clock: 'node-0:1', dot: 'node-0:1' },
    { status: 200, clock: 'node-0:1', dot: 'node-0:1' },
    { status: 204 },
    { status: 300, clock: 'node-0:2', siblings: [{ dot: 'node-0:1' }, { dot: 'node-0:2' }] },
    { status: 204, clock: 'node-0:3', dot: 'node-0:3' },
  ])
  expect(JSON.stringify(results[2])).not.toMatch(/"clock"|"dot"/)
})

test('an lww key has a clock, and a touched value keeps its dot; other modes have neither', async () => {
  const node = await startNode()
  const app = await serve(node)
  await node.putBucket('b', { conflict: 'lww' })
  await put(app, 'v')
  const touched = await app.inject({ method: 'POST', url: `${PATH}/touch?ttl=60&explain=1` })
  expect(shown(touched)).toEqual([204, 'node-0:2', undefined])
  expect(shown(await app.inject(URL))).toEqual([200, 'node-0:2', 'node-0:1'])
  for (const conflict of ['atomic', 'counter'] as const) {
    await node.putBucket(conflict, { conflict })
    await app.inject({ method: 'POST', url: `/v1/kv/${conflict}/k/increment` })
    expect(shown(await app.inject(`/v1/kv/${conflict}/k?explain=1`))).toEqual([200, undefined, undefined])
  }
})

test('without explain, no name is looked up or shown', async () => {
  const node = await startNode()
  const app = await serve(node)
  const lookUp = vi.spyOn(node.status, 'actorNames')
  const answers = [await put(app, 'a', {}, PATH), await put(app, 'b', {}, PATH), await app.inject(`${PATH}?explain=0`)]
  for (const { headers, body } of answers) expect(JSON.stringify(headers) + body).not.toMatch(/clock"|dot"/)
  expect(lookUp).not.toHaveBeenCalled()
})

test('a clock is refused in place of a context, and ignored beside one', async () => {
  const app = await serve(await startNode())
  const first = await put(app, 'a')
  const words = { 'quorate-clock': 'node-0:1', 'quorate-dot': 'node-0:1' }
  expect((await put(app, 'b', words)).json()).toMatchObject({ code: 'bad-header', nearest: 'Quorate-Context' })
  expect((await put(app, 'b', { 'quorate-context': 'node-0:1' })).statusCode).toBe(400)
  expect(shown(await put(app, 'b', { ...words, ...after(first) }))).toEqual([204, 'node-0:2', 'node-0:2'])
  const echoed = { ...words, 'quorate-receipt': String(first.headers['quorate-receipt']) }
  expect((await put(app, 'c', echoed)).statusCode).toBeLessThan(300)
})

test('a long clock says how many entries were cut', async () => {
  const node = await startNode()
  const dots = Array.from({ length: 150 }, (_, at) => ({ actor: `00001${String(at).padStart(11, '0')}`, counter: 1 }))
  const context = sealContext({ ...EMPTY_CONTEXT, seen: DotSet.of(...dots) }, 'b', 'k', node.sealer)!
  const clock = String((await put(await serve(node), 'v', { 'quorate-context': context })).headers['quorate-clock'])
  expect(clock.length).toBeLessThanOrEqual(CLOCK_BYTES_MAX)
  expect(clock.split(', ')).toEqual([...dots.slice(0, 101).map(({ actor }) => `${actor}:1`), '... (50 more cut)'])
})
