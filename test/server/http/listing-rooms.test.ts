// Small pages wait for their replicas side by side, and large ones run one at a time.

import { afterAll, afterEach, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { BUILDING_BYTES_MAX, GROWN_PAGES_BYTES_MAX, PAGE_BYTES_MAX } from '../../../src/server/http/limits.ts'
import { PageRooms } from '../../../src/server/http/routes/listing-rooms.ts'
import { startCluster } from './in-memory-node.ts'

const LARGE_BYTES = 100_000

const [node] = await startCluster({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())
afterEach(() => void vi.restoreAllMocks())

const KEYS = 'abcdefghijkl'.split('')
/** With `n=1`, this node has no replica of most keys. */
const BUCKETS = { small: [3, 5], scattered: [1, 5], large: [3, LARGE_BYTES], remote: [1, LARGE_BYTES] } as const
for (const [bucket, [n, bytes]] of Object.entries(BUCKETS)) {
  await app.inject({ method: 'PUT', url: `/v1/buckets/${bucket}`, payload: { conflict: 'atomic', n } })
  for (const key of KEYS)
    await app.inject({ method: 'PUT', url: `/v1/kv/${bucket}/${key}`, payload: key.repeat(bytes) })
}

async function urlOf(bucket: string, query: string): Promise<string> {
  const url = `/v1/kv/${bucket}?timeout=60s&${query}`
  if (!query.endsWith('snapshot=')) return url
  const taken = await app.inject({ method: 'POST', url: '/v1/snapshots', payload: { buckets: [bucket] } })
  return url + encodeURIComponent(taken.json<{ id: string }>().id)
}

/** Holds back the node's requests to its peers for the keys of pages, and counts the pages that are being listed. */
function holdScans() {
  const gate = Promise.withResolvers<void>()
  const { links } = node.components!
  const ask = links.ask.bind(links)
  vi.spyOn(links, 'ask').mockImplementation((member, request, options, done) => {
    if (request.type.endsWith('scan')) void gate.promise.then(() => ask(member, request, options, done))
    else ask(member, request, options, done)
  })
  const pages = { now: 0, most: 0, release: gate.resolve }
  const { list } = node.coordinator
  vi.spyOn(node.coordinator, 'list').mockImplementation((options) => {
    pages.most = Math.max(pages.most, ++pages.now)
    return list(options).finally(() => pages.now--)
  })
  return pages
}

const WITH_VALUES = ['lines=true', 'snapshot=', 'lines=true&snapshot=']

test.each(
  ['values=false', 'values=true', ...WITH_VALUES].flatMap((query) => [
    [query, 'small'],
    [query, 'scattered'],
  ]),
)('a hundred small pages with %s wait for the replicas of the bucket %s together', async (query, bucket) => {
  const url = await urlOf(bucket, `prefix=c&${query}`)
  const pages = holdScans()
  const answers = Promise.all(Array.from({ length: 100 }, () => app.inject(url)))
  await expect.poll(() => pages.now).toBe(100)
  pages.release()
  for (const { body } of await answers) expect(body).toContain(query === 'values=false' ? '"c"' : 'ccccc')
})

test('small pages of partitions that only other nodes hold wait together', async () => {
  const pages = holdScans()
  const ranges = Array.from({ length: 64 }, (_, at) => `fromPartition=${at % 16}&toPartition=${(at % 16) + 1}`)
  const answers = Promise.all(ranges.map((range) => app.inject(`/v1/kv/scattered?timeout=60s&lines=true&${range}`)))
  await expect.poll(() => node.coordinator.list).toHaveBeenCalledTimes(ranges.length)
  pages.release()
  for (const { statusCode } of await answers) expect(statusCode).toBe(200)
})

test.each(WITH_VALUES)('large pages with %s run one at a time, and all succeed', async (query) => {
  const url = await urlOf('large', query)
  const pages = holdScans()
  const answers = Promise.all(Array.from({ length: 40 }, () => app.inject(url)))
  await expect.poll(() => pages.now).toBeGreaterThanOrEqual(BUILDING_BYTES_MAX / PAGE_BYTES_MAX)
  pages.release()
  for (const { rawPayload } of await answers) expect(rawPayload.length).toBeGreaterThan(10 * LARGE_BYTES)
  expect(pages.most).toBeLessThanOrEqual(BUILDING_BYTES_MAX / (10 * LARGE_BYTES))
})

test('a page whose values are read one by one counts with the size that they will reach', async () => {
  const reserve = vi.spyOn(PageRooms.prototype, 'reserve')
  await app.inject('/v1/kv/large?values=true')
  const room = await (reserve.mock.results[0]!.value as ReturnType<PageRooms['reserve']>)
  expect(room?.bytes).toBeGreaterThan(KEYS.length * LARGE_BYTES)
})

test.each(WITH_VALUES)('a page with %s that outgrows its room on a full node is refused, not cut', async (query) => {
  const url = await urlOf('remote', query)
  const reserve = vi.spyOn(PageRooms.prototype, 'reserve')
  const pages = holdScans()
  const answers = Promise.all(KEYS.map((key) => app.inject(`${url}&prefix=${key}`)))
  await expect.poll(() => pages.now).toBe(KEYS.length)
  using other = await (reserve.mock.contexts[0] as PageRooms).reserve(0, 1000)
  expect(other?.resize(GROWN_PAGES_BYTES_MAX)).toBe(true)
  pages.release()
  const refused = (await answers).filter(({ body }) => body.length < LARGE_BYTES)
  expect(new Set(refused.map(({ statusCode }) => statusCode))).toEqual(new Set([429]))
})

test('a read that ends after its page has failed takes no room', async () => {
  const rooms = new PageRooms()
  const failed = await rooms.reserve(0, 0)
  failed?.[Symbol.dispose]()
  failed?.resize(PAGE_BYTES_MAX)
  expect(await rooms.reserve(BUILDING_BYTES_MAX, 0)).not.toBeNull()
})

test.for(['siblings', 'lww', 'atomic'])(
  'each item of a page in %s is what a GET of its key returns',
  async (conflict) => {
    // With two replicas, this node has a copy of some keys and must read the others.
    await app.inject({ method: 'PUT', url: `/v1/buckets/${conflict}`, payload: { conflict, n: 2, ordered: true } })
    for (const key of KEYS) await app.inject({ method: 'PUT', url: `/v1/kv/${conflict}/${key}`, payload: `of ${key}` })
    const expected = []
    for (const key of KEYS) {
      const { body, headers } = await app.inject(`/v1/kv/${conflict}/${key}`)
      expected.push({ key, etag: headers.etag, siblings: [{ text: body }] })
    }
    for (const query of ['', '&order=asc', '&r=1', '&salvage=true']) {
      const { items } = (await app.inject(`/v1/kv/${conflict}?values=true${query}`)).json<{
        items: { key: string }[]
      }>()
      expect(
        items.toSorted((a, b) => a.key.localeCompare(b.key)),
        query,
      ).toMatchObject(expected)
    }
  },
)
