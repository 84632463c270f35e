// An entry's `etag` is a condition for a write, also if the key has no value.

import { expect, test, vi } from 'vitest'
import { startCluster } from '../../server/http/in-memory-node.ts'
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
