// An entry's `etag` is a condition for a write, also if the key has no value.

import { expect, onTestFinished, test, vi } from 'vitest'
import { startCluster } from '../../server/http/in-memory-node.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { repeatingProxy } from './repeating-proxy.ts'
import { serve } from './served-node.ts'

const FAILED = { code: 'precondition-failed', outcome: 'not-applied' }

test.for(['atomic', 'siblings', 'lww'] as const)(
  'a null ifMatch requires a key without a value in %s',
  async (mode) => {
    const { admin } = await serve()
    const bucket = await admin[mode]('b')
    const absent = { ifMatch: (await bucket.getEntry('k')).etag }
    expect(absent.ifMatch).toBeNull()
    expect(await bucket.delete('k', absent)).toBe(false)
    const writes = await Promise.allSettled([1, 2, 3].map((value) => bucket.set('k', value, absent)))
    expect(writes).toMatchObject([{ status: 'fulfilled' }, { reason: FAILED }, { reason: FAILED }])
    await expect(bucket.delete('k', absent)).rejects.toMatchObject(FAILED)
    const batched = await Promise.allSettled([bucket.delete('k', absent), bucket.set('other', 1, absent)])
    expect(batched).toMatchObject([{ reason: FAILED }, { status: 'fulfilled' }])
    expect(await bucket.get('k')).toBe(1)
    expect(await bucket.delete('k', { ifMatch: (await bucket.getEntry('k')).etag })).toBe(true)
    expect(await bucket.set('k', 4, { ifMatch: (await bucket.getEntry('k')).etag })).toMatchObject({ created: true })
  },
)

test('only a condition with an R or W below a majority warns, also where exact ones are not strict', async () => {
  const served = await serve('siblings', (await startCluster())[0])
  const db = served.client({ warnings: true })
  const quorums = { exact: {}, 'low-r': { r: 1 }, 'low-w': { w: 1 }, failing: { r: 1 } } as const
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  for (const [name, quorum] of Object.entries(quorums)) {
    const bucket = await db.cache(name)
    if (name === 'failing') await expect(bucket.delete('k', { ifMatch: 'x', ...quorum })).rejects.toMatchObject(FAILED)
    else await bucket.set('k', 1, { ifNoneMatch: '*', ...quorum })
  }
  await db.bucket<number>('exact').update('k', (count = 0) => count + 1)
  const warned = warn.mock.calls.map(([message]) => /^bucket '(.+)' has checked a condition/.exec(String(message))?.[1])
  expect(warned).toEqual(['low-r', 'low-w', 'failing'])
})

test.for(['siblings', 'lww'] as const)(
  'the only writer of a key passes in %s although answers are lost',
  async (mode) => {
    const { port } = await serve()
    const lost: string[] = []
    const inDoubt = new Set<string>()
    // Each write loses its first answer, whether the client retries the writes of a batch together or singly.
    const url = await repeatingProxy(port, async (forward, ops) => {
      const answer = await forward()
      const firstAttempts = ops.map(({ key }) => key).filter((key) => !inDoubt.has(key))
      lost.push(...firstAttempts)
      for (const key of firstAttempts) inDoubt.add(key)
      if (firstAttempts.length > 0) throw new Error('the answer is lost')
      for (const { key } of ops) inDoubt.delete(key)
      return answer
    })
    const db = createClient(url, { token: 'admin', discover: false, timeout: '30s', warnings: false })
    onTestFinished(() => db.close())
    const bucket = await db[mode]('b')
    const created = await bucket.set('k', 1, { ifNoneMatch: '*' })
    expect(created.created).toBe(true)
    const { etag } = await bucket.set('k', 2, { ifMatch: created.etag })
    expect(await bucket.getEntry('k')).toMatchObject({ value: 2, etag })
    expect(await bucket.delete('k', { ifMatch: etag })).toBe(true)
    const batch = await Promise.all(['k', 'other'].map((key) => bucket.set(key, 3, { ifNoneMatch: '*' })))
    expect(batch).toMatchObject([{ created: true }, { created: true }])
    expect(await bucket.getMany(['k', 'other'])).toEqual([3, 3])
    expect(lost.toSorted()).toEqual(['k', 'k', 'k', 'k', 'other'])

    // The first attempt is refused too, but the client cannot know that.
    const unknown = { name: 'UnavailableError', outcome: 'unknown' }
    await expect(bucket.set('k', 4, { ifMatch: etag })).rejects.toMatchObject(unknown)
    await expect(bucket.delete('k', { ifMatch: etag })).rejects.toMatchObject(unknown)
  },
)
