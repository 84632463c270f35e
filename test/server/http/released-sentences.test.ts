// Released clients match these parts of a node's messages, so their words must not change. The patterns are copies of
// theirs. `test/system/scenarios/cluster/status/overview.test.ts` and `test/server/resp/refusals.test.ts` have those that
// released members match.

import { expect, test } from 'vitest'
import { QuorateError } from '../../../src/clients/client/index.ts'
import { problemOfBucketDeletion, problemOfFailure } from '../../../src/server/http/errors/failures.ts'
import { serve } from '../../clients/client/served-node.ts'

test('a refused expiry has the sentence after which they read the key again, and a field for later clients', async () => {
  const { admin, port } = await serve()
  await admin.atomic('b')
  const post = async (path: string, op: object): Promise<unknown> => {
    const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' }
    const body = JSON.stringify({ ops: [{ op: 'put', key: 'k', text: 'v', expiresAt: 1_000_000_000_000, ...op }] })
    return (await fetch(`http://127.0.0.1:${port}/v1/${path}`, { method: 'POST', headers, body })).json()
  }
  const refusal = (pattern: RegExp): object => ({
    code: 'bad-request',
    invalid: 'expiry',
    detail: expect.stringMatching(pattern) as unknown,
  })
  expect(await post('batch', { bucket: 'b' })).toMatchObject({
    results: [refusal(/^the expiry must be in the future/)],
  })
  expect(await post('transactions/b', {})).toMatchObject(refusal(/^operation 0: the expiry must be in the future/))
})

test('refusals have the phrases that they replace with the names of their own calls', async () => {
  const { admin, client } = await serve()
  await Promise.all([admin.sets('set'), admin.atomic('atomic')])
  const [plain, atomic] = [admin.bucket('plain'), admin.bucket('atomic')]
  await atomic.set('k', 1, { idempotencyKey: 'used' })
  const phrases: [string | RegExp, () => Promise<unknown>][] = [
    ['use a bucket with conflict=counter or conflict=atomic', () => plain.increment('k')],
    ['send an update with the new TTL, such as {"remove": []}', () => admin.bucket('set').touch('k', 1)],
    ['read the key and write it back with its context and the new TTL', () => plain.touch('k', 1)],
    ['create one with {"preset": "cache"}, or read without a lease', () => plain.getOrCompute('k', () => 1)],
    ['create it with PUT /v1/buckets/{bucket}', () => admin.bucket('new', { expectConflict: 'lww' }).set('k', 1)],
    [/\(DELETE \/v1\/buckets\/\{bucket\}, or .*\)$/, () => admin.createBucket('set', { conflict: 'map' })],
    [' (`latest` works on PUT and DELETE only)', () => plain.get('k', { context: 'AAAA' })],
    ['send a valid one as "Authorization: Bearer <token>"', () => client({ token: 'wrong' }).bucket('b').get('k')],
    ['; GET /v1/whoami lists its scopes', () => client({ token: 'read:*' }).bucket('b').set('k', 1)],
    [/^If-Match/, () => atomic.set('k', 1, { ifMatch: 'other' })],
    [/^If-None-Match: \*/, () => atomic.set('k', 1, { ifNoneMatch: '*' })],
    [/\bIdempotency-Key\b/, () => atomic.set('k', 2, { idempotencyKey: 'used' })],
  ]
  for (const [phrase, call] of phrases) {
    const error = await call().catch((thrown: unknown) => thrown)
    expect.assert(error instanceof QuorateError, String(phrase))
    expect.soft(error.problem?.['detail']).toMatch(phrase)
  }
})

test('so do the refusals that need a fault', () => {
  const detailOf = (failure: object): string => problemOfFailure(failure as never, {}).detail
  const noQuorum = { type: 'quorum-not-met', operation: 'write', required: 2, acknowledged: 0, replicas: [] }
  expect(detailOf({ ...noQuorum, outcome: 'not-applied' })).toContain('; nothing was written')
  expect(detailOf({ type: 'value-lost' })).toContain('overwrite the key with Quorate-Context: latest')
  const absent = problemOfBucketDeletion({ type: 'members-unreachable', members: ['node-1'] }, 'clearing')
  expect(absent.detail).toMatch(/add \?withoutAbsent=true \(.*\)$/)
})
