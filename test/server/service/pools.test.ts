// What a token with a rate leaves to others, through HTTP, the Redis port and the Node client on three nodes.

import { hash } from 'node:crypto'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { createClient } from '../../../src/clients/client/index.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { KvService } from '../../../src/server/service/kv-service.ts'
import { FEED_READERS_MAX } from '../../../src/server/service/limits.ts'
import { RATE_MAX, TokenRate } from '../../../src/server/service/token-rate.ts'
import { TenantShares } from '../../../src/support/tenant-shares.ts'
import { InMemoryPorts } from '../resp/in-memory-ports.ts'

const access = new AccessControl((token) => token, undefined, NODE_EVENT_LOOP)
access.setTokens([
  { name: 'ops', hash: 'ops', scopes: ['admin'] },
  ...['acme', 'globex', 'initech'].map((name) => ({ name, hash: name, scopes: ['write:*'], rate: RATE_MAX })),
])
let ports: InMemoryPorts

beforeAll(async () => {
  ports = await InMemoryPorts.start()
  await ports.nodes[0]!.putBucket('b', { conflict: 'atomic', changesSeconds: 60 })
})
afterAll(() => ports[Symbol.asyncDispose]())

async function redis(token: string, node = 0) {
  const client = await ports.connect(node, { access })
  await client.send('AUTH', token)
  return client
}

test('a tenant’s feed readers leave places for others, and closing one frees its place', () => {
  const { watchers } = new KvService(ports.nodes[0]!, undefined, access)
  onTestFinished(() => watchers.drain())
  const follow = (token: string, isBrief = false) =>
    watchers.follow({ principal: access.authenticate(token), bucket: 'b', isBrief })
  const fill = (token: string) =>
    Array.from({ length: FEED_READERS_MAX }, () => follow(token)).filter((feed) => feed.type === 'open')
  const feeds = fill('acme')
  expect(feeds).toHaveLength(64)
  expect(follow('acme')).toMatchObject({ detail: expect.stringMatching(/token "acme" .* its 64 readers/) as unknown })
  feeds[0]!.close()
  expect([fill('acme').length, fill('globex').length, fill('ops').length]).toEqual([1, 43, 149])
  expect([follow('acme', true).type, follow('ops', true).type]).toEqual(['open', 'open'])
})

test('the client’s watch and feed go on while its token has no place to wait', async () => {
  const options = { node: ports.nodes[0]!, access, host: '127.0.0.1', port: 0, logger: null }
  const http = await createHttpServer({ ...options, limits: { watchersMax: 4 } })
  onTestFinished(() => http.close(0).then(() => {}))
  const headers = { authorization: 'Bearer acme', accept: 'text/event-stream' }
  const streams = [await fetch(`${http.address}/v1/changes/b`, { headers })]
  using held = vi.spyOn(TokenRate.prototype, 'holdRefusal')
  for (const path of ['kv/b/k/watch', 'changes/b']) streams.push(await fetch(`${http.address}/v1/${path}`, { headers }))
  expect(streams.map(({ status }) => status)).toEqual([200, 429, 429])
  // Callers that ask again at once would otherwise load the node with refusals.
  expect(held).toHaveBeenCalledTimes(2)
  const db = createClient(http.address, { token: 'acme', discover: false, warnings: false })
  onTestFinished(() => db.close())
  const bucket = db.bucket<string>('b')
  const followers = [bucket.watch('k', { wait: '60s' }), bucket.changes({ wait: '60s' })]
  for (const follower of followers) await follower.next()
  const next = followers.map((follower) => follower.next())
  await bucket.set('k', 'changed')
  for (const result of await Promise.all(next)) expect(JSON.stringify(result.value)).toContain('changed')
  await streams[0]!.body!.cancel()
})

test('a tenant’s snapshots count together, through whichever node it takes them', async () => {
  // A share of one spares the test 128 snapshots.
  const rule = vi.spyOn(TenantShares.prototype, 'hasRoom').mockImplementation(function (this: TenantShares, tenant) {
    return this.heldBy(tenant) === 0
  })
  onTestFinished(() => rule.mockRestore())
  const services = ports.nodes.map((node) => new KvService(node, undefined, access))
  const take = (token: string, at: number) =>
    services[at]!.snapshots.take({ principal: access.authenticate(token), buckets: ['b'] })
  expect((await take('acme', 2)).type).toBe('taken')
  expect(await take('acme', 1)).toMatchObject({ type: 'no-snapshot', obstacle: 'token-share' })
  expect([(await take('globex', 1)).type, (await take('ops', 1)).type]).toEqual(['taken', 'taken'])
})

test.each([
  ['on its client’s node', 'acme', [0]],
  ['at its key’s primary replica', 'globex', [1, 'k']],
])('a tenant’s endless script %s is charged and then refused, while other scripts run', async (_, token, keys) => {
  const [tenant, other] = [await redis(token), await redis('initech')]
  const charge = vi.spyOn(access.rateOf(access.authenticate(token))!, 'charge')
  const replies = []
  do replies.push(await tenant.send('EVAL', 'while 1 do end', ...keys))
  while (replies.length < 8 && String(replies.at(-1)).includes('was stopped'))
  expect(replies.at(-1)).toMatch(new RegExp(`^-TRYAGAIN the token "${token}" .* wait \\d+ s; nothing was written`))
  expect(Math.max(...charge.mock.calls.map(([cost]) => cost))).toBeGreaterThan(1000)
  for (const client of [tenant, other]) expect(await client.send('EVAL', 'return 7', ...keys)).toBe(':7')
})

test('a tenant’s SCRIPT FLUSH drops only its own scripts', async () => {
  const [tenant, other] = [await redis('initech'), await redis('ops')]
  const shas = [hash('sha1', 'return 1'), hash('sha1', 'return 2')]
  await tenant.send('SCRIPT', 'LOAD', 'return 1')
  await other.send('SCRIPT', 'LOAD', 'return 2')
  await tenant.send('SCRIPT', 'FLUSH')
  expect(await other.send('SCRIPT', 'EXISTS', ...shas)).toEqual(['*2', ':0', ':1'])
})
