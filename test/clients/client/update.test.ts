// `update` loses no acknowledged change outside atomic buckets, and applies none twice.

import { expect, onTestFinished, test, vi } from 'vitest'
import { type Bucket, type BucketOptions, createClient } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'
import { type Answer, problem, type StubNode, stubNode, success } from './stub-node.ts'

const next = (count = 0): number => count + 1

test.for(['siblings', 'lww', 'cache'] as const)('concurrent updates all count in %s', async (mode) => {
  const served = await serve()
  await served.admin[mode]('b')
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  // A merge has no siblings to work on in an `lww` bucket.
  const options = mode === 'lww' ? { merge: (counts: number[]) => Math.max(...counts) } : {}
  const handles = [1, 2, 3].map(() => served.client({ warnings: true }).bucket<number>('b', options))
  await Promise.all(handles.flatMap((handle) => [1, 2, 3, 4].map(() => handle.update('k', next))))
  expect(await handles[0]?.getEntry('k')).toMatchObject({ value: 12, siblings: [{ value: 12 }] })
  expect(warn).not.toHaveBeenCalled()
})

test('siblings that differ need a merge, and equal ones do not', async () => {
  const { admin } = await serve()
  const bucket = await admin.siblings<number>('b')
  for (const value of [1, 1]) await bucket.set('equal', value, { context: null })
  expect(await bucket.update('equal', next)).toBe(2)
  expect((await bucket.getEntry('equal')).siblings).toHaveLength(1)
  for (const value of [1, 2]) await bucket.set('k', value, { context: null })
  const refusal = { name: 'ConflictError', code: 'merge-required', outcome: 'not-applied' }
  await expect(bucket.update('k', next)).rejects.toMatchObject(refusal)
  expect(await admin.bucket<number>('b', { merge: (counts) => Math.max(...counts) }).update('k', next)).toBe(3)
})

test('the metadata stays unless the call replaces or drops it', async () => {
  const bucket = await (await serve()).admin.lww<number>('b')
  const metas = []
  for (const options of [{ meta: { a: '1' } }, {}, { meta: { b: '2' } }, { keepMeta: false }]) {
    await bucket.update('k', next, options)
    metas.push((await bucket.getEntry('k')).meta)
  }
  expect(metas).toEqual([{ a: '1' }, { a: '1' }, { b: '2' }, {}])
})

/** A bucket whose key has no value, and whose writes get `answers` in order. */
async function scripted(answers: Answer[], options: BucketOptions<number> = {}): Promise<[Bucket<number>, StubNode]> {
  const absent = { ...(success(404, 'c') as object), status: 404, body: { code: 'not-found' } }
  const node = await stubNode(({ method }) => (method === 'GET' ? absent : (answers.shift() ?? success(201, 'c'))))
  const db = createClient(node.url, { discover: false })
  onTestFinished(() => db.close())
  return [db.bucket('b', options), node]
}

test.for([
  [{ r: 1, w: 1 }, {}, 'quorum', 'quorum'],
  [{ r: 'all', w: 4 }, {}, 'all', '4'],
  [{ r: 'quorum', w: 'quorum' }, { r: 2, w: 'all' }, 'quorum', 'all'],
] as const)('with %j and the options %j, it reads %s and writes %s', async ([settings, options, r, w]) => {
  const [bucket, node] = await scripted([], options)
  node.settings = { n: 5, conflict: 'lww', ...settings }
  await bucket.update('k', next)
  const heads = [{ 'quorate-r': r }, { 'quorate-w': w, 'if-none-match': '*' }]
  expect(node.received.map(({ headers }) => headers)).toMatchObject(heads)
})

test('a conflict runs the function again, unless an attempt is in doubt', async () => {
  const conflict = problem(412, 'precondition-failed')
  const unknown = problem(503, 'quorum-not-met', { outcome: 'unknown' })
  const [bucket, node] = await scripted([conflict, unknown, conflict])
  const change = vi.fn(next)
  await expect(bucket.update('k', change)).rejects.toMatchObject({ name: 'UnavailableError', outcome: 'unknown' })
  expect(change).toHaveBeenCalledTimes(2)
  const [first, second, retry] = node.received.flatMap(({ headers }) => headers['idempotency-key'] ?? [])
  expect([second === first, retry === second]).toEqual([false, true])
})
