// Every large response takes its memory from a budget. Without room, the request is refused and can be sent again.

import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BUILDING_BYTES_MAX, type HttpLimits, PAGE_BYTES_MAX } from '../../../src/server/http/limits.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { startNode } from './in-memory-node.ts'
import { NO_TIMEOUTS } from './server-timeouts.ts'

const MIB = 2 ** 20

/** Starts a node whose key `large` has 15 MiB, `medium` has 2 MiB, and `siblings` has two values of 1 MiB. */
async function start(limits: Partial<HttpLimits>) {
  const node = await startNode()
  const put = (key: string, bytes: number, bucket = 'b') => {
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(bytes, key) }
    return node.coordinator.put({ bucket, key, content, timeoutMs: 1000 })
  }
  await Promise.all([put('large', 15 * MIB, 'other'), put('medium', 2 * MIB), put('small', 1)])
  await Promise.all([put('siblings', MIB), put('siblings', MIB + 1)])
  const server = await createHttpServer({
    node,
    host: '127.0.0.1',
    port: 0,
    logger: null,
    limits: { ...NO_TIMEOUTS, ...limits },
  })
  onTestFinished(() => server.close(0))
  const ask = async (path: string, init: RequestInit = {}) => {
    const response = await fetch(server.address + path, init)
    return { status: response.status, headers: response.headers, text: await response.text() }
  }
  /** Asks for the large value, and reads no more of it than the kernel does. */
  const abandon = async () => {
    const socket = connect(server.port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    socket.write('GET /v1/kv/other/large HTTP/1.1\r\nHost: x\r\n\r\n')
    await once(socket, 'readable')
    return socket
  }
  return { node, put, ask, abandon }
}

test.each([
  ['a value', '/v1/kv/b/medium', {}, 200],
  ['siblings as JSON', '/v1/kv/b/siblings', {}, 300],
  ['siblings as parts', '/v1/kv/b/siblings', { accept: 'multipart/mixed' }, 300],
  ['a long poll', '/v1/kv/b/medium/watch', {}, 200],
  ['a page of lines', '/v1/kv/b?lines=true', {}, 200],
])('%s is refused while an unread response holds the budget', async (_what, path, headers, status) => {
  const { ask, abandon } = await start({ responseBytesMax: 15.5 * MIB })
  const socket = await abandon()
  const refused = await ask(path, { headers })
  expect(refused.status).toBe(429)
  expect(JSON.parse(refused.text)).toMatchObject({ code: 'overloaded' })
  for (const small of ['/v1/kv/b/small', '/v1/kv/b', '/metrics']) expect((await ask(small)).status).toBe(200)
  socket.destroy()
  await expect.poll(async () => (await ask(path, { headers })).status).toBe(status)
})

test('readers of one value share its room', async () => {
  const { ask, abandon } = await start({ responseBytesMax: 15.5 * MIB })
  await abandon()
  expect((await ask('/v1/kv/other/large')).text).toHaveLength(15 * MIB)
})

test('a PUT that asks for the stored values succeeds without them if they have no room', async () => {
  const { ask, abandon } = await start({ responseBytesMax: 15.5 * MIB })
  await abandon()
  const answer = await ask('/v1/kv/b/siblings', {
    method: 'PUT',
    headers: { prefer: 'return=representation' },
    body: 'third',
  })
  expect(answer.status).toBeLessThan(300)
  expect(answer.headers.has('preference-applied')).toBe(false)
})

test('a report without room is refused, and values are still served', async () => {
  const { node, ask } = await start({ jsonBytesMax: 64 * 1024 })
  await Promise.all(Array.from({ length: 300 }, (_, i) => node.putBucket(`${'b'.repeat(50)}-${i}`, { n: 1 })))
  expect((await ask('/v1/buckets')).status).toBe(429)
  expect((await ask('/v1/kv/b/medium')).status).toBe(200)
})

test('only a few pages of lines are built at once while their size is unknown', async () => {
  const { node, ask } = await start({})
  const { list } = node.coordinator
  let building = 0
  const gate = Promise.withResolvers<void>()
  vi.spyOn(node.coordinator, 'list').mockImplementation(async (options) => {
    building++
    await gate.promise
    return list(options)
  })
  const pages = Array.from({ length: 12 }, () => ask('/v1/kv/empty?lines=true&timeout=60s'))
  await expect.poll(() => building).toBe(BUILDING_BYTES_MAX / PAGE_BYTES_MAX)
  await ask('/v1/kv/b/small')
  expect(building).toBe(BUILDING_BYTES_MAX / PAGE_BYTES_MAX)
  gate.resolve()
  for (const { status } of await Promise.all(pages)) expect(status).toBe(200)
})
