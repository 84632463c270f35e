// What real nodes do with the first attempt of a write that the client may hedge, when its key has forgotten results.

import { expect, onTestFinished, test, vi } from 'vitest'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { RESULTS_MAX } from '../../../src/extensions/atomic/model/result-window.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { type RecordingProxy, recordingProxy } from '../../helpers/recording-proxy.ts'
import { startNode, StoppedClock, type TestNode } from '../../server/http/in-memory-node.ts'
import { serve } from './served-node.ts'

/** `db` takes two proxies of the node for two members. `other` is another client. */
async function clientsOf(node: TestNode): Promise<{ db: Client; other: Client; proxy: RecordingProxy }> {
  const { port, admin: other } = await serve('siblings', node)
  const proxies = await Promise.all([recordingProxy(() => port), recordingProxy(() => port)])
  onTestFinished(() => proxies.forEach((proxy) => proxy.close()))
  const urls = proxies.map((proxy) => `127.0.0.1:${proxy.port}`)
  const db = await connect(urls, { token: 'admin', discover: false, timeout: '60s', warnings: false })
  onTestFinished(() => db.close())
  const bucket = await db.atomic('b')
  do await bucket.set('ready', 1)
  while (!proxies.every((proxy) => proxy.recording().includes('quorate-retry-age')))
  return { db, other, proxy: proxies[0] }
}

const DROPS: Record<string, (db: Client) => Promise<unknown>> = {
  'clears the bucket': (db) => db.bucket('b').clear(),
  'recreates the bucket': (db) => db.deleteBucket('b').then(() => db.atomic('b')),
  'deletes the keys by prefix': (db) => db.bucket('b').deletePrefix('k'),
}

test.for(Object.keys(DROPS).flatMap((drop) => [[1, drop] as const, [6, drop] as const]))(
  'late first attempts of %i writes at a time change nothing after another client %s',
  async ([count, drop]) => {
    const node = await startNode({ clock: new SystemClock() })
    const { db, other, proxy } = await clientsOf(node)
    const keys = Array.from({ length: count }, (_, at) => `key-${at}`)
    const bucket = db.bucket('b')
    const thaw = proxy.freeze()
    do await Promise.all(keys.map((key) => bucket.increment(key)))
    while (!/key-\d/.test(proxy.recording()))
    await DROPS[drop]!(other)
    await thaw()
    const values = (): Promise<unknown[]> => Promise.all(keys.map((key) => other.bucket('b').get(key)))
    expect(await values()).toEqual(keys.map(() => undefined))

    await Promise.all(keys.map((key) => bucket.increment(key)))
    expect(await values()).toEqual(keys.map(() => 1))
    // Later writes may be hedged again.
    const claimedAge = (): Promise<unknown> => bucket.set('key-0', 0).then(() => node.asked[0])
    await expect.poll(claimedAge).toHaveProperty('retryAgeMs')
  },
)

test('a write succeeds on a key that is too busy to accept a retry of any age', async () => {
  const clock = new StoppedClock()
  clock.nowMs = Date.now()
  const node = await startNode({ clock })
  const { db } = await clientsOf(node)
  const stopped = vi.spyOn(clock, 'monotonic').mockReturnValue(clock.monotonic())
  onTestFinished(() => stopped.mockRestore())
  const increment = (_: unknown, at: number): Promise<unknown> =>
    node.coordinator.increment({ bucket: 'b', key: 'busy', by: 1n, idempotencyKey: `${at}`, timeoutMs: 60_000 })
  await Promise.all(Array.from({ length: RESULTS_MAX }, increment))
  expect(await db.bucket('b').increment('busy')).toBe(RESULTS_MAX + 1)
})

test('a delete keeps its generation and idempotency key while its bucket is not atomic', async () => {
  const node = await startNode()
  const { port } = await serve('siblings', node)
  const headers = { authorization: 'Bearer admin', 'idempotency-key': 'mine', 'quorate-hedge-generation': '1' }
  const response = await fetch(`http://127.0.0.1:${port}/v1/kv/b/k`, { method: 'DELETE', headers })
  expect(response.status).toBe(409)
  expect(await response.json()).toMatchObject({ code: 'hedge-refused', outcome: 'not-applied', generation: 0 })
  expect(node.asked[0]).toMatchObject({ idempotencyKey: 'mine' })
})

test('getOrCompute leaves a frozen node, and releases the lease that its first request gets later', async () => {
  const { db, other, proxy } = await clientsOf(await startNode({ clock: new SystemClock() }))
  const pages = await db.cache<string>('pages')
  const thaw = proxy.freeze()
  const keys: string[] = []
  const failure = new Error('the service is down')
  do {
    keys.push(`page-${keys.length}`)
    const computing = pages.getOrCompute(keys.at(-1)!, () => Promise.reject(failure), { lease: '60s' })
    await expect(computing).rejects.toBe(failure)
  } while (!/page-\d/.test(proxy.recording()))
  await thaw()
  const startedAt = performance.now()
  for (const key of keys) expect(await other.bucket('pages').getOrCompute(key, () => 'page')).toBe('page')
  expect(performance.now() - startedAt).toBeLessThan(30_000)
})
