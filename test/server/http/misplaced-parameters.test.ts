// A query parameter that names a field of the route's body, or a write's option, is honoured or refused, on every route.

import { afterAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { OPTIONS } from '../../../src/server/http/options.ts'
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

const { paths } = (await app.inject('/openapi.json')).json<{ paths: Record<string, Record<string, Operation>> }>()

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
  'retryAge',
  'hedgeGeneration',
  'fence',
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
    for (const [name, { header = '', parameter, synonyms = [] }] of Object.entries(OPTIONS)) {
      if (takes('header', header) && !IGNORED_IN_QUERY.includes(name)) {
        const names = takes('query', parameter) ? synonyms : [name, header, ...synonyms]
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
  expect((await app.inject({ method: 'DELETE', url: `${url}?ttlSeconds=1` })).statusCode).toBe(204)
})
