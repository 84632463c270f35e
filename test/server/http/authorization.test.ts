// Tokens and scopes over HTTP. The routes and the batch operations are taken from the OpenAPI document, so new ones are
// covered without a change here.

import { once } from 'node:events'
import { connect } from 'node:net'
import { fastify } from 'fastify'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { withoutReferences } from '../../../scripts/harness/openapi.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { refusalOfAccess } from '../../../src/server/http/guards/authorization.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AUDIT_WINDOW_MS, AuditLog } from '../../../src/server/service/audit-log.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { exchange, isWhole, statusOf } from './exchange.ts'
import { startNode } from './in-memory-node.ts'

/** Each scope, and the permissions that it grants on the bucket `mine`. */
const GRANTS: Readonly<Record<string, readonly string[]>> = {
  'read:mine': ['read'],
  'read:*': ['read'],
  'write:mine': ['read', 'write'],
  'write:m*': ['read', 'write'],
  'write:theirs': [],
  monitor: ['monitor'],
  admin: ['read', 'write', 'monitor', 'admin'],
}
const tokenOf = (scope: string): string => `secret-of-${scope}`

interface Route {
  readonly method: string
  readonly path: string
  readonly permission: string
  readonly operation: { security: unknown; responses: object; requestBody?: object }
}

const node = await startNode({}, afterAll)
const logger = recordingLogger()
let server: HttpServer
let routes: Route[]

beforeAll(async () => {
  let nowMs = 0
  const access = new AccessControl(hashToken, new AuditLog(logger, () => (nowMs += AUDIT_WINDOW_MS)))
  access.setTokens(
    Object.keys(GRANTS).map((scope) => ({ name: scope, hash: hashToken(tokenOf(scope)), scopes: [scope] })),
  )
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, access })
  const { paths } = withoutReferences<{
    paths: Record<string, Record<string, Route['operation'] & { 'x-permission': string }>>
  }>((await ask('GET', '/openapi.json', null)).text)
  routes = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]) => ({
      method: method.toUpperCase(),
      path,
      permission: operation['x-permission'],
      operation,
    })),
  )
})
afterAll(() => server.close(0))

async function ask(method: string, path: string, token: string | null, body?: object) {
  const response = await fetch(server.address + path, {
    method,
    headers: { 'content-type': 'application/json', ...(token !== null && { authorization: `Bearer ${token}` }) },
    ...(body && { body: JSON.stringify(body) }),
  })
  return { status: response.status, headers: response.headers, text: await response.text() }
}

function visit({ method, path }: Route, token: string | null, bucket = 'mine') {
  const target = path.replace('{bucket}', bucket).replaceAll(/\{\w+\}/g, 'x')
  return ask(method, target, token, ['PUT', 'POST', 'PATCH'].includes(method) ? {} : undefined)
}

test('the permissions follow from what a route touches', () => {
  const declared = (permission: string): string[] =>
    routes.filter((route) => route.permission === permission).map(({ path }) => path)
  expect(declared('open').toSorted()).toEqual(['/healthz', '/openapi.json', '/readyz'])
  expect(declared('authenticated')).toEqual(expect.arrayContaining(['/v1/cluster', '/v1/ring', '/v1/whoami']))
  expect(declared('monitor')).toEqual(
    expect.arrayContaining(['/metrics', '/v1/stats', '/v1/hints', '/v1/transfers', '/v1/repair']),
  )
  for (const { method, path, permission, operation } of routes) {
    const isRead = method === 'GET' || method === 'HEAD' || path === '/v1/changes/{bucket}'
    if (path.includes('{bucket}') && isRead) expect(permission, path).toBe('read')
    else if (path === '/v1/transactions/{bucket}') expect(permission).toBe('read')
    // These span buckets, so the service authorizes each of them.
    else if (path.startsWith('/v1/snapshots')) expect(permission).toBe('authenticated')
    else if (!isRead && path !== '/v1/batch')
      expect(permission, path).toBe(path.startsWith('/v1/kv/') ? 'write' : 'admin')
    expect(operation.security, path).toEqual(permission === 'open' ? [] : [{ token: [] }])
    expect('401' in operation.responses, path).toBe(permission !== 'open')
  }
})

test('every route, with no token, a wrong one and each scope', async () => {
  for (const route of routes) {
    const name = `${route.method} ${route.path}`
    for (const token of [null, 'wrong', '', hashToken(tokenOf('admin'))]) {
      const { status, headers } = await visit(route, token)
      expect(status, name).toBe(route.permission === 'open' ? 200 : 401)
      if (status === 401) expect(headers.get('www-authenticate'), name).toMatch(/^Bearer /)
    }
    for (const [scope, granted] of Object.entries(GRANTS)) {
      const { status } = await visit(route, tokenOf(scope))
      if (['open', 'authenticated', ...granted].includes(route.permission))
        expect([401, 403, 500], `${name} with ${scope}`).not.toContain(status)
      else expect(status, `${name} with ${scope}`).toBe(403)
    }
  }
})

test('every batch operation, with no token, a wrong one and each scope', async () => {
  const schema = JSON.stringify(routes.find(({ path }) => path === '/v1/batch')?.operation.requestBody)
  const names = JSON.parse(/"op":\{[^}]*"enum":(\[.*?\])/.exec(schema)?.[1] ?? '') as string[]
  expect(names).toEqual(expect.arrayContaining(['get', 'put', 'delete']))
  const fields: Record<string, object> = { put: { text: 'v' }, touch: { ttl: 60 }, update: { add: ['a'] } }
  const ops = names.map((op) => ({ op, bucket: 'mine', key: op, ...fields[op] }))
  for (const token of [null, 'wrong']) expect((await ask('POST', '/v1/batch', token, { ops })).status).toBe(401)
  for (const [scope, granted] of Object.entries(GRANTS)) {
    const asked = node.asked.length
    const { results } = JSON.parse((await ask('POST', '/v1/batch', tokenOf(scope), { ops })).text) as {
      results: { status: number }[]
    }
    const allowed = names.filter((op) => granted.includes(op === 'get' ? 'read' : 'write'))
    expect(
      names.filter((_, index) => results[index]?.status !== 403),
      scope,
    ).toEqual(allowed)
    expect(node.asked.length - asked, scope).toBe(allowed.length)
  }
})

test('a token for one bucket learns nothing of another', async () => {
  const admin = tokenOf('admin')
  expect((await ask('PUT', '/v1/buckets/payroll', admin, { n: 2, r: 1, w: 1 })).status).toBe(200)
  expect((await ask('PUT', '/v1/buckets/mine', admin, {})).status).toBe(200)
  expect((await ask('PUT', '/v1/kv/payroll/x', admin, { salary: 1 })).status).toBe(201)
  const token = tokenOf('write:mine')
  const seen = ({ status, headers, text }: Awaited<ReturnType<typeof ask>>, bucket: string): string =>
    JSON.stringify([status, [...headers].filter(([name]) => name !== 'date'), text]).replaceAll(bucket, '')
  for (const route of routes) {
    if (!route.path.includes('{bucket}')) expect((await visit(route, token)).text, route.path).not.toContain('payroll')
    else {
      // The answer for a bucket that exists equals that for one that does not, also where the request is malformed.
      for (const variant of [route, { ...route, method: 'PATCH' }, { ...route, path: `${route.path}?x=%ff` }])
        expect(seen(await visit(variant, token, 'payroll'), 'payroll')).toBe(
          seen(await visit(variant, token, 'nothing'), 'nothing'),
        )
    }
  }
  for (const path of ['/v1/buckets', '/v1/buckets?all=true']) {
    const { buckets } = JSON.parse((await ask('GET', path, token)).text) as { buckets: { name: string }[] }
    expect(buckets.map(({ name }) => name)).toEqual(['mine'])
  }
  const batch = (bucket: string) => ask('POST', '/v1/batch', token, { ops: [{ op: 'get', bucket, key: 'x', r: 3 }] })
  expect(seen(await batch('payroll'), 'payroll')).toBe(seen(await batch('nothing'), 'nothing'))
})

test('a PUT of settings needs only the read scope if it would change nothing', async () => {
  const put = async (scope: string, body: object, bucket = 'same'): Promise<number> =>
    (await ask('PUT', `/v1/buckets/${bucket}`, tokenOf(scope), body)).status
  expect(await put('read:*', { conflict: 'siblings' })).toBe(403)
  expect(await put('admin', { preset: 'cache', ttlSeconds: 600 })).toBe(200)
  const before = node.getBucket('same')
  for (const same of [{}, { preset: 'cache' }, { conflict: 'lww', ttlSeconds: '10m' }]) {
    expect([await put('read:*', same), await put('read:mine', same)]).toEqual([200, 403])
  }
  for (const other of [{ ttlSeconds: 60 }, { preset: 'locks' }, { preset: 'none' }, { n: 2 }, { tll: 600 }, []])
    expect(await put('read:*', other), JSON.stringify(other)).toBe(403)
  const headers = { authorization: `Bearer ${tokenOf('read:*')}`, 'if-none-match': '*' }
  const body = Buffer.from('{"ttlSeconds": 60}')
  expect((await fetch(`${server.address}/v1/buckets/same`, { method: 'PUT', headers, body })).status).toBe(412)
  expect(node.getBucket('same')).toEqual(before)
})

test('a scope applies to the decoded name of the bucket', async () => {
  const token = tokenOf('write:mine')
  expect((await ask('PUT', '/v1/kv/%6Dine/encoded', token, {})).status).toBe(201)
  for (const bucket of ['mine%2F..%2Ftheirs', 'mine%00', 'MINE', '*'])
    expect((await ask('GET', `/v1/kv/${bucket}/k`, token)).status, bucket).toBe(403)
})

test('a path without a route, and a HEAD, need a token too', async () => {
  expect((await ask('GET', '/v1/nothing', null)).status).toBe(401)
  expect((await ask('GET', '/v1/nothing', tokenOf('monitor'))).status).toBe(404)
  expect((await ask('HEAD', '/metrics', tokenOf('read:*'))).status).toBe(403)
  expect((await ask('HEAD', '/healthz', null)).status).toBe(200)
})

test('the scheme is case-insensitive, and other schemes and a second token are refused', async () => {
  const token = tokenOf('admin')
  const status = async (headers: string): Promise<number> =>
    statusOf(await exchange(server.port, `GET /v1/whoami HTTP/1.1\r\nHost: x\r\n${headers}\r\n\r\n`, isWhole))
  expect(await status(`authorization: bEARER   ${token}`)).toBe(200)
  expect(await status(`Authorization: Basic ${token}`)).toBe(401)
  expect(await status(`Authorization: Bearer ${token}\r\nAuthorization: Bearer x`)).toBe(401)
})

test.each(['PUT /v1/kv/mine/k', 'PUT /v1/buckets/mine', 'POST /v1/batch'])(
  '%s is refused before its body is sent',
  async (line) => {
    for (const expectation of ['', 'Expect: 100-continue\r\n']) {
      const head = `${line} HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n${expectation}`
      expect(statusOf(await exchange(server.port, `${head}\r\n`, isWhole))).toBe(401)
      if (line.startsWith('PUT'))
        expect(
          statusOf(await exchange(server.port, `${head}Authorization: Bearer ${tokenOf('monitor')}\r\n\r\n`, isWhole)),
        ).toBe(403)
    }
  },
)

test('a token sees only the hot keys of buckets that it may read, and monitor sees none', async () => {
  const keys = ['theirs', 'mine', 'mine'].map((bucket, i) => ({
    bucket,
    key: `k${i}`,
    readsPerSecond: 1,
    writesPerSecond: 0,
  }))
  vi.spyOn(node.status, 'hotKeys').mockResolvedValue({ keys, unreported: [] })
  const seenBy = async (scope: string, query = ''): Promise<unknown> =>
    (JSON.parse((await ask('GET', `/v1/hot-keys${query}`, tokenOf(scope))).text) as { keys: unknown }).keys
  expect(await seenBy('admin')).toEqual(keys)
  expect(await seenBy('read:mine')).toEqual(keys.slice(1))
  expect(await seenBy('read:mine', '?limit=1')).toEqual([keys[1]])
  expect(await seenBy('monitor')).toEqual([])
  expect((await ask('GET', '/v1/hot-keys?limit=501', tokenOf('admin'))).status).toBe(400)
})

function accessFor(...scopes: string[]): AccessControl {
  const access = new AccessControl(hashToken, new AuditLog(recordingLogger(), () => 0))
  access.setTokens(scopes.map((scope) => ({ name: scope, hash: hashToken(tokenOf(scope)), scopes: [scope] })))
  return access
}

test.each(['/v1/kv/mine/k', '/v1/buckets/mine'])(
  'a token that is revoked while the body of PUT %s arrives is refused',
  async (path) => {
    const access = accessFor('admin')
    const own = await createHttpServer({ node: await startNode(), host: '127.0.0.1', port: 0, logger: null, access })
    const socket = connect(own.port, '127.0.0.1')
    const headers = `Host: x\r\nAuthorization: Bearer ${tokenOf('admin')}\r\nContent-Length: 2\r\nExpect: 100-continue`
    socket.write(`PUT ${path} HTTP/1.1\r\n${headers}\r\n\r\n`)
    expect(statusOf(String(await once(socket, 'data')))).toBe(100)
    access.setTokens([])
    socket.write('{}')
    expect(statusOf(String(await once(socket, 'data')))).toBe(401)
    socket.destroy()
    await own.close(0)
  },
)

test('a route that declares no permission requires admin', async () => {
  const access = accessFor('admin', 'write:*', 'monitor')
  const app = fastify().get('/new/:bucket', (request) => refusalOfAccess(access, request)?.code ?? 'allowed')
  const verdict = async (scope: string): Promise<string> =>
    (await app.inject({ url: '/new/mine', headers: { authorization: `Bearer ${tokenOf(scope)}` } })).body
  const verdicts = await Promise.all(['nobody', 'write:*', 'monitor', 'admin'].map(verdict))
  expect(verdicts).toEqual(['unauthenticated', 'forbidden', 'forbidden', 'allowed'])
})

test('whoami shows the name and scopes of the token', async () => {
  expect(JSON.parse((await ask('GET', '/v1/whoami', tokenOf('write:m*'))).text)).toEqual({
    name: 'write:m*',
    scopes: ['write:m*'],
    authentication: true,
  })
})

test('administrative and refused calls are logged with the name of the token, and no token or key is', async () => {
  expect(logger.text()).not.toContain('secret-of-')
  logger.lines.length = 0
  await ask('GET', '/v1/kv/mine/a-key', tokenOf('admin'))
  await ask('POST', '/v1/cluster/members/node-9/remove', tokenOf('admin'), {})
  await ask('GET', '/v1/kv/theirs/a-key', tokenOf('read:mine'))
  await ask('POST', '/v1/batch', tokenOf('read:mine'), { ops: [{ op: 'delete', bucket: 'mine', key: 'a-key' }] })
  await ask('GET', '/v1/kv/mine/a-key?token=secret-of-x', 'secret-of-nobody')
  expect(logger.lines).toMatchObject([
    { audit: 'administrative', tokenName: 'admin', member: 'node-9', client: '127.0.0.1' },
    { audit: 'refused', tokenName: 'read:mine', operation: 'GET /v1/kv/:bucket/:key', bucket: 'theirs' },
    { audit: 'refused', tokenName: 'read:mine', operation: 'delete', bucket: 'mine' },
    { audit: 'refused', tokenName: null },
  ])
  expect(logger.text()).not.toMatch(/secret-of-|a-key/)
})
