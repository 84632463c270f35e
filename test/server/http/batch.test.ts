// POST /v1/batch: the wire format, ordering, and what one bad operation does to the rest.

import type { FastifyInstance } from 'fastify'
import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { Compile } from 'typebox/compile'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { withoutReferences } from '../../../scripts/harness/openapi.ts'
import { QuorateError } from '../../../src/errors.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { isoTime } from '../../../src/server/http/responses/iso-time.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { RECEIPT, startNode, type TestNode } from './in-memory-node.ts'

type Fields = Record<string, unknown>
type Headers = Record<string, string>

const packr = new Packr({ useRecords: false, variableMapSize: true })
const PACKED = { 'content-type': 'application/msgpack' }
let node: TestNode
let app: FastifyInstance

beforeEach(async () => {
  node = await startNode()
  app = await buildHttpApp({ node, logger: null })
})
afterEach(async () => await app.close())

const post = (payload: string | Buffer, headers: Headers = {}, query = '') =>
  app.inject({ method: 'POST', url: `/v1/batch${query}`, payload, headers })

async function batch(ops: readonly unknown[], headers: Headers = {}, query = ''): Promise<Fields[]> {
  const answer = await post(JSON.stringify({ ops }), headers, query)
  expect(answer.statusCode, answer.body).toBe(200)
  return answer.json<{ results: Fields[] }>().results
}

async function packedBatch(ops: readonly unknown[]): Promise<Fields[]> {
  const answer = await post(packr.pack({ ops }), PACKED)
  expect([answer.statusCode, answer.headers['content-type']]).toEqual([200, 'application/msgpack'])
  return (packr.unpack(answer.rawPayload) as { results: Fields[] }).results
}

const get = (key: string, more: Fields = {}): Fields => ({ op: 'get', bucket: 'b', key, ...more })
const put = (key: string, more: Fields = {}): Fields => ({ op: 'put', bucket: 'b', key, text: 'v', ...more })
const remove = (key: string, more: Fields = {}): Fields => ({ op: 'delete', bucket: 'b', key, ...more })
const statuses = (results: readonly Fields[]): unknown[] => results.map(({ status }) => status)

describe('json', () => {
  const putJson = (key: string, json: unknown, more: Fields = {}): Fields =>
    put(key, { text: undefined, json, ...more })

  test.for([batch, packedBatch])('stores any JSON value as application/json', async (send) => {
    const values = [{ a: [1, 'é', { b: null }] }, [], 'text', '', 0, 1.5, false, null]
    const results = await send(values.flatMap((json, at) => [putJson(`k${at}`, json), get(`k${at}`)]))
    const stored = results
      .filter((_, at) => at % 2 === 1)
      .map((one) => [one['contentType'], String(one['text'] ?? one['bytes'])])
    expect(stored).toEqual(values.map((json) => ['application/json', JSON.stringify(json)]))
  })

  test('keeps the digits of numbers, and the other fields as they were', async () => {
    const json = '{"id":12345678901234567890,"price":1.10,"huge":1e999,"zero":-0,"__proto__":[1000000000000000000]}'
    const op = `{"op":"put","bucket":"b","key":"k","ttl":60.5,"contentType":"a/b","json": ${json}}`
    const { results } = (await post(`{"ops":[${op},${JSON.stringify(get('k'))}]}`)).json<{ results: Fields[] }>()
    expect(results).toMatchObject([{ status: 201 }, { text: json, contentType: 'a/b' }])
  })

  test('is refused beside another value, unless it is null', async () => {
    expect(statuses(await batch([put('a', { json: 1 }), put('b', { json: null })]))).toEqual([400, 201])
  })

  test('is refused if it holds what only MessagePack has', async () => {
    const values = [Buffer.of(1), new Date(0), Number.NaN, Infinity, 2n ** 60n + 1n, undefined]
    const results = await packedBatch(values.map((value) => putJson('k', { nested: [value] })))
    expect(results).toMatchObject(values.map(() => ({ status: 400, code: 'bad-body', property: 'json' })))
  })
})

describe('the numbers of counters and maps', () => {
  const FIELDS = '{"id":1234567890123456789,"price":1.10,"tiny":[1e-400]}'

  beforeEach(async () => {
    await node.putBucket('map', { conflict: 'map' })
    await node.putBucket('sum', { conflict: 'counter' })
  })

  test('keep their digits in JSON, in the store and in the result', async () => {
    const answer = await post(`{"ops":[{"op":"update","bucket":"map","key":"k","set":${FIELDS}}]}`)
    expect(answer.body).toContain(`"value":${FIELDS}`)
    expect((await app.inject('/v1/kv/map/k')).body).toContain(FIELDS)
  })

  test('are never rounded to an amount', async () => {
    const ops = ['9007199254740993', '2.0', '1.00000000000000001'].map(
      (by) => `{"op":"increment","bucket":"sum","key":"k","by":${by}}`,
    )
    expect((await post(`{"ops":[${ops.join()}]}`)).json()).toMatchObject({
      results: [{ value: '9007199254740993' }, { value: '9007199254740995' }, { status: 400, property: 'by' }],
    })
  })

  test('are refused in MessagePack if its decoder may have rounded them, and come back exact', async () => {
    const id = 2n ** 60n + 1n
    const update = { op: 'update', bucket: 'map', key: 'k' }
    const results = await packedBatch([
      { ...update, set: { id } },
      { op: 'increment', bucket: 'sum', key: 'k', by: id },
      { ...update, text: `{"set":{"id":${id}}}` },
    ])
    expect(results).toMatchObject([{ status: 400 }, { status: 400 }, { created: true, value: { id } }])
  })
})

describe('results', () => {
  test('equal reads of a key share one, but not across a write or with other options', async () => {
    const reads = vi.spyOn(node.coordinator, 'get')
    const results = await batch([
      get('k'),
      get('k'),
      put('k'),
      get('k'),
      get('other'),
      get('k'),
      get('k'),
      get('k', { r: 1 }),
    ])
    expect(statuses(results)).toEqual([404, 404, 201, 200, 404, 200, 200, 200])
    expect(reads.mock.calls.filter(([{ key }]) => key === 'k').map(([{ times }]) => times)).toEqual([2, 3, undefined])
  })

  test('a read says what the single request says', async () => {
    const value = { text: 'héllo', contentType: 'text/x', contentEncoding: 'gzip', meta: { Colour: 'blü' }, ttl: '1h' }
    const [written, read] = await batch([put('a/b', value), get('a/b')])
    const { headers, body } = await app.inject('/v1/kv/b/a%2Fb')
    expect(body).toBe('héllo')
    expect(headers['content-encoding']).toBe('gzip')
    expect(headers['quorate-meta-colour']).toBe(Buffer.from('blü').toString('latin1'))
    const identity = { context: headers['quorate-context'], etag: headers.etag, version: headers['quorate-version'] }
    expect(written).toMatchObject({ status: 201, ...identity, siblingCount: 1 })
    expect(read).toEqual({
      ...{ status: 200, ...identity, siblingCount: 1, receipt: headers['quorate-receipt'], text: 'héllo' },
      ...{ contentType: 'text/x', contentEncoding: 'gzip', meta: { colour: 'blü' } },
      ...{ lastModified: new Date(node.nowMs()).toISOString(), expires: headers['quorate-expires'] },
    })
  })

  test('siblings are listed as in a 300, or resolved to the newest', async () => {
    const ops = [put('k'), put('k', { text: null, base64: '/wA=' }), get('k'), get('k', { resolve: 'newest' })]
    const [, second, listed, resolved] = await batch(ops)
    const { detail: _, ...single } = (await app.inject('/v1/kv/b/k')).json<Fields>()
    expect(second).toMatchObject({ status: 204, siblingCount: 2 })
    expect(second).not.toHaveProperty('etag')
    expect(listed).toMatchObject({ status: 300, ...single })
    expect(resolved).toMatchObject({ status: 200, base64: '/wA=', siblingCount: 2, context: single['context'] })
    const [, after] = await batch([put('k', { context: single['context'] }), get('k')])
    expect(after).toMatchObject({ status: 200, siblingCount: 1 })
  })

  test('a delete says whether it found a value, and a later read has the context', async () => {
    const [missing, , deleted, again, read] = await batch([get('k'), put('k'), remove('k'), remove('k'), get('k')])
    expect(missing).toEqual({
      status: 404,
      code: 'not-found',
      detail: expect.any(String) as unknown,
      receipt: expect.any(String) as unknown,
    })
    expect(deleted).toMatchObject({ status: 204, superseded: 1, version: expect.any(String) as unknown })
    expect(again).toMatchObject({ status: 204, superseded: 0 })
    expect(read).toMatchObject({ status: 404, context: deleted?.['context'] })
  })

  test('preconditions take the etag of a result, with or without its quotes', async () => {
    const [first] = await batch([put('k', { ifNoneMatch: '*' })])
    const etag = String(first?.['etag'])
    const results = await batch([
      put('k', { ifNoneMatch: '*' }),
      get('k', { ifNoneMatch: etag }),
      get('k', { ifMatch: 'other' }),
      put('k', { ifMatch: etag.slice(1, -1) }),
      remove('k', { ifMatch: etag }),
    ])
    expect(statuses(results)).toEqual([412, 304, 412, 204, 412])
    expect(results[0]).toMatchObject({ code: 'precondition-failed', etag, outcome: 'not-applied' })
  })

  test('a failure has the fields of its problem, and a failed write always has an outcome', async () => {
    const failure = { type: 'quorum-not-met', required: 2, acknowledged: 1, replicas: [] } as const
    vi.spyOn(node.coordinator, 'put').mockResolvedValue({
      ...failure,
      operation: 'write',
      outcome: 'unknown',
      receipt: RECEIPT,
    })
    vi.spyOn(node.coordinator, 'get').mockResolvedValue({
      ...failure,
      operation: 'read',
      outcome: 'not-applied',
      receipt: RECEIPT,
    })
    const deleting = vi.spyOn(node.coordinator, 'delete').mockRejectedValue(new Error('a secret'))
    const [thrown, written, read] = await batch([remove('a'), put('b'), get('c')])
    expect(thrown).toEqual({ status: 500, code: 'internal', detail: 'see this node’s log', outcome: 'unknown' })
    expect(written).toMatchObject({ status: 503, code: 'quorum-not-met', acknowledged: 1, outcome: 'unknown' })
    expect(written).not.toHaveProperty('retryAfter')
    expect(read).toMatchObject({ status: 503, retryAfter: 1, receipt: expect.stringContaining('n=3') as unknown })
    deleting.mockRejectedValue(new QuorateError('overloaded', 'busy'))
    expect(await batch([remove('a')])).toMatchObject([{ status: 429, outcome: 'not-applied' }])
  })

  test('they match the OpenAPI document', async () => {
    const ops = [put('k', { ttl: 5, explain: true }), get('k'), put('k'), get('k'), remove('k'), get('k'), {}]
    const results = await batch(ops)
    type Schema = { properties: { results: { items: { properties: object } } } }
    type Route = { post: { responses: Record<number, { content: Record<string, { schema: Schema }> }> } }
    const { paths } = withoutReferences<{ paths: Record<string, Route> }>((await app.inject('/openapi.json')).body)
    const schema = paths['/v1/batch']?.post.responses[200]?.content['application/json']?.schema as Schema
    expect([...Compile(schema as object).Errors({ results })]).toEqual([])
    const documented = Object.keys(schema.properties.results.items.properties)
    for (const result of results.slice(0, -1)) expect(documented).toEqual(expect.arrayContaining(Object.keys(result)))
  })
})

describe('plain operations', () => {
  const KEYS = ['a', 'b', 'c']
  /** Returns a function that gives the number of operations in each call to the coordinator since the last time. */
  function watchCalls(): () => number[] {
    const run = vi.spyOn(node.coordinator, 'run')
    return () => run.mock.calls.splice(0).flatMap(([calls]) => calls.map(({ items }) => items?.length ?? 1))
  }

  test('they share one call, and each has its own value, expiry and context', async () => {
    const sizes = watchCalls()
    await batch(KEYS.map((key) => put(key, { text: 'old' })))
    const own = [{ text: '0', ttl: 1 }, { text: '1' }, { text: '2', ttl: 2 }]
    const written = await batch(KEYS.map((key, at) => put(key, { context: 'latest', ...own[at] })))
    const read = await batch(KEYS.map((key) => get(key)))
    expect(sizes()).toEqual([3, 3, 3])
    expect(read).toMatchObject(written.map(({ version }, at) => ({ status: 200, version, text: String(at) })))
    expect(read.map(({ expires }) => String(expires).slice(17))).toEqual(['06.678Z', '', '07.678Z'])
    for (const results of [written, read]) {
      const under = await batch(KEYS.map((key, at) => get(key, { context: results[at]?.['context'] })))
      expect(statuses(under)).toEqual([200, 200, 200])
    }
  })

  test('puts of absent keys share one call, and each has its own outcome', async () => {
    await batch([put('b')])
    const sizes = watchCalls()
    expect(statuses(await batch(KEYS.map((key) => put(key, { ifNoneMatch: '*' }))))).toEqual([201, 412, 201])
    expect(sizes()).toEqual([3])
  })

  test.for(['siblings', 'lww', 'atomic'] as const)(
    'each has the result of a batch of its own: %s',
    async (conflict) => {
      const options = fc.constantFrom<Fields>(
        ...[{}, {}, { ifNoneMatch: '*' }, { ifMatch: '*' }, { context: 'latest' }, { resolve: 'newest' }],
        ...[{ r: 1 }, { w: 9 }, { timeout: 'soon' }, { expiresAt: 2e12 }, { unknown: 1 }],
      )
      const value = fc.constantFrom<Fields>(
        ...[{ text: 'é' }, { text: 'w', ttl: 5 }, { text: 'x', ttl: 'keep' }, { json: [1] }, { base64: '/w==' }],
        ...[
          { text: 'y', meta: { a: 'b' } },
          { text: 'z'.repeat(5000) },
          { text: 'v', contentType: '\n' },
          { text: 1 },
          {},
        ],
      )
      const operation = fc.record({
        op: fc.constantFrom('get', 'get', 'put', 'put', 'put', 'delete'),
        key: fc.constantFrom('a', 'b', 'c', 'd', '..', 7),
        value,
        variant: fc.constantFrom(0, 0, 0, 1),
      })
      // The dots and revisions differ, because all keys of a node draw them from one counter.
      const comparable = (results: readonly Fields[]): unknown =>
        JSON.parse(
          JSON.stringify(results).replaceAll(/(?:joint|alone)\d+-|[0-9a-f]{16}-\d+/g, ''),
          (name, field: unknown) => (['context', 'etag', 'version', 'revision'].includes(name) ? typeof field : field),
        )
      await node.putBucket('b', { conflict })
      let runs = 0
      const batches = fc.array(operation, { minLength: 4, maxLength: 16 })
      const property = fc.asyncProperty(fc.tuple(options, options), batches, async (variants, drawn) => {
        const opsFor = (prefix: string): Fields[] =>
          drawn.map(({ op, key, value: own, variant }) => ({
            ...{ op, bucket: 'b', key: typeof key === 'string' && key !== '..' ? prefix + key : key },
            ...variants[variant],
            ...(op === 'put' && own),
          }))
        const alone: Fields[] = []
        for (const op of opsFor(`alone${++runs}-`)) alone.push(...(await batch([op])))
        expect(comparable(await batch(opsFor(`joint${runs}-`)))).toEqual(comparable(alone))
      })
      await fc.assert(property, { seed: 1, numRuns: 40, endOnFailure: true })
    },
  )

  test('other options, a bad key or a large value affect no neighbour', async () => {
    const ops = [
      put('a'),
      put('..'),
      put('b', { text: 'v'.repeat(5000) }),
      put('c', { w: 2 }),
      put('d', { bucket: 'e' }),
    ]
    expect(statuses(await batch(ops))).toEqual([201, 400, 201, 400, 201])
    const read = await batch([get('a'), get('b'), get('c'), get('d'), get('d', { bucket: 'e' })])
    expect(read.map(({ text }) => (text as string | undefined)?.length)).toEqual([1, 5000, undefined, undefined, 1])
  })

  test('an option that belongs to one key or value is checked for each, even if it is equal', async () => {
    const [{ context } = {}] = await batch([put('a')])
    expect(statuses(await batch([get('a', { context }), get('b', { context })]))).toEqual([200, 400])
    await batch(['x', 'y'].map((key) => put(key, { contentEncoding: 'gzip' })))
    expect(await batch([get('x'), get('y')])).toMatchObject([{ contentEncoding: 'gzip' }, { contentEncoding: 'gzip' }])
  })
})

describe('options', () => {
  test('the headers and the query are defaults that an operation overrides', async () => {
    const headers = { 'quorate-w': 'ALL', 'quorate-context': 'latest', 'quorate-meta-a': '1', 'quorate-meta-b': '2' }
    const own = { w: 1, ttl: 'none', sloppy: true, timeout: '2s', meta: { B: '3' }, idempotencyKey: 'a b' }
    expect(statuses(await batch([put('k'), put('k', own), get('k')], headers, '?ttl=5m&sloppy=0&r=1'))).toEqual([
      201, 204, 200,
    ])
    const [read, second, first] = node.asked
    expect(first).toMatchObject({ w: 'all', ttlMs: 300_000, sloppy: false, context: 'latest', timeoutMs: 5000 })
    expect(second).toMatchObject({ w: 1, ttlMs: null, sloppy: true, timeoutMs: 2000, idempotencyKey: 'a b' })
    expect(second).toHaveProperty('content.meta', Object.entries({ a: '1', b: '3' }))
    expect(read).toMatchObject({ r: 1 })
    expect(read).not.toHaveProperty('context')
  })

  test('expiresAt is a time in text, in milliseconds or as a MessagePack timestamp', async () => {
    const at = new Date(node.nowMs() + 60_001)
    for (const [index, expiresAt] of [at, at.toISOString(), at.getTime()].entries()) {
      const [, read] = await packedBatch([put(`k${index}`, { expiresAt }), get(`k${index}`)])
      expect(read?.['expires']).toBe(at.toISOString())
    }
  })

  test('a bad operation fails alone and says why', async () => {
    const bad: [unknown, string, RegExp][] = [
      [null, 'bad-body', /must be an object/],
      [[], 'bad-body', /must be an object/],
      [{ op: 'constructor' }, 'bad-body', /op must be one of: get, put, delete/],
      [{ op: 'get', bucket: 'b' }, 'bad-body', /key is missing/],
      [get(''), 'bad-key', /empty/],
      [get('\ud800'), 'bad-key', /Unicode/],
      [get('k'.repeat(1025)), 'key-too-long', /1024/],
      [get('x', { r: 9 }), 'bad-quorum', /R=9/],
      [get('x', { r: {} }), 'bad-body', /^r must be/],
      [get('x', { context: 'abc' }), 'bad-context', /altered/],
      [get('x', { resolve: 'oldest' }), 'bad-body', /newest/],
      [put('x', { contenttype: 'a' }), 'unknown-property', /did you mean contentType/],
      [put('x', { text: undefined }), 'bad-body', /exactly one of/],
      [put('x', { base64: 'AA==' }), 'bad-body', /exactly one of/],
      [put('x', { text: null, base64: 'AA!A' }), 'bad-body', /base64/],
      [put('x', { text: null, base64: 'AA==AA==' }), 'bad-body', /base64/],
      [put('x', { text: null, bytes: [1] }), 'bad-body', /MessagePack/],
      [put('x', { text: 5 }), 'bad-body', /text must be/],
      [put('x', { text: '\udc00' }), 'bad-body', /Unicode/],
      [put('x', { text: 'x'.repeat(2 ** 20 + 1) }), 'value-too-large', /1048576/],
      [put('x', { ttl: -1 }), 'bad-body', /^ttl must be/],
      [put('x', { ttl: 1, expiresAt: node.nowMs() + 5 }), 'bad-body', /not both/],
      [put('x', { expiresAt: node.nowMs() - 5 }), 'bad-request', /future/],
      [put('x', { expiresAt: '2031-02-30T00:00:00Z' }), 'bad-body', /RFC 3339/],
      [put('x', { contentType: 'a\r\nb: c' }), 'bad-header', /control/],
      [put('x', { contentEncoding: 'gzpi' }), 'unsupported-encoding', /gzip/],
      [put('x', { meta: { a: 'b\n' } }), 'bad-header', /control/],
      [put('x', { meta: { a: 1 } }), 'bad-body', /strings/],
      [put('x', { meta: { a: '', A: '' } }), 'bad-body', /twice/],
      [put('x', { meta: { a: 'x'.repeat(9000) } }), 'meta-too-large', /8192/],
    ]
    const results = await batch([put('k'), ...bad.map(([op]) => op), get('k'), get('x')])
    expect(statuses([...results.slice(0, 1), ...results.slice(-2)])).toEqual([201, 200, 404])
    for (const [index, [, code, detail]] of bad.entries())
      expect(results[index + 1]).toMatchObject({ code, detail: expect.stringMatching(detail) as unknown })
  })
})

describe('formats', () => {
  test('MessagePack carries values as bytes, and an undefined field is absent', async () => {
    const bytes = Buffer.from([0, 255, 0xc1])
    const ops = [put('k', { text: undefined, bytes, ttl: undefined }), get('k'), put('k'), get('k')]
    const [, one, , two] = await packedBatch(ops)
    expect(one).toMatchObject({ status: 200, bytes })
    expect(two).toMatchObject({ status: 300, siblings: [{ bytes }, { bytes: Buffer.from('v') }] })
    expect(await packedBatch([])).toEqual([])
    expect(await packedBatch(Array.from({ length: 1000 }, () => get('k')))).toHaveLength(1000)
  })

  test('Accept chooses the format of the response', async () => {
    const typeOf = async (accept: string, isPacked: boolean): Promise<unknown> =>
      (await post(isPacked ? packr.pack({ ops: [] }) : '{"ops":[]}', { accept, ...(isPacked && PACKED) })).headers[
        'content-type'
      ]
    expect(await typeOf('application/x-msgpack', false)).toBe('application/msgpack')
    expect(await typeOf('application/json', true)).toBe('application/json')
    expect(await typeOf('*/*', true)).toBe('application/msgpack')
    expect(await typeOf('application/msgpack;q=0.5, application/json', true)).toBe('application/json')
    expect(await typeOf('application/msgpack;q=0', false)).toBe('application/json')
  })

  test('__proto__ and constructor are ordinary names', async () => {
    const meta: unknown = JSON.parse('{"__proto__": "a", "constructor": "b"}')
    const polluting: unknown = JSON.parse('{"op": "get", "bucket": "b", "__proto__": {"key": "k"}}')
    for (const [key, send] of Object.entries({ json: batch, packed: packedBatch })) {
      const results = await send([put(key, { meta }), polluting, get(key)])
      expect(statuses(results)).toEqual([201, 422, 200])
      const { headers } = await app.inject(`/v1/kv/b/${key}`)
      expect(headers).toMatchObject({ 'quorate-meta-__proto__': 'a', 'quorate-meta-constructor': 'b' })
    }
  })

  const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')
  const OPS = '81 a3 6f7073'
  test.each<[string, string | Buffer, number, RegExp]>([
    ['no body', '', 400, /must be an object/],
    ['broken JSON', '{"ops": [', 400, /not valid JSON/],
    ['an array', '[]', 400, /must be an object/],
    ['no array of operations', '{"ops": {}}', 400, /ops must be an array/],
    ['an unknown property', '{"ops": [], "atomic": true}', 422, /atomic/],
    ['1001 operations', JSON.stringify({ ops: Array.from({ length: 1001 }, () => put('k')) }), 413, /at most 1000/],
    ['more than 8 MiB', `{"ops": []}${' '.repeat(8 * 2 ** 20)}`, 413, /8388608 bytes/],
    ['deep JSON', `{"ops":${'['.repeat(2e6)}${']'.repeat(2e6)}}`, 400, /nested/],
    ['millions of JSON objects', `{"ops":[[${'{},'.repeat(2e6)}0]]}`, 413, /100000/],
    ['deep MessagePack', hex(`${OPS} ${'91'.repeat(2e6)} 00`), 400, /nested/],
    ['millions of maps', hex(`${OPS} dd 001e8480 ${'80'.repeat(2e6)}`), 413, /100000/],
    ['a huge declared array', hex(`${OPS} dd ffffffff`), 400, /declares more/],
    ['a huge declared map', hex('df ffffffff'), 400, /declares more/],
    ['a huge declared string', hex(`${OPS} 91 db ffffffff 61`), 400, /ends inside/],
    ['a huge declared extension', hex(`${OPS} 91 c9 ffffffff 01`), 400, /extension/],
    ['bytes after the batch', hex(`${OPS} 90 00`), 400, /more bytes/],
    ['a key that is a map', hex('81 80 00'), 400, /not a string/],
    ['a string that is not UTF-8', hex(`${OPS} 91 a1 ff`), 400, /UTF-8/],
    ['msgpackr records', new Packr({ useRecords: true }).pack({ ops: [] }), 400, /useRecords/],
    ['a regular expression', new Packr({ useRecords: false, moreTypes: true }).pack({ ops: [/a/] }), 400, /extension/],
  ])('a batch with %s is refused as a whole', async (_name, payload, status, detail) => {
    const answer = await post(payload, Buffer.isBuffer(payload) ? PACKED : {})
    expect([answer.statusCode, answer.json<Fields>()['detail']]).toEqual([status, expect.stringMatching(detail)])
    expect(node.asked).toEqual([])
  })

  test('brackets inside strings are not nesting, and JSON must be UTF-8', async () => {
    const text = `\\"${'[{,'.repeat(200_000)}\\`
    expect((await batch([put('k', { text }), get('k')]))[1]?.['text']).toBe(text)
    expect((await post(Buffer.from('{"ops":["\xff"]}', 'latin1'))).statusCode).toBe(400)
  })
})

test('the times in results are formatted as by Date', async () => {
  const times = fc.tuple(fc.date({ noInvalidDate: true }), fc.nat(1e9))
  const property = fc.property(times, ([date, offset]) => {
    for (const ms of [date.getTime(), 1.8e12 + offset / 8]) expect(isoTime(ms)).toBe(new Date(ms).toISOString())
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})

test('a batch passes the same guards as a single request', async () => {
  const body = JSON.stringify({ ops: [put('k')] })
  const codeOf = async (headers: Headers, query = ''): Promise<unknown> =>
    (await post(body, headers, query)).json<Fields>()['code']
  expect(await codeOf({ origin: 'http://elsewhere.example' })).toBe('cross-origin')
  expect(await codeOf({ 'content-type': 'text/plain' })).toBe('unsupported-media-type')
  expect(await codeOf({ 'content-encoding': 'gzip' })).toBe('unsupported-encoding')
  expect(await codeOf({ 'quorate-tll': '5' })).toBe('bad-header')
  expect(await codeOf({ 'quorate-ttl': 'soon' })).toBe('bad-header')
  expect(await codeOf({ 'if-match': '"",'.repeat(400) })).toBe('bad-header')
  expect(await codeOf({}, '?timout=5')).toBe('bad-query')
  await node.lifecycle.stop()
  expect(await codeOf({})).toBe('not-ready')
  expect(node.asked).toEqual([])
})

test('each operation needs the scope for its own bucket', async () => {
  const ignore = (): void => {}
  const audit = new AuditLog({ debug: ignore, info: ignore, warn: ignore, error: ignore }, () => 0)
  const access = new AccessControl((token) => `hash of ${token}`, audit)
  access.setTokens([{ name: 'app', hash: 'hash of t', scopes: ['write:b', 'read:c'] }])
  await app.close()
  app = await buildHttpApp({ node, logger: null, access })
  const ops = [put('k'), put('k', { bucket: 'c' }), get('k', { bucket: 'c' }), get('k', { bucket: 'd' })]
  expect((await post(JSON.stringify({ ops }))).statusCode).toBe(401)
  expect(statuses(await batch(ops, { authorization: 'Bearer t' }))).toEqual([201, 403, 404, 403])
})

test('the metrics time each operation that runs, except in a large batch or one of low priority', async () => {
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  const timedAfter = async (ops: readonly unknown[], priority = 'u=3'): Promise<number> => {
    const headers = { 'content-type': 'application/json', priority }
    const { status } = await fetch(`${url}/v1/batch`, { method: 'POST', headers, body: JSON.stringify({ ops }) })
    expect(status).toBe(200)
    return Number(
      /^quorate_batch_operation_duration_seconds_count (\d+)$/m.exec((await app.inject('/metrics')).body)?.[1],
    )
  }
  const gets = (length: number): unknown[] => Array.from({ length }, (_, i) => get(`k${i}`))
  expect(await timedAfter([put('k'), get('k'), get('none'), 7])).toBe(3)
  expect(await timedAfter(gets(3), 'u=7')).toBe(3)
  expect(await timedAfter(gets(257))).toBe(3)
  expect(await timedAfter(['a', 'b'].map((key) => put(key, { text: 'v'.repeat(600_000) })))).toBe(3)
  expect(await timedAfter(gets(256))).toBe(259)
})

test('the metrics count batches and their operations', async () => {
  await batch([put('k'), get('k'), get('none'), 7])
  const { body } = await app.inject('/metrics')
  expect(body).toContain('quorate_http_request_duration_seconds_count{method="POST",route="/v1/batch",class="2xx"} 1')
  for (const labels of ['"put",class="2xx"', '"get",class="2xx"', '"get",class="4xx"', '"unknown",class="4xx"'])
    expect(body).toContain(`quorate_batch_operations_total{op=${labels}} 1`)
})
