// An option in other words, as a parameter or a header, is honoured or refused. Any other parameter is named as ignored.

import { afterAll, expect, test } from 'vitest'
import { withoutReferences } from '../../../scripts/harness/openapi.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { OPTIONS } from '../../../src/server/http/options.ts'
import { narrowedContexts } from '../../../src/support/narrowed-context.ts'
import { SYNONYMS } from '../../../src/support/spelling/synonyms.ts'
import { startCluster } from './in-memory-node.ts'

interface Schema {
  readonly properties?: Record<string, Schema>
  readonly items?: Schema
  readonly anyOf?: Schema[]
}
interface Operation {
  readonly parameters?: { readonly in: string; readonly name: string }[]
  readonly requestBody?: { readonly content: Record<string, { readonly schema: Schema }> }
  readonly responses: Record<string, { readonly description: string }>
}

const [node] = await startCluster({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

const { paths } = withoutReferences<{ paths: Record<string, Record<string, Operation>> }>(
  (await app.inject('/openapi.json')).body,
)

function fieldsOf({ properties = {}, items, anyOf = [] }: Schema): string[] {
  const nested = [...Object.values(properties), ...anyOf, ...(items ? [items] : [])]
  return [...Object.keys(properties), ...nested.flatMap(fieldsOf)]
}

test('every field of every documented body is a documented parameter too, or is refused in the query', async () => {
  const refused: string[] = []
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, { parameters = [], requestBody, responses }] of Object.entries(operations)) {
      const fields = new Set(Object.values(requestBody?.content ?? {}).flatMap(({ schema }) => fieldsOf(schema)))
      for (const field of fields) {
        if (parameters.some((parameter) => parameter.in === 'query' && parameter.name === field)) continue
        const url = `${path.replaceAll(/\{\w+\}/g, 'nobody')}?${field}=1`
        const answer = await app.inject({ method: method.toUpperCase() as 'POST', url })
        expect(answer.json(), url).toMatchObject({ status: 400, code: 'bad-query', parameter: field })
        expect(responses['400']?.description, url).toContain('bad-query')
        refused.push(`${path}?${field}`)
      }
    }
  }
  expect(refused).toEqual(
    expect.arrayContaining([
      '/v1/kv/{bucket}/{key}/update?add',
      '/v1/batch?by',
      '/v1/transactions/{bucket}?ifMatch',
      '/v1/buckets/{bucket}?conflict',
      '/v1/cluster/members/{member}/remove?force',
      '/v1/cluster/leave?name',
      '/v1/dev/links?delayMs',
    ]),
  )
})

test('a field in another spelling is refused too, and changes nothing', async () => {
  const answer = await app.inject({ method: 'PUT', url: '/v1/buckets/spelled?TTL_seconds=60', payload: { n: 2 } })
  const detail = expect.stringContaining('send ttlSeconds in the body') as string
  expect(answer.json()).toMatchObject({ code: 'bad-query', parameter: 'TTL_seconds', detail })
  expect(node.getBucket('spelled').configured).toBe(false)
})

test('options and unrelated parameters are still accepted beside a body', async () => {
  const ops = [{ op: 'put', bucket: 'plain', key: 'k', text: 'v' }]
  const answer = await app.inject({ method: 'POST', url: '/v1/batch?ttl=1h&next=1&_=5', payload: { ops } })
  expect(answer.json()).toMatchObject({ results: [{ status: 201 }] })
  expect((await app.inject('/v1/kv/plain/k?text=1')).headers).toHaveProperty('quorate-expires')
})

/** The headers of writes that are no condition, context, expiry, lease token or idempotency key. */
const IGNORED_IN_QUERY = [
  'deadline',
  'exceedQuota',
  'retryAge',
  'hedgeGeneration',
  'fence',
  'mirror',
  'timestamp',
  'lease',
  'contentEncoding',
  'meta',
  'prefer',
  'traceparent',
  'tracestate',
]

const WRITES = Object.entries(paths)
  .filter(([path]) => /^\/v1\/(kv\/.*\{key\}|batch|transactions|buckets)/.test(path))
  .flatMap(([path, operations]) => Object.keys(operations).map((method) => [method, path] as const))
  .filter(([method]) => method !== 'get' && method !== 'head')

test.each(WRITES)(
  '%s %s refuses a misplaced option in any spelling, and ignores one that does not apply',
  async (method, path) => {
    const { parameters = [], requestBody } = paths[path]![method]!
    const fields = Object.values(requestBody?.content ?? {}).flatMap(({ schema }) => fieldsOf(schema))
    const takes = (place: string, name?: string): boolean =>
      parameters.some((one) => one.in === place && one.name.toLowerCase() === name?.toLowerCase())
    const answerTo = async (name: string): Promise<string> => {
      const url = path.replaceAll(/\{\w+\}/g, 'any')
      return (await app.inject({ method: method.toUpperCase() as 'POST', url, query: { [name]: '1' } })).body
    }
    for (const [row, { header = '', parameter, field }] of Object.entries(OPTIONS)) {
      const inCamelCase = header.replace('quorate-', '').replaceAll(/-(.)/g, (_, first: string) => first.toUpperCase())
      const name = parameter ?? field ?? inCamelCase
      const synonyms = new Map(Object.entries(SYNONYMS.option)).get(row)?.split(' ') ?? []
      if (takes('header', header) && !IGNORED_IN_QUERY.includes(name)) {
        // Signed URLs have the parameter `Expires`.
        const names = takes('query', parameter) || name === 'expires' ? synonyms : [name, header, ...synonyms]
        const spellings = names.flatMap((one) =>
          ['', '-', '_', '.', ' '].map((gap) => one.replaceAll(/-|(?=[A-Z])/g, gap)),
        )
        for (const spelling of new Set([...spellings, ...names.map((one) => one.toUpperCase())]))
          expect(await answerTo(spelling), spelling).toMatch(
            new RegExp(`no effect; send .*(${header}|in the body)`, 'i'),
          )
      } else if (!fields.includes(name) && name !== 'ifUnmodifiedSince') {
        expect(await answerTo(name), name).not.toContain('no effect')
      }
    }
  },
)

test('a refused write changes nothing, while reads and unrelated names pass', async () => {
  const url = '/v1/kv/jobs/owner'
  await app.inject({ method: 'PUT', url: `${url}?key=a&token=b&Expires=1&_context=c`, payload: 'first' })
  for (const parameter of ['cas', 'ifNoneMatch', 'ttlSeconds', 'expiresAt']) {
    const answer = await app.inject({ method: 'PUT', url: `${url}?${parameter}=0`, payload: 'second' })
    expect(answer.json()).toMatchObject({ status: 400, code: 'bad-query', parameter })
  }
  expect((await app.inject(`${url}?ifMatch=0&context=a`)).body).toBe('first')
})

const KEY = '/v1/kv/words/k'
const BATCH = { ops: [{ op: 'get', bucket: 'words', key: 'k' }] }
const WITH_QUORUMS = [
  { method: 'GET', url: KEY },
  { method: 'PUT', url: KEY },
  { method: 'DELETE', url: KEY },
  { method: 'GET', url: '/v1/kv/words' },
  { method: 'POST', url: '/v1/batch', payload: BATCH },
] as const

test.each([
  ...['consistent', 'ConsistentRead', 'consistencyLevel', 'read-consistency', 'quorum', 'write_quorum'],
  ...['pr', 'pw', 'dw', 'CL', 'X-Consistency', 'X-Riak-PR', 'x-ms-consistency-level', 'writeConcern'],
])('%s is told how to ask for a quorum, as a parameter and as a header', async (name) => {
  const detail = expect.stringMatching(
    /Quorate-R or \?r=.*Quorate-W or \?w=.*Quorate-Sloppy: false or \?sloppy=false/,
  ) as string
  for (const request of WITH_QUORUMS) {
    const inQuery = await app.inject({ ...request, query: { [name]: '2' } })
    expect(inQuery.json()).toMatchObject({ status: 400, code: 'bad-query', parameter: name, detail })
    expect(inQuery.headers).not.toHaveProperty('ignored-parameters')
    const inHeader = await app.inject({ ...request, headers: { [name]: '2' } })
    expect(inHeader.json()).toMatchObject({ status: 400, code: 'bad-header', header: name.toLowerCase(), detail })
  }
})

const ATOMIC = /; leave it out, and use an atomic bucket, .*conflict=atomic$/

test.each([
  ['pr', '2', /Also send .*sloppy(=|": )false/],
  ['pw', 'all', /Also send .*sloppy(=|": )false/],
  ['dw', '2', /unless the bucket has durability=memory$/],
  ['sloppy_quorum', 'false', /; send .*sloppy(=|": )false instead$/],
  ['sloppy_quorum', 'true', /; send .*sloppy(=|": )true instead$/],
  ['basic_quorum', 'true', /so leave it out$/],
  ['linearizable', '', ATOMIC],
  ['serialConsistency', 'local', ATOMIC],
  ['readConcern', 'linearizable', ATOMIC],
  ['consistency', 'SERIAL', ATOMIC],
])('%s=%s is told what gives that, in every place', async (name, value, advice) => {
  const detailOf = async (request: object) =>
    (await app.inject({ url: KEY, ...request })).json<{ detail: string }>().detail
  expect(await detailOf({ query: { [name]: value } })).toMatch(advice)
  for (const header of [name, `Quorate-${name}`])
    expect(await detailOf({ headers: { [header]: value } })).toMatch(advice)
  const ops = [{ ...BATCH.ops[0], [name]: value }]
  const batch = await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })
  const [{ detail }] = batch.json<{ results: [{ detail: string }] }>().results
  expect(detail).toMatch(advice)
  expect(detail).not.toMatch(/Quorate-|\?\w+=/)
})

test.each(['pr=2', 'sloppy_quorum=false'])(
  'a delete by prefix with %s is not told of sloppy, which it refuses',
  async (asked) => {
    const { statusCode, body } = await app.inject({ method: 'DELETE', url: `/v1/kv/words?prefix=p&${asked}` })
    expect([statusCode, /sloppy[=:]/i.test(body)]).toEqual([400, false])
  },
)

test.each([
  ['overwrite=true', 'Quorate-Context: latest'],
  ['overwrite=false', 'If-None-Match: *'],
  ['replace=0', 'If-None-Match: *'],
  ['prevExist=true', 'If-Match: * or the header If-None-Match: *'],
])('?%s is told to send %s', async (asked, header) => {
  expect((await app.inject({ method: 'PUT', url: `${KEY}?${asked}` })).body).toContain(
    `send the header ${header} instead`,
  )
})

test('a context of Latest is told of its capital', async () => {
  const { body } = await app.inject({ method: 'PUT', url: KEY, headers: { 'quorate-context': 'Latest' } })
  expect(body).toContain('send `latest` in lower case')
})

const KEY_ROUTES = Object.entries(paths)
  .filter(([path]) => /^\/v1\/(kv|batch|transactions|changes)/.test(path))
  .flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, { parameters = [] }]) => {
      const taken = parameters.filter((one) => one.in === 'query').map(({ name }) => name)
      return [`${method.toUpperCase()} ${path}`, taken] as const
    }),
  )

/** The routes that would do something else than their caller means if they ignored the parameter. */
const MISLEADING: Readonly<Record<string, RegExp>> = {
  snapshot: /./,
  sibling: /^(PUT|DELETE) .*\{key\}$|(touch|increment|update)$/,
  by: /batch|transactions/,
  resolve: /transactions/,
}

test.each(KEY_ROUTES)('%s never takes a parameter of another route for another store’s word', async (route, taken) => {
  const [method, path] = route.split(' ') as ['GET', string]
  const others = new Set(KEY_ROUTES.flatMap(([, names]) => names)).difference(new Set(taken))
  const deletesPrefix = route === 'DELETE /v1/kv/{bucket}'
  const deletes = deletesPrefix || route === 'DELETE /v1/kv/{bucket}/{key}'
  for (const name of others) {
    for (const value of name === 'r' || name === 'w' ? ['', '1', 'quorum', 'all'] : ['1']) {
      const query = { [name]: value, ...(deletesPrefix && { prefix: 'p' }) }
      const { statusCode, body, headers } = await app.inject({ method, url: path.replaceAll(/\{\w+\}/g, 'own'), query })
      expect(body, name).not.toMatch(/choose the consistency|send (the header|\?)/)
      if (deletes || MISLEADING[name]?.test(route)) expect(statusCode, name).toBe(400)
      else expect(headers['ignored-parameters'], body).toBe(name)
    }
  }
})

test('a listing with the quorums of a client’s other requests succeeds', async () => {
  const { statusCode, headers } = await app.inject('/v1/kv/words?r=quorum&w=quorum')
  expect([statusCode, headers['ignored-parameters']]).toEqual([200, 'w'])
})

test.each([
  ['Qourate-W', 'Quorate-W'],
  ['Quorum-W', 'Quorate-W'],
  ['Quorat-Context', 'Quorate-Context'],
  ['X-Qorate_TTL', 'Quorate-TTL'],
  ['Crate-R', null],
  ['Quorrate-Meta-Colour', 'Quorate-Meta-Colour'],
  ['X-Range', null],
  ['X-If-Match', null],
  ['Quota-Used', null],
  ['X-Consistent-Hash', null],
  ['X-PR', null],
  ['Expires', null],
  ['X-Context', null],
  ['Quorate-Meta-Quorum', null],
])('the header %s is taken for %s', async (name, meant) => {
  for (const request of [...WITH_QUORUMS, ...WITH_QUORUMS]) {
    const { statusCode, body } = await app.inject({ ...request, headers: { [name]: '1234' } })
    if (meant === null) expect(statusCode, body).not.toBe(400)
    else expect(body).toContain(`send ${meant} instead`)
  }
})

test.each([
  ['EX', 'Quorate-TTL'],
  ['px', 'Quorate-TTL'],
  ['Expires-In', 'Quorate-TTL'],
  ['NX', 'If-None-Match: *'],
  ['XX', 'If-Match: *'],
  ['overwrite', 'Quorate-Context: latest'],
])('on a write, %s is told to use %s, and a read ignores it', async (name, form) => {
  const url = `/v1/kv/words/${name}`
  for (const place of ['query', 'headers']) {
    const option = { [place]: { [name]: '60' } }
    for (const write of [
      { method: 'PUT', url },
      { method: 'POST', url: '/v1/batch', payload: BATCH },
    ] as const)
      expect((await app.inject({ ...write, ...option })).body).toContain(`the header ${form}`)
    expect((await app.inject({ url, ...option })).statusCode).toBe(404)
  }
})

test.for([
  ['ttl', 'Quorate-TTL'],
  ['x-ttl', 'Quorate-TTL'],
  ['x-delete-at', 'Quorate-Expires'],
  ['qourate-expires', 'Quorate-Expires'],
])('a write with the header %s is told to send %s', async ([name = '', ours]) => {
  const answer = await app.inject({ method: 'PUT', url: '/v1/kv/words/expiring', headers: { [name]: '5' } })
  expect(answer.json()).toMatchObject({ code: 'bad-header', detail: expect.stringContaining(ours!) as string })
})

test('every route under /v1 names the parameters that it ignores, whatever its status', async () => {
  const ignoredBy = async (url: string, method = 'GET'): Promise<unknown> =>
    (await app.inject({ method: method as 'GET', url })).headers['ignored-parameters']
  for (const [path, operations] of Object.entries(paths)) {
    if (!path.startsWith('/v1/') || !('get' in operations) || path.endsWith('/watch')) continue
    expect(await ignoredBy(`${path.replaceAll(/\{\w+\}/g, 'nothing')}?fresh=1`), path).toBe('fresh')
  }
  expect(await ignoredBy(`${KEY}?a=1&w=2&n=3&_=1&utm_source=x&X-Amz-Date=1&requestId=7&pw=secret&a=2`, 'PUT')).toBe(
    'a, pw',
  )
  expect(await ignoredBy(`${KEY}?ttl=5`, 'HEAD')).toBe('ttl')
  expect(await ignoredBy(`${KEY}?r=1&=`)).toBeUndefined()
  expect(await ignoredBy('/healthz?a')).toBeUndefined()
  expect(await ignoredBy(`${KEY}?%C3%BC%0D%0A%2C%20b`)).toBe('%C3%BC%0D%0A%2C%20b')
  expect(await ignoredBy(`${KEY}?a&b&c&d&e&f&g&h&i`)).toBe('a, b, c, d, e, f, g, h')
  expect(await ignoredBy(`${KEY}?${'%F0%9F%98%80'.repeat(100)}`)).toBe('%F0%9F%98%80'.repeat(10))
  const sentBack = await app.inject({ method: 'PUT', url: KEY, headers: { 'ignored-parameters': 'a' } })
  expect(sentBack.statusCode).toBe(204)
})

test.each(['Context', 'X-Context'])('a write refuses the header %s only with a value of ours', async (name) => {
  const url = `/v1/kv/words/${name}`
  const context = String((await app.inject({ method: 'PUT', url })).headers['quorate-context'])
  const [narrowed] = narrowedContexts(context, [['a'], ['b']])
  const ops = [{ op: 'put', bucket: 'words', key: name, text: 'v' }]
  const writes = [
    { method: 'PUT', url },
    { method: 'DELETE', url },
    { method: 'POST', url: '/v1/batch', payload: { ops } },
  ] as const
  for (const write of writes) {
    for (const value of ['latest', context, narrowed!]) {
      const detail = expect.stringContaining('send the header Quorate-Context instead') as string
      expect((await app.inject({ ...write, headers: { [name]: value } })).json()).toMatchObject({ status: 400, detail })
      expect((await app.inject({ url, headers: { [name]: value } })).statusCode).not.toBe(400)
    }
    for (const value of ['', 'checkout', 'A'.repeat(context.length), btoa('{"tenant":"a","user":"bcd"}')])
      expect((await app.inject({ ...write, headers: { [name]: value } })).statusCode).toBeLessThan(300)
  }
})
