// Several writes of one key under a batch's Idempotency-Key header: all take effect, and a retry changes nothing.

import { expect, onTestFinished, test, vi } from 'vitest'
import type { ConflictMode } from '../../../src/core/causality/merge-policy.ts'
import { UPDATES_REMEMBERED } from '../../../src/extensions/data-types/model/collection.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { RECEIPT, startNode, StoppedClock } from './in-memory-node.ts'

const headers = { 'idempotency-key': 'k'.repeat(64) }

async function serve(conflict: ConflictMode) {
  const clock = new StoppedClock()
  const node = await startNode({ clock })
  await node.putBucket('b', { conflict })
  const app = await buildHttpApp({ node, logger: null })
  onTestFinished(() => app.close())
  const send = async (ops: readonly object[]): Promise<number[]> => {
    clock.nowMs += 60_000
    const payload = { ops: ops.map((op) => ({ bucket: 'b', key: 'k', ...op })) }
    const answer = await app.inject({ method: 'POST', url: '/v1/batch', payload, headers })
    return answer.json<{ results: { status: number }[] }>().results.map(({ status }) => status)
  }
  const read = async (): Promise<string> => {
    const { statusCode, body, headers: shown } = await app.inject('/v1/kv/b/k')
    return statusCode === 200 ? `${body.trim()}${shown['quorate-expires'] ? ' expiring' : ''}` : String(statusCode)
  }
  return { node, app, send, read }
}

const [ONE, DELETE, TOUCH] = [{ op: 'increment' }, { op: 'delete' }, { op: 'touch', ttl: '1h' }]
const put = (text: string) => ({ op: 'put', text, context: 'latest' })
const update = (changes: object) => ({ op: 'update', ...changes })

test.each<[ConflictMode, string, object[]]>([
  ['counter', '{"value":3}', [ONE, ONE, ONE]],
  ['counter', '{"value":2}', [ONE, DELETE, ONE, ONE]],
  ['counter', '404', [ONE, DELETE, ONE, DELETE]],
  ['atomic', '2', [ONE, TOUCH, DELETE, ONE, ONE]],
  ['lww', 'a', [put('a'), DELETE, put('a')]],
  ['lww', 'own', [put('a'), DELETE, { ...put('own'), idempotencyKey: 'own' }]],
  ['lww', 'b', [put('a'), TOUCH, put('b')]],
  ['siblings', 'b', [DELETE, put('a'), DELETE, put('b')]],
  ['lww', 'c expiring', [put('a'), put('b'), put('c'), TOUCH]],
  ['set', '{"value":["a"]}', [update({ remove: ['a'] }), update({ add: ['a'] })]],
  ['map', '{"value":{"b":1}}', [update({ set: { a: 1 } }), DELETE, update({ text: '{"set":{"b":1}}' })]],
])('a key of a %s bucket is %s after every attempt', async (conflict, value, ops) => {
  const { send, read } = await serve(conflict)
  for (let attempt = 0; attempt < 3; attempt++) {
    expect((await send(ops)).filter((status) => status >= 300)).toEqual([])
    expect(await read()).toBe(value)
  }
})

test("the first write of a key has the header's key, and an operation's own key is kept", async () => {
  const { app, send, read } = await serve('counter')
  await app.inject({ method: 'POST', url: '/v1/kv/b/k/increment', headers })
  const own = { ...ONE, by: 10, idempotencyKey: 'own' }
  await send([{ ...ONE, key: 'other' }, { op: 'get' }, ONE, own, own, ONE])
  expect(await read()).toBe('{"value":12}')
})

test('a retry does not repeat the updates that its key has forgotten', async () => {
  const { app, send, read } = await serve('set')
  const names = Array.from({ length: UPDATES_REMEMBERED + 20 }, (_, at) => String(at))
  const ops = names.map((name) => update({ add: [name] }))
  // After a pause, as on a busy machine, a node refuses the updates beyond the window until they are sent again.
  await send(ops)
  await send(ops)
  expect(JSON.parse(await read())).toEqual({ value: names.toSorted() })
  await app.inject({ method: 'POST', url: '/v1/kv/b/k/update', payload: { remove: names } })
  expect(await send(ops)).toEqual(names.map(() => 200))
  expect(await read()).toBe('{"value":[]}')
})

test('a condition that failed does not hold in the retry because of a later write', async () => {
  const { send, read } = await serve('lww')
  const ops = [{ ...put('a'), ifMatch: '*' }, put('b')]
  expect([...(await send(ops)), ...(await send(ops)), await read()]).toEqual([412, 201, 412, 201, 'b'])
})

test('a write that may pass in a retry holds back the later writes of its key', async () => {
  const { node, send, read } = await serve('counter')
  const full = { type: 'storage-full', outcome: 'not-applied', receipt: RECEIPT } as const
  vi.spyOn(node.coordinator, 'delete').mockResolvedValueOnce(full)
  const ops = [ONE, DELETE, { ...ONE, by: 5 }, { op: 'get' }, { ...ONE, key: 'other' }]
  expect(await send(ops)).toEqual([200, 507, 507, 200, 200])
  expect(await send(ops)).toEqual([200, 204, 200, 200, 200])
  expect(await read()).toBe('{"value":5}')
})
