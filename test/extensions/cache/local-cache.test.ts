import { expect, test } from 'vitest'
import { LocalCache } from '../../../src/extensions/cache/local-cache.ts'
import type { Found } from '../../../src/dynamo/coordinator/operations.ts'
import { EMPTY_CONTEXT } from '../../../src/core/causality/context-token.ts'

const VALIDITY = { bucket: 'b', settingsVersion: 1, ageMsMax: 1000 }

function found(bytes: number, hinted = 0): Found {
  const content = { contentType: 'text/plain', meta: [], bytes: new Uint8Array(bytes) }
  return {
    type: 'found',
    versions: [{ dot: { actor: '0'.repeat(16), counter: 1 }, timestamp: 1, expiresAtMs: null, token: null, content }],
    context: EMPTY_CONTEXT,
    etag: 'e',
    receipt: { n: 3, required: 1, replied: 1, hinted, durable: 0, guarantee: 'strict', node: 'a', ring: 1 },
  }
}

function cacheOf(): { cache: LocalCache; time: { now: number } } {
  const time = { now: 0 }
  return { cache: new LocalCache({ bytesMax: 100_000, monotonic: () => time.now, nowMs: () => time.now }), time }
}

test('the cache stays within its budget by dropping the oldest answers, and keeps no huge one', async () => {
  const { cache } = cacheOf()
  for (let i = 0; i < 50; i++) {
    await cache.fill(`k${i}`, VALIDITY, async () => found(10_000))
    expect(cache.bytes).toBeLessThanOrEqual(100_000)
  }
  await cache.fill('huge', VALIDITY, async () => found(30_000))
  expect(['k0', 'k49', 'huge'].map((id) => cache.get(id, 1) !== null)).toEqual([false, true, false])
  cache.dropBuckets((bucket) => bucket === 'b')
  expect(cache.bytes).toBe(0)
})

test('the age of an answer counts from the start of its read, and the answer is never strict', async () => {
  const { cache, time } = cacheOf()
  await cache.fill('k', VALIDITY, async () => {
    time.now = 900
    return found(1)
  })
  expect(cache.get('k', 1)?.receipt).toMatchObject({ guarantee: 'eventual', cachedMs: 900 })
  time.now = 1000
  expect(cache.get('k', 1)).toBeNull()
})

test('the answer of a read that a write overtook, or of a fallback, is not kept', async () => {
  const { cache } = cacheOf()
  const filling = cache.fill('overtaken', VALIDITY, async () => found(1))
  cache.drop('overtaken')
  await filling
  await cache.fill('hinted', VALIDITY, async () => found(1, 1))
  expect(cache.isIdle).toBe(true)
})
