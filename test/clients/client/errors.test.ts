// The codes of the client's errors, and the terms in which they give advice.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { inClientTerms } from '../../../src/clients/client/session/advice.ts'
import { CLIENT_ERROR_CODES, NODE_ERROR_CODES } from '../../../src/clients/client/errors/error-codes.ts'
import { QuorateError } from '../../../src/clients/client/index.ts'
import { failureOf } from '../../../src/clients/client/operations.ts'
import { problemOfBucketDeletion, problemOfFailure } from '../../../src/server/http/errors/failures.ts'
import { PROBLEMS } from '../../../src/server/http/errors/problems.ts'
import { serve } from './served-node.ts'

const HTTP_TERMS = /\b(GET|PUT|POST|DELETE)\b|\/v1\/|quorate-|If-(None-)?Match|idempotency-key|Bearer|\{"|=true/i

test('the client knows exactly the codes of a node', () => {
  expect(NODE_ERROR_CODES).toEqual(Object.keys(PROBLEMS).sort())
})

test('the guide names exactly the codes that only the client gives', () => {
  const guide = readFileSync(`${import.meta.dirname}/../../../docs/guides/client.md`, 'utf8')
  const table = /^\| Class \|.*?\n\n/ms.exec(guide)?.[0] ?? ''
  const calls = ['cause', 'update', 'transaction', 'lock']
  const named = table.match(/(?<=`)[a-z-]+(?=`)/g)?.filter((code) => !calls.includes(code) && !(code in PROBLEMS))
  expect(named?.sort()).toEqual(CLIENT_ERROR_CODES)
})

test.for([true, false])('a refusal names calls and options instead of HTTP, with batch: %s', async (batch) => {
  const { admin, client } = await serve()
  await Promise.all([admin.counters('counter'), admin.sets('set'), admin.maps('map'), admin.atomic('atomic')])
  const db = client({ batch })
  const [plain, atomic] = [db.bucket('plain'), db.bucket('atomic')]
  await atomic.set('k', 1, { idempotencyKey: 'used' })
  const refusals: [advice: string, call: (key: string) => Promise<unknown>][] = [
    ['; use increment', (key) => db.bucket('counter').set(key, 1)],
    ['; use add and remove', (key) => db.bucket('set').set(key, 1)],
    ['; use setFields and removeFields', (key) => db.bucket('map').add(key, ['a'])],
    ['; use set or update', (key) => plain.add(key, ['a'])],
    ['db.counters or db.atomic', (key) => plain.increment(key)],
    ['call update with the new ttl', (key) => plain.touch(key, 1)],
    ['call remove or removeFields', (key) => db.bucket('set').touch(key, 1)],
    ['db.cache', (key) => plain.getOrCompute(key, () => 1)],
    ['db.atomic', (key) => plain.create(key, 1)],
    ['createBucket', (key) => db.bucket('missing', { expectConflict: 'lww' }).set(key, 1)],
    ['(deleteBucket)', () => db.createBucket('set', { conflict: 'map' })],
    ['ifMatch does not name', (key) => atomic.set(key, 1, { ifMatch: 'other' })],
    ['ifNoneMatch failed', (key) => atomic.set(key, 1, { ifNoneMatch: '*' })],
    ['ifMatch and ifNoneMatch', (key) => atomic.set(key, 1, { ifMatch: '*', ifNoneMatch: '*' })],
    ['this idempotencyKey was already used', (key) => atomic.set(key, 2, { idempotencyKey: 'used' })],
    ['must be 1 to 64', (key) => atomic.set(key, 2, { idempotencyKey: 'x'.repeat(500) })],
    ['the context is altered', (key) => plain.get(key, { context: 'AAAA' })],
    ['ttl must be', (key) => plain.set(key, 1, { ttl: '99999d' })],
    ['exceed', (key) => plain.set(key, 1, { meta: { long: 'x'.repeat(9000) } })],
    ['lacks', (key) => client({ batch, token: 'read:*' }).bucket('plain').set(key, 1)],
    ['the token option', (key) => client({ batch, token: 'wrong' }).bucket('plain').get(key)],
  ]
  for (const [advice, call] of refusals) {
    // The second key makes a batch of the two calls.
    const [result] = await Promise.allSettled([call('k'), call('other')])
    const error: unknown = result.status === 'rejected' && result.reason
    expect.assert(error instanceof QuorateError, advice)
    expect.soft(error.message).toContain(advice)
    expect.soft(error.message.replace(/\b(get|delete)\b/g, '')).not.toMatch(HTTP_TERMS)
  }
})

test('the advice on a missed quorum names the options r and w', () => {
  const diagnosis = { step: 'read', readsFor: 'delete', required: 2, primaries: [], usable: 1, lower: { r: 1, w: 1 } }
  const problem = problemOfFailure({ type: 'quorum-not-met', outcome: 'not-applied', diagnosis } as never, {})
  expect(inClientTerms(failureOf(503, problem))).toContain('It would work now with r: 1 and w: 1, but')
})

test('so do the refusals that need a fault, while the problem keeps the words of the node', () => {
  const problems = [
    problemOfBucketDeletion({ type: 'members-unreachable', members: ['node-1'] }, 'clearing'),
    ...['value-lost', 'context-not-reached'].map((type) => problemOfFailure({ type } as never, {})),
  ]
  const failures = problems.map((problem) => failureOf(PROBLEMS[problem.code].status, problem))
  expect(failures.map(inClientTerms)).toEqual([
    expect.stringMatching(/instead pass withoutAbsent: true$/),
    expect.stringContaining('overwrite the key with set,'),
    expect.stringContaining('that the context covers'),
  ])
  for (const { problem } of failures) expect(problem?.['detail']).toMatch(HTTP_TERMS)
})
