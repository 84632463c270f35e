// The OpenAPI document is generated from the routes. These tests check it against the problem table and actual
// responses.

import { Compile } from 'typebox/compile'
import { Value } from 'typebox/value'
import { afterAll, describe, expect, test } from 'vitest'
import { withoutReferences } from '../../../scripts/harness/openapi.ts'
import { CONFLICT_MODES } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { HEADER_NAMES } from '../../../src/server/http/options.ts'
import { PROBLEMS } from '../../../src/server/http/errors/problems.ts'
import { startCluster } from './in-memory-node.ts'

interface Operation {
  readonly operationId: string
  readonly parameters?: readonly {
    readonly in: string
    readonly name: string
    readonly description?: string
    readonly schema: object
  }[]
  readonly requestBody?: object
  readonly responses: Readonly<
    Record<string, { readonly description: string; readonly content?: object; readonly headers?: object }>
  >
}
interface Document {
  readonly openapi: string
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: {
    readonly schemas: { readonly Problem: { readonly properties: { readonly code: { readonly enum: string[] } } } }
  }
}

const [node, , third] = await startCluster({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

let document: Document | undefined

async function openApi(): Promise<Document> {
  const answer = await app.inject({ method: 'GET', url: '/openapi.json' })
  expect(answer.headers['content-type']).toBe('application/json')
  return (document ??= withoutReferences<Document>(answer.body))
}

test('every code of the table is documented under its status, and no other', async () => {
  const { paths, components } = await openApi()
  const documented = new Map<string, Set<number>>()
  for (const operations of Object.values(paths)) {
    for (const { responses } of Object.values(operations)) {
      for (const [status, response] of Object.entries(responses)) {
        if (status === 'default' || Number(status) < 400) continue
        expect(Object.keys(response.content ?? {})).toEqual(['application/problem+json'])
        for (const [, code] of response.description.matchAll(/`([a-z-]+)`:/g)) {
          documented.set(String(code), (documented.get(String(code)) ?? new Set()).add(Number(status)))
        }
      }
    }
  }
  expect([...documented.keys()].sort()).toEqual(Object.keys(PROBLEMS).sort())
  for (const [code, { status }] of Object.entries(PROBLEMS))
    expect([...(documented.get(code) ?? [])], code).toEqual([status])
  expect(components.schemas.Problem.properties.code.enum).toEqual(Object.keys(PROBLEMS))
})

test('every route and request header is documented', async () => {
  const { openapi, paths } = await openApi()
  expect(openapi).toMatch(/^3\.1/)
  expect(
    Object.entries(paths)
      .map(([path, operations]) => `${path} ${Object.keys(operations).sort().join(',')}`)
      .sort(),
  ).toEqual([
    '/healthz get',
    '/metrics get',
    '/openapi.json get',
    '/readyz get',
    '/v1/batch post',
    '/v1/buckets get',
    '/v1/buckets/{bucket} delete,get,put',
    '/v1/buckets/{bucket}/clear post',
    '/v1/buckets/{bucket}/hints get',
    '/v1/buckets/{bucket}/size get',
    '/v1/callers get',
    '/v1/changes/{bucket} get,post',
    '/v1/cluster get',
    '/v1/cluster/leave post',
    '/v1/cluster/members/{member} patch',
    '/v1/cluster/members/{member}/leave post',
    '/v1/cluster/members/{member}/remove post',
    '/v1/cluster/members/{member}/replace delete,post',
    '/v1/cluster/plan post',
    '/v1/dev/links get,put',
    '/v1/dev/relay/{member} post',
    '/v1/dev/repair get,put',
    '/v1/dev/replica/{bucket}/{key} delete,get',
    '/v1/hints get',
    '/v1/hot-keys get',
    '/v1/kv/{bucket} delete,get',
    '/v1/kv/{bucket}/{key} delete,get,head,put',
    '/v1/kv/{bucket}/{key}/increment post',
    '/v1/kv/{bucket}/{key}/lease delete,post',
    '/v1/kv/{bucket}/{key}/touch post',
    '/v1/kv/{bucket}/{key}/update post',
    '/v1/kv/{bucket}/{key}/watch get',
    '/v1/overview get',
    '/v1/redis get',
    '/v1/repair get,post',
    '/v1/repair/accept-loss post',
    '/v1/repair/compact post',
    '/v1/revision-floor get,put',
    '/v1/ring get',
    '/v1/ring/{bucket}/{key} get',
    '/v1/snapshots post',
    '/v1/snapshots/{id} delete',
    '/v1/stats get',
    '/v1/transactions/{bucket} post',
    '/v1/transfers get',
    '/v1/whoami get',
  ])
  const operations = Object.values(paths).flatMap((path) => Object.values(path))
  expect(new Set(operations.map((operation) => operation.operationId)).size).toBe(operations.length)
  const key = Object.values(paths['/v1/kv/{bucket}/{key}'] ?? {}).flatMap((operation) => operation.parameters ?? [])
  for (const name of HEADER_NAMES)
    expect(
      key.some((parameter) => parameter.in === 'header' && parameter.name === name),
      name,
    ).toBe(true)
  expect(paths['/v1/kv/{bucket}/{key}']?.['get']?.responses['200']?.headers).toMatchObject({
    'Quorate-Receipt': { schema: { type: 'string' } },
  })
})

test('every JSON body refers to a schema by name, and every name is in use', async () => {
  const { body } = await app.inject('/openapi.json')
  const { paths, components } = JSON.parse(body) as Document
  for (const { operationId, requestBody, responses } of Object.values(paths).flatMap((item) => Object.values(item))) {
    for (const { content = {} } of [requestBody ?? {}, ...Object.values(responses)] as { content?: object }[])
      for (const [type, { schema }] of Object.entries(content))
        if (/[/+]json$/.test(type))
          expect(schema, `${operationId} needs a name in schema-names.ts`).toHaveProperty('$ref')
  }
  const used = new Set(body.match(/(?<="#\/components\/schemas\/)[^"]+/g))
  expect(used).toEqual(new Set(Object.keys(components.schemas)))
  for (const name of used) expect(name).toMatch(/^[A-Z][A-Za-z]+$/)
})

test('every route declares the permission that it requires', async () => {
  for (const [path, operations] of Object.entries((await openApi()).paths))
    for (const [method, operation] of Object.entries(operations))
      expect(operation, `${method} ${path} needs config: { permission }`).toHaveProperty('x-permission')
})

test('every route that can fail with quorum-at-risk documents it', async () => {
  const { paths } = await openApi()
  const refusable = Object.entries(paths).filter(([, { post }]) =>
    post?.responses['409']?.description.includes('`quorum-at-risk`'),
  )
  const member = '/v1/cluster/members/{member}'
  expect(refusable.map(([path]) => path).sort()).toEqual([
    '/v1/cluster/leave',
    `${member}/leave`,
    `${member}/remove`,
    `${member}/replace`,
  ])
})

test('the conditional headers are documented for GET and HEAD', async () => {
  const { get, head } = (await openApi()).paths['/v1/kv/{bucket}/{key}'] ?? {}
  for (const name of ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since'])
    for (const operation of [get, head])
      expect(operation?.parameters).toContainEqual(expect.objectContaining({ in: 'header', name }))
})

test('the value body, its metadata and every response header are documented', async () => {
  const { paths } = await openApi()
  const { get, put, delete: remove, head } = paths['/v1/kv/{bucket}/{key}'] ?? {}
  expect(put?.requestBody).toHaveProperty(['content', '*/*'])
  expect(put?.parameters).toContainEqual(expect.objectContaining({ in: 'header', name: 'quorate-meta-*' }))
  const headersOf = (operation: Operation | undefined, status: number): string[] =>
    Object.keys(operation?.responses[status]?.headers ?? {})
  for (const name of ['Quorate-Explain', 'Quorate-Expires', 'Quorate-Meta-*', 'Last-Modified', 'ETag'])
    for (const operation of [get, put]) expect(headersOf(operation, 200), name).toContain(name)
  for (const operation of [get, put, remove, head]) {
    expect(headersOf(operation, 405)).toContain('Allow')
    expect(headersOf(operation, 412)).toContain('ETag')
    for (const status of [429, 503]) expect(headersOf(operation, status)).toContain('Retry-After')
    for (const status of [400, 404, 405, 412, 503])
      expect(headersOf(operation, status)).toEqual(expect.arrayContaining(['Quorate-Receipt', 'Quorate-Explain']))
  }
  for (const operations of Object.values(paths))
    for (const operation of Object.values(operations)) expect(headersOf(operation, 503)).toContain('Retry-After')
})

test('its schemas are those of JSON Schema 2020-12, not of an older draft', async () => {
  const old: string[] = []
  const visit = (value: unknown, at: string): void => {
    if (typeof value !== 'object' || value === null) return
    for (const [name, part] of Object.entries(value)) {
      if (
        (name === 'items' && Array.isArray(part)) ||
        ['additionalItems', 'definitions', 'dependencies'].includes(name)
      )
        old.push(`${at}/${name}`)
      visit(part, `${at}/${name}`)
    }
  }
  visit(await openApi(), '')
  expect(old).toEqual([])
})

interface FieldsSchema {
  readonly type?: string
  readonly properties?: Readonly<Record<string, FieldsSchema>>
  readonly items?: FieldsSchema
  readonly additionalProperties?: unknown
}

/** Returns the paths of the properties in a value that its schema does not declare. */
function unmentioned(value: unknown, schema: FieldsSchema | undefined, at: string): string[] {
  if (Array.isArray(value)) return value.flatMap((one) => unmentioned(one, schema?.items, `${at}[]`))
  if (typeof value !== 'object' || value === null || typeof schema?.additionalProperties === 'object') return []
  return Object.entries(value).flatMap(([name, part]) => {
    const known = schema?.properties?.[name]
    return known === undefined ? [`${at}.${name}`] : unmentioned(part, known, `${at}.${name}`)
  })
}

test('every field of a status response is documented, and additional fields are allowed', async () => {
  // The lists of hints, hot keys and repair rounds must not be empty.
  await third.lifecycle.stop()
  await app.inject({ method: 'PUT', url: '/v1/kv/b/hot' })
  await node.repairNow()
  await expect.poll(() => node.status.hints().targets).not.toEqual([])
  // A key stays hot only for seconds after its last read.
  const hotKeysAfterReads = async (): Promise<unknown> => {
    await Promise.all(Array.from({ length: 200 }, () => app.inject('/v1/kv/b/hot')))
    return (await node.status.hotKeys()).keys
  }
  await expect.poll(hotKeysAfterReads).not.toEqual([])
  const { paths } = await openApi()
  for (const [method, path, url] of [
    ['get', '/v1/cluster', '/v1/cluster'],
    ['get', '/v1/ring', '/v1/ring'],
    ['get', '/v1/ring/{bucket}/{key}', '/v1/ring/b/k'],
    ['get', '/v1/buckets/{bucket}/hints', '/v1/buckets/b/hints'],
    ['get', '/v1/buckets/{bucket}/size', '/v1/buckets/b/size'],
    ['get', '/v1/hints', '/v1/hints'],
    ['get', '/v1/hot-keys', '/v1/hot-keys'],
    ['get', '/v1/callers', '/v1/callers'],
    ['get', '/v1/repair', '/v1/repair'],
    ['post', '/v1/repair', '/v1/repair'],
    ['post', '/v1/repair/compact', '/v1/repair/compact'],
    ['get', '/v1/stats', '/v1/stats'],
    ['get', '/healthz', '/healthz'],
    ['get', '/readyz', '/readyz'],
    ['get', '/v1/dev/repair', '/v1/dev/repair'],
    ['get', '/v1/dev/replica/{bucket}/{key}', '/v1/dev/replica/b/hot'],
    ['put', '/v1/dev/links', '/v1/dev/links'],
  ] as const) {
    const payload = method === 'put' ? { payload: { cut: [['node-1', 'node-2']] } } : {}
    const answer = await app.inject({ method: method.toUpperCase() as 'GET', url, ...payload })
    expect(answer.statusCode, path).toBe(200)
    const { content } = paths[path]?.[method]?.responses['200'] ?? {}
    const { schema } = (content as Record<string, { schema: FieldsSchema }>)['application/json'] ?? {}
    expect(unmentioned(answer.json(), schema, path)).toEqual([])
    expect(schema?.additionalProperties, path).not.toBe(false)
    const check = Compile(schema as object)
    expect([...check.Errors(answer.json())], path).toEqual([])
    expect(check.Check({ ...answer.json<object>(), more: 1 }), path).toBe(true)
  }
})

test('every route documents `wrong-cluster`', async () => {
  const operations = Object.values((await openApi()).paths).flatMap((path) => Object.values(path))
  for (const { operationId, responses } of operations)
    expect(responses['409']?.description.match(/`wrong-cluster`/g), operationId).toHaveLength(1)
})

test('the fields of a batch’s failed operations are documented', async () => {
  const ops = [
    { op: 'increment' },
    { op: 'get', expectConflict: 'atomic' },
    { op: 'put', text: 'x', w: 'all', sloppy: false },
    { op: 'put', text: 1 },
    { op: 'get', nothing: 1 },
  ].map((op) => ({ ...op, bucket: 'b', key: 'failing' }))
  const body: unknown = (await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })).json()
  expect(body).toHaveProperty('results.0.conflict', 'siblings')
  const { content } = (await openApi()).paths['/v1/batch']?.['post']?.responses['200'] ?? {}
  const { schema } = (content as Record<string, { schema: FieldsSchema }>)['application/json'] ?? {}
  expect(unmentioned(body, schema, '')).toEqual([])
})

test('no response for a key has an undocumented header', async () => {
  const { paths } = await openApi()
  const url = '/v1/kv/b/k'
  const seen = new Set<string>()
  const ask = async (
    method: 'GET' | 'HEAD' | 'PUT' | 'DELETE',
    headers: Record<string, string> = {},
    query = '',
  ): Promise<void> => {
    const answer = await app.inject({ method, url: url + query, headers, ...(method === 'PUT' && { payload: 'x' }) })
    const operation = paths['/v1/kv/{bucket}/{key}']?.[method.toLowerCase()]
    const documented = Object.keys(operation?.responses[answer.statusCode]?.headers ?? {}).map((n) => n.toLowerCase())
    const reported = Object.keys(answer.headers).filter((name) => /^(?:quorate-(?!meta-)|etag$|last-mod)/.test(name))
    for (const name of reported) expect(documented, `${method} ${query} ${answer.statusCode}`).toContain(name)
    seen.add(`${method} ${answer.statusCode}`)
  }
  const bad = { 'if-none-match': 'x' }
  await ask('GET')
  await ask('PUT', { prefer: 'return=representation', 'quorate-ttl': '9', 'quorate-meta-a': 'b' }, '?explain=1')
  for (const method of ['GET', 'HEAD'] as const) {
    await ask(method, {}, '?explain=1')
    await ask(method, { 'if-match': '"x"' })
    await ask(method, bad)
    await ask(method, { 'if-none-match': '*' })
    await ask(method, {}, '?sibling=x')
    await ask(method, {}, '?explain=2')
  }
  await ask('PUT', {}, '?explain=1')
  await ask('GET')
  for (const method of ['PUT', 'DELETE'] as const) {
    await ask(method, { 'if-match': '"x"' })
    await ask(method, bad)
    await ask(method, {}, '?sibling=x')
  }
  await ask('DELETE', {}, '?explain=1')
  await ask('GET')
  expect([...seen].sort()).toEqual([
    'DELETE 204',
    'DELETE 400',
    'DELETE 412',
    'GET 200',
    'GET 300',
    'GET 304',
    'GET 400',
    'GET 404',
    'GET 412',
    'HEAD 200',
    'HEAD 304',
    'HEAD 400',
    'HEAD 404',
    'HEAD 412',
    'PUT 200',
    'PUT 204',
    'PUT 400',
    'PUT 412',
  ])
})

test('it declares its server, security and license, as linters require', async () => {
  expect(await openApi()).toMatchObject({ servers: [{ url: '/' }], security: [], info: { license: { name: 'MIT' } } })
})

test('values are bytes to a client generator, in both directions', async () => {
  const { get, put } = (await openApi()).paths['/v1/kv/{bucket}/{key}'] ?? {}
  for (const body of [put?.requestBody, put?.responses['200'], get?.responses['200']]) {
    expect(body).toHaveProperty(['content', 'application/octet-stream', 'schema'], { type: 'string', format: 'binary' })
    expect(body).toHaveProperty(['content', '*/*', 'schema'])
    expect(body).not.toHaveProperty(['content', '*/*', 'schema', 'type'])
  }
})

test('the options are documented as query parameters where they apply', async () => {
  const { paths } = await openApi()
  const names = (path: string, method: string, place = 'query'): string[] =>
    (paths[path]?.[method]?.parameters ?? []).filter((one) => one.in === place).map(({ name }) => name)
  const shared = ['r', 'w', 'sloppy', 'timeout', 'explain']
  expect(names('/v1/kv/{bucket}/{key}', 'get')).toEqual([...shared, 'sibling', 'resolve'])
  expect(names('/v1/kv/{bucket}/{key}', 'put')).toEqual([...shared, 'ttl', 'relaxLimits'])
  expect(names('/v1/kv/{bucket}/{key}', 'delete')).toEqual(shared)
  expect(names('/v1/kv/{bucket}', 'get')).toEqual([
    'prefix',
    'order',
    'start',
    'end',
    'delimiter',
    'limit',
    'cursor',
    'r',
    'sloppy',
    'timeout',
    'values',
    'snapshot',
    'lines',
    'fromPartition',
    'toPartition',
    'salvage',
  ])
  expect(names('/v1/buckets/{bucket}', 'put', 'header')).toEqual(['if-match', 'if-none-match'])
})

test('every JSON request body has an example that its schema accepts', async () => {
  const operations = Object.values((await openApi()).paths).flatMap((item) => Object.values(item))
  const bodies = operations.flatMap(({ operationId, requestBody }) => {
    const { content } = (requestBody ?? {}) as { content?: Record<string, { schema: object; example?: object }> }
    return content?.['application/json'] ? [{ operationId, ...content['application/json'] }] : []
  })
  expect(bodies.length).toBeGreaterThan(5)
  for (const { operationId, schema, example } of bodies) {
    expect(example, operationId).toBeDefined()
    expect(Compile(schema).Check(example), operationId).toBe(true)
  }
})

describe('booleans, replica counts and modes', () => {
  const BOOLEANS = [
    'sloppy',
    'explain',
    'relaxlimits',
    'values',
    'salvage',
    'all',
    'skiplost',
    'withoutabsent',
    'quorum',
    'joined',
    'complete',
  ]
  /** The values that each kind of option must accept, and some that it must not. */
  const KINDS = [
    { names: BOOLEANS, valid: [true, false], invalid: ['yes', 2] },
    { names: ['r', 'w'], valid: [1, 2, 'one', 'quorum', 'all'], invalid: [0, 1.5, 'most', true] },
    { names: ['expectconflict'], valid: CONFLICT_MODES, invalid: ['cache'] },
    { names: ['resolve'], valid: ['newest'], invalid: ['oldest'] },
    { names: ['timeout', 'ttl', 'lease', 'wait'], valid: [5, '5s'], invalid: [true] },
  ]

  /** Returns the names that were checked, without prefix, dashes and capitals. */
  function expectTypes(schemas: readonly (readonly [name: string, schema: object])[]): Set<string> {
    const checked = new Set<string>()
    for (const [name, schema] of schemas) {
      const plain = name.toLowerCase().replaceAll(/^quorate-|-/g, '')
      const kind = KINDS.find(({ names }) => names.includes(plain))
      if (kind === undefined) continue
      const accepted = [...kind.valid, ...kind.invalid].filter((value) => Value.Check(schema, value))
      expect(accepted, name).toEqual(kind.valid)
      checked.add(plain)
    }
    return checked
  }

  test('have their types as headers and query parameters', async () => {
    const { paths } = await openApi()
    const operations = Object.values(paths).flatMap((item) => Object.values(item))
    const parameters = operations.flatMap((operation) => operation.parameters ?? [])
    const checked = expectTypes(parameters.map(({ name, schema }) => [name, schema]))
    expect(checked).toEqual(new Set(KINDS.flatMap(({ names }) => names)))
    const untyped = parameters.filter(
      ({ description = '', schema }) => description.includes('`true`') && !Value.Check(schema, true),
    )
    expect(untyped).toEqual([])
    expect(JSON.stringify(paths)).not.toContain('x-parsed')
  })

  test.for(['/v1/batch', '/v1/transactions/{bucket}'])('have their types in the operations of %s', async (path) => {
    const { content } = ((await openApi()).paths[path]?.['post']?.requestBody ?? {}) as {
      content: Record<string, { schema: FieldsSchema }>
    }
    const fields = content['application/json']?.schema.properties?.['ops']?.items?.properties ?? {}
    expect(expectTypes(Object.entries(fields))).toContain(path === '/v1/batch' ? 'w' : 'ttl')
  })

  test('have their values as response headers', async () => {
    const { paths } = await openApi()
    expect(paths['/v1/buckets/{bucket}']?.['get']?.responses['200']?.headers).toMatchObject({
      'Quorate-New-Buckets': { schema: { enum: ['lww', 'atomic', 'refuse'] } },
    })
    expect(paths['/v1/kv/{bucket}/{key}']?.['get']?.responses['200']?.headers).toMatchObject({
      'Quorate-Stale': { schema: { enum: ['?1'] } },
    })
  })

  test('keep their other spellings and their own errors on the node', async () => {
    for (const query of ['values=true', 'values=1', 'values=%3F1', 'values=TRUE&r=ONE', 'values=true&r=01'])
      expect((await app.inject(`/v1/kv/spellings?${query}`)).json(), query).toHaveProperty('items')
    expect((await app.inject('/v1/kv/spellings?r=0')).json()).toMatchObject({ code: 'bad-quorum' })
  })
})

test('a failed transaction documents its receipt', async () => {
  const { responses } = (await openApi()).paths['/v1/transactions/{bucket}']!['post']!
  for (const status of [404, 412, 503, 507]) expect(responses[status]?.headers).toHaveProperty('Quorate-Receipt')
})
