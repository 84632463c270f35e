// While a member is missing, each front end says which, and advises only what its caller can do.

import { expect, onTestFinished, test, vi } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { SessionBucket } from '../../../src/clients/adapters/session-bucket.ts'
import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { problemOfFailure } from '../../../src/server/http/errors/failures.ts'
import { serve } from '../../clients/client/served-node.ts'
import { startCluster } from './in-memory-node.ts'

/** A cluster of three with the key `k` in each bucket, of which `node-2` has then stopped, or also `node-1`. */
async function outage(buckets: Record<string, Partial<BucketSettings>>, stopped = 1) {
  const [node, ...others] = await startCluster()
  const app = await buildHttpApp({ node, logger: null })
  onTestFinished(() => app.close())
  for (const [name, settings] of Object.entries(buckets)) {
    expect((await node.putBucket(name, settings)).type).toBe('ok')
    await app.inject({ method: 'PUT', url: `/v1/kv/${name}/k?w=all`, payload: '1' })
  }
  for (const other of others.slice(-stopped)) await other.lifecycle.stop()
  await vi.waitUntil(() => node.status.peers().filter(({ reachable }) => !reachable).length === stopped)
  return { node, app }
}

test('the advice names the quorum where the request has it', async () => {
  const { app } = await outage({ b: {} })
  const adviceOf = (detail: string) => /It would work now with (.*)/.exec(detail)?.[1]
  const advice = async (url: string, headers = {}) =>
    adviceOf((await app.inject({ url, headers })).json<{ detail: string }>().detail)
  for (const url of ['/v1/kv/b/k?', '/v1/kv/b?', '/v1/kv/b?values=true&']) {
    expect(await advice(url, { 'quorate-r': 'all' })).toBe('the header Quorate-R: 2')
    expect(await advice(`${url}r=all`)).toBe('?r=2')
    expect(await advice(`${url}r=all`, { 'quorate-r': 'all' })).toBe('?r=2 and the header Quorate-R: 2')
    expect((await app.inject(`${url}r=2`)).statusCode).toBe(200)
  }
  const batch = async (fields: object) => {
    const ops = [{ op: 'get', bucket: 'b', key: 'k', ...fields }]
    const answer = await app.inject({ method: 'POST', url: '/v1/batch?r=all', payload: { ops } })
    return answer.json<{ results: [{ status: number; detail: string }] }>().results[0]
  }
  for (const fields of [{}, { r: 3 }]) expect(adviceOf((await batch(fields)).detail)).toBe('"r": 2 in the operation')
  expect((await batch({ r: 2 })).status).toBe(200)
})

test('a delete by prefix is told to leave out a quorum that it has raised', async () => {
  const { app } = await outage({ b: {} })
  const remove = (more: string) => app.inject({ method: 'DELETE', url: `/v1/kv/b?prefix=k${more}` })
  for (const raised of ['&r=all', '&w=all']) expect((await remove(raised)).body).toContain('is back. Leave them out')
  expect((await remove('')).statusCode).toBe(200)
})

test.each([
  [{}, 1],
  [{}, 2],
  [{ w: 'one' }, 1],
  [{ w: 'all' }, 1],
] as const)('with %o and %i stopped, only a read that is not strict may be out of date', async (settings, stopped) => {
  const { app } = await outage({ b: settings }, stopped)
  const { headers } = await app.inject(`/v1/kv/b/k?r=${3 - stopped}`)
  const isStrict = String(headers['quorate-receipt']).includes('"strict"')
  for (const url of ['/v1/kv/b/k?r=all', '/v1/kv/b?r=all'])
    expect((await app.inject(url)).body.includes('the answer may be out of date'), url).toBe(!isStrict)
})

test('an unknown outcome names the idempotency key if the write takes one', async () => {
  const { node } = await outage({ plain: { sloppy: false }, atomic: { conflict: 'atomic' } }, 2)
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('2') }
  const detailOf = async (method: 'put' | 'delete', bucket: string, sent = {}): Promise<string> => {
    const failure = await node.coordinator[method]({ bucket, key: 'k', timeoutMs: 500, r: 1, content })
    return problemOfFailure({ ...failure, outcome: 'unknown' } as never, sent).detail
  }
  expect(await detailOf('put', 'plain')).toContain('twice unless both attempts have the same Idempotency-Key. ')
  expect(await detailOf('put', 'plain', { isOperation: true })).toContain('the same idempotencyKey. ')
  expect(await detailOf('delete', 'atomic')).toContain('Idempotency-Key')
  expect(await detailOf('delete', 'plain')).toContain('a retry may apply it twice. ')
})

test('a client is told of its options, and an adapter of none', async () => {
  const { node } = await outage({ b: { r: 'all' } })
  const { client } = await serve('siblings', node)
  const messageOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'it succeeded', String)
  const ofClient = [true, false].map(async (batch) => {
    const bucket = client({ batch, timeout: '1500ms' }).bucket('b')
    const calls = [bucket.has('k'), bucket.has('other'), bucket.keys().next()]
    for (const message of await Promise.all(calls.map(messageOf))) expect(message).toMatch(/work now with r: 2$/m)
    expect(await bucket.has('k', { r: 2, timeout: '20s' })).toBe(true)
  })
  const options = { client: client({ timeout: '1500ms' }), bucket: 'b' }
  const sessions = new SessionBucket(options, 1000)
  const keyv = new KeyvQuorate(options)
  const calls = [sessions.load('id'), sessions.destroy('id'), sessions.ids().next(), keyv.get('k'), keyv.delete('key')]
  const [messages] = await Promise.all([Promise.all(calls.map(messageOf)), ...ofClient])
  for (const message of messages) expect(message).toMatch(/node-2 is unreachable(; nothing was written)?$/m)
})

test.each([
  ['DELETE', '/v1/buckets/b'],
  ['POST', '/v1/buckets/b/clear'],
] as const)('%s %s advises withoutAbsent only if that works', async (method, url) => {
  for (const stopped of [1, 2]) {
    const { app } = await outage({ b: {} }, stopped)
    const { code, detail } = (await app.inject({ method, url })).json<{ code: string; detail: string }>()
    expect(code).toBe('members-unreachable')
    expect(detail).toMatch(/node-2 (is|are) unreachable.* Repeat the request when .*node-2 (is|are) back/)
    const { statusCode } = await app.inject({ method, url: `${url}?withoutAbsent=true` })
    expect([detail.includes('?withoutAbsent=true'), statusCode]).toEqual(stopped === 1 ? [true, 204] : [false, 503])
  }
})

test('a refused removal counts each partition once, and says what is wrong with the other member', async () => {
  const { app } = await outage({ three: {}, two: { n: 2 } }, 2)
  const answer = await app.inject({ method: 'POST', url: '/v1/cluster/members/node-2/remove', payload: {} })
  const detail = expect.stringMatching(/^16 partitions would lose .*, because node-1 is unreachable;/) as string
  expect(answer.json()).toMatchObject({ code: 'quorum-at-risk', partitions: 16, detail })
})
