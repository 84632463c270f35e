// A dispatcher that speaks HTTP/2 to a load balancer, and requests that end before their bodies are sent.

import { once } from 'node:events'
import { connect, constants, createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { type Dispatcher, H2CClient } from 'undici'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Client, type ClientOptions, createClient } from '../../../src/clients/client/index.ts'

/** More than the flow-control window of a stream. */
const LARGE = new Uint8Array(1 << 20)

/** It answers a GET, and neither reads nor answers any other request. */
async function stalledBalancer() {
  const stalled: ServerHttp2Stream[] = []
  const server = createServer({ maxSessionMemory: 1000 })
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => {})
    if (headers[':method'] !== 'GET') return void stalled.push(stream)
    stream.respond({ ':status': 200, 'content-type': 'application/json' })
    stream.end('{"conflict": "lww"}')
  })
  server.on('session', (session) => onTestFinished(() => session.destroy()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, stalled }
}

function open(url: string, dispatcher: ClientOptions['dispatcher']): Client {
  const db = createClient(url, { timeout: '50s', discover: false, dispatcher })
  onTestFinished(() => db.close())
  return db
}

function h2cClient(url: string): H2CClient {
  const dispatcher = new H2CClient(url, { keepAliveTimeout: 600_000 })
  onTestFinished(() => dispatcher.destroy())
  return dispatcher
}

/** Aborts as undici 8.12 does, with a reset that Node sends only after the body. */
function resettingWithoutCode(url: string): ClientOptions['dispatcher'] {
  const session = connect(url).on('error', () => {})
  onTestFinished(() => session.destroy())
  const dispatch = (
    { method, path, body }: Dispatcher.DispatchOptions,
    handler: { onRequestStart(controller: { abort(): void }): void },
  ): void => {
    handler.onRequestStart({ abort: () => stream.close() })
    const stream = session.request({ ':method': method, ':path': path }).on('error', () => {})
    stream.end(body as Uint8Array)
  }
  return { dispatch }
}

test('a write that is aborted during its upload resets its stream, however the dispatcher aborts', async () => {
  const { url, stalled } = await stalledBalancer()
  const db = open(url, resettingWithoutCode(url))
  const stop = new AbortController()
  const put = (key: string) => db.request('PUT', `/v1/kv/b/${key}`, { body: LARGE, signal: stop.signal })
  const results = Promise.allSettled(['a', 'b', 'c'].map(put))
  await vi.waitFor(() => expect(stalled).toHaveLength(3))
  stop.abort()
  expect(await results).toMatchObject(Array(3).fill({ reason: { code: 'aborted', outcome: 'unknown' } }))
  const cancelled = Array(3).fill(constants.NGHTTP2_CANCEL)
  await vi.waitFor(() => expect(stalled.map(({ rstCode }) => rstCode)).toEqual(cancelled))
})

test('a write that is answered during its upload leaves no stream open', async () => {
  const { url, stalled } = await stalledBalancer()
  const answer = open(url, h2cClient(url)).request('PUT', '/v1/kv/b/k', { body: LARGE })
  await vi.waitFor(() => expect(stalled).toHaveLength(1))
  const [stream] = stalled as [ServerHttp2Stream]
  // Node's server resets an answered stream by itself, unless it has begun to read it.
  await once(stream, 'readable')
  stream.read(1)
  stream.respond({ ':status': 413 }, { endStream: true })
  expect((await answer).status).toBe(413)
  await vi.waitFor(() => expect(stream.rstCode).toBe(constants.NGHTTP2_CANCEL))
})

test('calls succeed again after more uploads have timed out than a session has memory for', async () => {
  const { url } = await stalledBalancer()
  const db = open(url, h2cClient(url))
  await db.bucketSettings('b')
  // A write that times out before it is sent leaves nothing behind, so there are more than enough.
  const put = (key: number) => db.request('PUT', `/v1/kv/b/${key}`, { body: LARGE, timeout: 500 })
  await Promise.allSettled(Array.from({ length: 20 }, (_, key) => put(key)))
  expect(await db.bucketSettings('b')).toMatchObject({ conflict: 'lww' })
})

test("a request over HTTP/1.1 that is aborted does not reset the application's own stream", async () => {
  const { url, stalled } = await stalledBalancer()
  const session = connect(url)
  onTestFinished(() => session.destroy())
  let own: ReturnType<typeof session.request> | undefined
  const dispatch = (_: object, handler: { onRequestStart(controller: { abort(): void }): void }): void => {
    handler.onRequestStart({ abort: () => {} })
    own = session.request({ ':method': 'POST', ':path': '/upload' }).on('error', () => {})
  }
  const stop = new AbortController()
  const put = open(url, { dispatch }).request('PUT', '/v1/kv/b/k', { body: 'v', signal: stop.signal })
  await vi.waitFor(() => expect(stalled).toHaveLength(1))
  stop.abort()
  await expect(put).rejects.toMatchObject({ code: 'aborted' })
  expect(own?.closed).toBe(false)
})
