// An entry's `etag` is a condition for a write, also if the key has no value.

import { expect, test, vi } from 'vitest'
import { createClient } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'
import { problem, RECEIPT, stubNode, success } from './stub-node.ts'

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

test.for(['eventual', 'strict', 'linearizable'])(
  'only an eventual condition warns, with a %s receipt',
  async (kind) => {
    const failed = problem(412, 'precondition-failed', {}, { 'quorate-receipt': RECEIPT.replace('strict', kind) })
    await using db = createClient((await stubNode(failed, success(201, 'c', undefined, kind))).url)
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    await expect(db.bucket('failing').delete('k', { ifMatch: 'x' })).rejects.toMatchObject(FAILED)
    await db.bucket('passing').set('k', 1, { ifNoneMatch: '*' })
    const warned = warn.mock.calls.map(
      ([message]) => /^bucket '(\w+)' has checked a condition/.exec(String(message))?.[1],
    )
    expect(warned).toEqual(kind === 'eventual' ? ['failing', 'passing'] : [])
  },
)
