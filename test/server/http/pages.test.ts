// How the console and the API reference are served: the redirect, the policy, the files, and a node without them.

import { gunzipSync } from 'node:zlib'
import type { FastifyInstance } from 'fastify'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { startNode } from './in-memory-node.ts'

const BROWSER = {
  accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8',
  'user-agent': 'Mozilla/5.0',
}

const node = await startNode({}, afterAll)
let app: FastifyInstance
beforeAll(async () => {
  app = await buildHttpApp({ node, logger: null, allowedHosts: [] })
  // The first request may have to build the pages.
  await app.inject('/console')
})
afterAll(() => app.close())

async function filesOf(page: string): Promise<string[]> {
  const { body } = await app.inject(`/${page}`)
  return [...body.matchAll(/(?:src|href)="(\w+\/[^"]+)"/g)].map(([, file]) => `/${file}`)
}

test('a browser is sent from / to the console, and every other client gets a few lines of text', async () => {
  for (const url of ['/', '/?from=link']) {
    const { statusCode, headers } = await app.inject({ url, headers: BROWSER })
    expect([statusCode, headers.location]).toEqual([302, 'console'])
  }
  for (const headers of [
    {},
    { accept: '*/*' },
    { accept: 'application/json, text/html' },
    { accept: 'text/html, */*', 'user-agent': 'Java/17' },
  ])
    expect((await app.inject({ url: '/', headers })).body).toMatch(/^Quorate, /)
  expect((await app.inject('/console/')).headers.location).toBe('../console')
})

test('the pages need no token, but a host name that is not allowed gets none of them', async () => {
  const access = new AccessControl(hashToken, new AuditLog(recordingLogger(), () => 0))
  const guarded = await buildHttpApp({ node, logger: null, access, allowedHosts: [] })
  for (const [url, status] of Object.entries({ '/': 302, '/console': 200, '/docs': 200 })) {
    expect((await guarded.inject({ url, headers: BROWSER })).statusCode, url).toBe(status)
    expect((await app.inject({ url, headers: { ...BROWSER, host: 'rebound.example' } })).statusCode, url).toBe(403)
  }
  await guarded.close()
})

test.for(['console', 'docs'])('/%s admits scripts by a fresh nonce only, and has all its files', async (page) => {
  const [first, second] = [await app.inject(`/${page}`), await app.inject(`/${page}`)]
  const policy = String(first.headers['content-security-policy'])
  const nonce = /script-src 'nonce-([^']+)';/.exec(policy)?.[1]
  expect(first.body).toContain(`nonce="${nonce}"`)
  expect(second.body).not.toContain(nonce)
  expect(policy).toMatch(/^default-src 'none';.*frame-ancestors 'none'/)
  expect(policy + first.body).not.toMatch(/unsafe|https?:|\{\{/)
  for (const url of await filesOf(page)) {
    const plain = await app.inject(url)
    const packed = await app.inject({ url, headers: { 'accept-encoding': 'br, gzip' } })
    expect(plain.headers['cache-control'], url).toContain('immutable')
    expect(gunzipSync(packed.rawPayload).equals(plain.rawPayload), url).toBe(true)
    expect((await app.inject({ url, headers: { 'if-none-match': plain.headers.etag } })).statusCode).toBe(304)
  }
})

test('the console is under 150 kB gzipped', async () => {
  let bytes = 0
  for (const url of ['/console', ...(await filesOf('console'))])
    bytes += (await app.inject({ url, headers: { 'accept-encoding': 'gzip' } })).rawPayload.length
  expect(bytes).toBeGreaterThan(20_000)
  expect(bytes).toBeLessThan(150_000)
})

test('only built files are served', async () => {
  for (const file of ['..%2F..%2Fpackage.json', 'console.html', 'sources.sha256', 'console.000000000000.js'])
    expect((await app.inject(`/console/${file}`)).json(), file).toMatchObject({ code: 'not-found' })
})

test('a node without the files says so, and serves its API', async () => {
  for (const pages of [() => Promise.resolve(import.meta.dirname), () => Promise.reject(new Error('no bundler'))]) {
    const bare = await buildHttpApp({ node, logger: null, pages })
    expect((await bare.inject('/console')).body).toContain('npm run build')
    expect((await bare.inject('/v1/cluster')).statusCode).toBe(200)
    await bare.close()
  }
})
