// The forms in which a key's values are returned: the newest sibling, ranges, content encodings and multipart.

import { gzipSync } from 'node:zlib'
import type { FastifyInstance } from 'fastify'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode, StoppedClock, type TestNode } from './in-memory-node.ts'

const URL = '/v1/kv/b/k'
let node: TestNode
let clock: StoppedClock
let app: FastifyInstance

beforeEach(async () => {
  clock = new StoppedClock()
  node = await startNode({ clock })
  app = await buildHttpApp({ node, logger: null })
})
afterEach(async () => await app.close())

type Headers = Record<string, string>
const put = (payload: string | Buffer, headers: Headers = {}) =>
  app.inject({ method: 'PUT', url: URL, payload, headers })
const get = (headers: Headers = {}, query = '') => app.inject({ url: URL + query, headers })

describe('Quorate-Resolve', () => {
  test('returns the sibling with the greatest timestamp and the context of all, and changes nothing', async () => {
    for (const value of ['a', 'b', 'c']) await put(value, { 'quorate-meta-value': value })
    const found = await node.coordinator.get({ bucket: 'b', key: 'k', timeoutMs: 5000 })
    if (found.type !== 'found') throw new Error('the key has siblings')
    const versions = found.versions.map((version, index) => ({ ...version, timestamp: [5, 9, 7][index] ?? 0 }))
    const reordered = vi.spyOn(node.coordinator, 'get').mockResolvedValue({ ...found, versions })
    const all = await get()
    for (const newest of [await get({ 'quorate-resolve': 'Newest' }), await get({}, '?resolve=newest')]) {
      expect([newest.statusCode, newest.body]).toEqual([200, 'b'])
      const context = all.headers['quorate-context']
      expect(newest.headers).toMatchObject({ 'quorate-siblings': '3', 'quorate-context': context })
      expect(newest.headers).toMatchObject({ 'quorate-meta-value': 'b', etag: all.headers.etag })
    }
    expect((await get({ 'if-none-match': String(all.headers.etag) }, '?resolve=newest')).statusCode).toBe(304)
    reordered.mockRestore()
    expect((await get()).statusCode).toBe(300)
  })

  test('another value is refused, whatever the key holds', async () => {
    expect((await get({ 'quorate-resolve': 'oldest' })).json()).toMatchObject({ code: 'bad-header' })
    expect((await get({}, '?resolve=')).json()).toMatchObject({ code: 'bad-query' })
    expect((await get({}, '?reslove=newest')).json()).toMatchObject({ nearest: 'resolve' })
    expect((await get({ 'quorate-resolv': 'newest' })).json()).toMatchObject({ nearest: 'Quorate-Resolve' })
  })
})

describe('Range', () => {
  test.each([
    ['bytes=0-1', '01', '0-1'],
    ['bytes=9-9', '9', '9-9'],
    ['BYTES=7-', '789', '7-9'],
    ['bytes=-3', '789', '7-9'],
    ['bytes=-99', '0123456789', '0-9'],
    [`bytes=8-${'9'.repeat(400)}`, '89', '8-9'],
  ])('%s is a 206', async (range, body, positions) => {
    await put('0123456789', { 'content-type': 'text/x' })
    const part = await get({ range })
    expect([part.statusCode, part.body]).toEqual([206, body])
    expect(part.headers).toMatchObject({ 'content-range': `bytes ${positions}/10`, 'content-type': 'text/x' })
    expect(part.headers).toMatchObject({ 'content-length': `${body.length}`, 'x-content-type-options': 'nosniff' })
  })

  test.each(['bytes=0-1,3-4', 'bytes=5-2', 'bytes=-', 'lines=0-1', 'bytes=a-b', ''])('%j is ignored', async (range) => {
    await put('0123456789')
    const whole = await get({ range })
    expect([whole.statusCode, whole.body, whole.headers['accept-ranges']]).toEqual([200, '0123456789', 'bytes'])
  })

  test.each([
    ['bytes=3-', 'abc'],
    ['bytes=-0', 'abc'],
    ['bytes=0-', ''],
  ])('%s of %j is a 416 without a context or an encoding', async (range, value) => {
    await put(value, { 'content-encoding': 'gzip' })
    const { headers, statusCode, body } = await get({ range })
    expect([statusCode, headers['content-range']]).toEqual([416, `bytes */${value.length}`])
    expect(body).toContain('range-not-satisfiable')
    expect([headers['quorate-context'], headers['content-encoding']]).toEqual([undefined, undefined])
  })

  test('it applies only while If-Range has the tag of the current value', async () => {
    await put('first')
    const { etag = '', 'last-modified': date = '' } = (await get()).headers
    const statusIf = async (validator: string): Promise<number> =>
      (await get({ range: 'bytes=1-2', 'if-range': validator })).statusCode
    expect([await statusIf(etag), await statusIf(date), await statusIf(`W/${etag}`)]).toEqual([206, 200, 200])
    clock.nowMs += 5000
    await put('second', { 'quorate-context': 'latest' })
    expect([await statusIf(etag), await statusIf(date)]).toEqual([200, 200])
  })

  test('HEAD, a 304 and a 300 ignore it, and one sibling honours it', async () => {
    const range = 'bytes=1-2'
    const { headers } = await put('first')
    const head = await app.inject({ method: 'HEAD', url: URL, headers: { range } })
    expect([head.statusCode, head.headers['content-length'], head.headers['accept-ranges']]).toEqual([
      200,
      '5',
      'bytes',
    ])
    expect((await get({ range, 'if-none-match': String(headers.etag) })).statusCode).toBe(304)
    await put('second')
    expect((await get({ range })).statusCode).toBe(300)
    expect((await get({ range }, `?sibling=${String(headers['quorate-version'])}`)).body).toBe('ir')
    expect((await get({ range }, '?resolve=newest')).body).toBe('ec')
  })
})

describe('Content-Encoding', () => {
  const zipped = gzipSync('hello')

  test('is returned with the untouched bytes, apart from metadata of the same name', async () => {
    await put(zipped, { 'content-encoding': 'GZip', 'Quorate-Meta-Content-Encoding': 'mine' })
    const { rawPayload, headers } = await get({ 'accept-encoding': 'identity' })
    expect(rawPayload).toEqual(zipped)
    expect(headers).toMatchObject({ 'content-encoding': 'gzip', 'quorate-meta-content-encoding': 'mine' })
    await put('plain', { 'Quorate-Meta-Content-Encoding': 'br', 'content-encoding': 'identity' })
    const listed = await get()
    expect(listed.headers).not.toHaveProperty('content-encoding')
    const [first, second] = listed.json<{ siblings: Record<string, unknown>[] }>().siblings
    expect(first).toMatchObject({ contentEncoding: 'gzip', base64: zipped.toString('base64') })
    expect([first?.['meta'], second?.['meta']]).toEqual([{ 'content-encoding': 'mine' }, { 'content-encoding': 'br' }])
    expect(second).not.toHaveProperty('contentEncoding')
  })

  test('keeps the order of several codings, and does not count as metadata', async () => {
    const stored = await put(zipped, { 'content-encoding': 'deflate,gzip', 'quorate-meta-a': 'x'.repeat(8191) })
    expect(stored.statusCode).toBe(201)
    expect((await get()).headers['content-encoding']).toBe('deflate, gzip')
  })
})

describe('multipart/mixed', () => {
  test('has one part for each sibling, with its headers and all of its bytes', async () => {
    const values = [Buffer.alloc(2 ** 20, 0xff), Buffer.from('\r\n--x\r\n\r\n'), Buffer.alloc(0)]
    for (const [index, value] of values.entries())
      await put(value, { 'content-type': `x/${index}`, 'content-encoding': 'br', 'quorate-meta-a': `é${index}` })
    const { statusCode, headers, rawPayload } = await get({ accept: 'multipart/mixed' })
    expect([statusCode, headers['quorate-context']]).toEqual([300, (await get()).headers['quorate-context']])
    expect(headers).not.toHaveProperty('content-encoding')
    const boundary = /^multipart\/mixed; boundary=(.+)$/.exec(String(headers['content-type']))?.[1]
    const [preamble, ...parts] = `\r\n${rawPayload.toString('latin1')}`.split(`\r\n--${boundary}`)
    expect([preamble, parts.pop(), parts.length]).toEqual(['', '--\r\n', 3])
    for (const [index, part] of parts.entries()) {
      const end = part.indexOf('\r\n\r\n')
      expect(part.slice(0, end).split('\r\n')).toEqual(
        expect.arrayContaining([`content-type: x/${index}`, 'content-encoding: br', `quorate-meta-a: é${index}`]),
      )
      expect(part.slice(end + 4) === values[index]?.toString('latin1')).toBe(true)
    }
  })

  test('is chosen only by name, and only for siblings', async () => {
    const typeFor = async (accept: string): Promise<unknown> =>
      String((await get({ accept })).headers['content-type']).split(';')[0]
    await put('a', { 'content-type': 'text/plain' })
    expect(await typeFor('multipart/mixed')).toBe('text/plain')
    await put('b')
    expect(await typeFor('Multipart/Mixed, */*;q=0.1')).toBe('multipart/mixed')
    for (const accept of ['*/*', 'multipart/mixed;q=0', 'multipart/mixed; q=0.5, application/json'])
      expect(await typeFor(accept)).toBe('application/json')
  })
})

describe('conditions on a date', () => {
  const statusesAt = async (date: string) => [
    (await get({ 'if-modified-since': date })).statusCode,
    (await get({ 'if-unmodified-since': date })).statusCode,
  ]

  test('a sibling that an expiry uncovers has changed', async () => {
    await put('older')
    clock.nowMs += 5000
    await put('newer', { 'quorate-ttl': '2' })
    const { headers } = await get({}, '?resolve=newest')
    clock.nowMs += 5000
    expect(await statusesAt(String(headers['last-modified']))).toEqual([200, 412])
    expect(await statusesAt(String((await get()).headers['last-modified']))).toEqual([304, 200])
  })

  test('no past date vouches for a merged value', async () => {
    await node.putBucket('b', { conflict: 'counter' })
    await app.inject({ method: 'POST', url: `${URL}/increment` })
    clock.nowMs += 5000
    expect(await statusesAt(String((await get()).headers['last-modified']))).toEqual([200, 412])
  })

  test('any later date vouches for the last write of an lww key', async () => {
    await node.putBucket('b', { conflict: 'lww' })
    await put('only')
    clock.nowMs += 5000
    expect(await statusesAt(new Date(clock.nowMs - 2000).toUTCString())).toEqual([304, 200])
  })
})

test.each([
  ['text/javascript', 'same-origin'],
  ['Application/X-ECMAScript; charset=utf-8', 'same-origin'],
  ['image/png, text/jscript', 'same-origin'],
  ['text/css', 'same-origin'],
  ['image/png; name=script', undefined],
])('a value of type %s has the resource policy %s, except for an allowed page', async (type, policy) => {
  await app.close()
  app = await buildHttpApp({ node, logger: null, allowedOrigins: ['https://app.example'] })
  await put('secret = 1', { 'content-type': type })
  const policyOf = async (headers: Headers) => (await get(headers)).headers['cross-origin-resource-policy']
  for (const headers of [{}, { referer: 'https://other.example/' }, { range: 'bytes=0-3' }])
    expect(await policyOf(headers)).toBe(policy)
  expect(await policyOf({ referer: 'https://app.example/page' })).toBeUndefined()
})
