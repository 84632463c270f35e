// Whatever outlives a request keeps about the memory that it counts, even if it was cut from something much larger.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { ContextMemory } from '../../src/clients/client/session/context-memory.ts'
import { keyId } from '../../src/clients/client/operations.ts'
import { codecOf } from '../../src/clients/client/values/codecs.ts'
import { EMPTY_CONTEXT } from '../../src/core/causality/context-token.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import type { ClusterView } from '../../src/core/membership/cluster-view.ts'
import type { Found } from '../../src/dynamo/coordinator/operations.ts'
import { ReportedClocks } from '../../src/dynamo/repair/reported-clocks.ts'
import { RecentChanges } from '../../src/dynamo/replica/recent-changes.ts'
import { LocalCache } from '../../src/extensions/cache/local-cache.ts'
import { CursorCache } from '../../src/extensions/watch/cursor-cache.ts'
import { encodeCursor, newCursor } from '../../src/extensions/watch/feed-cursor.ts'
import { ownedText } from '../../src/owned.ts'
import { ScriptCache } from '../../src/server/resp/script-cache.ts'
import { ACTOR, keyStateOf, openStorage, OTHER_ACTOR } from '../dynamo/storage/fixture.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

const BUDGET = 4 << 20
const ABOUT = 1.3
const PADDING = ' '.repeat(4000)

function usedBytes(): number {
  // The second collection waits until the buffers of the first are freed.
  collect()
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

/** Keeps the subjects alive while they are measured. */
const alive: unknown[] = []

async function retainedBy(count: number, add: (index: number) => unknown): Promise<number> {
  alive.push(add)
  const before = usedBytes()
  for (let index = 0; index < count; index++) await add(index)
  return usedBytes() - before
}

/** The text as a part of a large request. */
function sliced(text: string): string {
  return (text + PADDING).slice(0, text.length)
}

function keyOf(index: number): string {
  return sliced(`a-key-of-a-user-${index}`)
}

/** Takes from Node's buffer pool, as other requests do. */
function usePool(): void {
  Buffer.allocUnsafe(PADDING.length)
}

test.for([
  '',
  'short',
  'a text of more than a few characters',
  '😀 starts with a pair',
  'ends with half a pair \ud83d',
])('a copy of %j is equal to it', (text) => {
  expect(ownedText(text)).toBe(text)
})

test('scripts, catalog entries, hints and the bytes that a client returns keep no slab of the pool', async () => {
  const scripts = new ScriptCache(async () => null)
  const storage = await openStorage(null, { hintBytesMax: BUDGET })
  const values: unknown[] = []
  const holders: Record<string, (key: string) => unknown> = {
    script: (key) => scripts.add(Buffer.from(key)),
    catalog: (key) => storage.setCatalog(key, Buffer.from(key)),
    hint: (key) => storage.hints.add('n2', { partition: 16, bucket: 'b', key }, 'siblings', keyStateOf(1)),
    value: (key) => values.push(codecOf('bytes').decode(Buffer.from(key), undefined as never)),
  }
  for (const [name, hold] of Object.entries(holders)) {
    const bytes = await retainedBy(4000, (index) => {
      usePool()
      hold(keyOf(index))
    })
    expect.soft(bytes / 4000, name).toBeLessThan(1200)
  }
  expect([scripts.size, storage.hints.count]).toEqual([4000, 4000])
})

test("a client's contexts stay within their budget", async () => {
  const contexts = new ContextMemory(BUDGET)
  let sizeMax = 0
  const bytes = await retainedBy(36_000, (index) => {
    const context = sliced(String(index).padEnd(56, 'c'))
    contexts.set(keyId('b', keyOf(index)), { context, hasValue: true, isStrict: true, at: index + 0.5 })
    sizeMax = Math.max(sizeMax, contexts.size)
  })
  expect((bytes / contexts.size) * sizeMax).toBeLessThan(ABOUT * BUDGET)
})

test.for([0, 50])('the local cache stays within its budget with tiny values and %i metadata fields', async (fields) => {
  const cache = new LocalCache({ bytesMax: BUDGET, monotonic: () => 0, nowMs: () => 0 })
  const read = async (): Promise<Found> => {
    usePool()
    const meta = Array.from({ length: fields }, (_, field) => [`m${field}`, `v${field}`] as const)
    const content = { contentType: 'text/plain', meta, bytes: Buffer.from('v') }
    return {
      type: 'found',
      versions: [{ dot: { actor: ACTOR, counter: 1 }, timestamp: 1, expiresAtMs: null, token: null, content }],
      context: EMPTY_CONTEXT,
      etag: 'e',
      receipt: { n: 3, required: 1, replied: 1, hinted: 0, durable: 0, guarantee: 'strict', node: 'a', ring: 1 },
    }
  }
  const validity = { bucket: 'b', settingsVersion: 1, ageMsMax: 1000 }
  expect(await retainedBy(4000, (index) => cache.fill(keyOf(index), validity, read))).toBeLessThan(ABOUT * BUDGET)
})

test('the recent changes of a partition stay within their share of the budget', async () => {
  const changes = new RecentChanges(await openStorage(null), () => 4)
  changes.follow(new Set(['b']))
  const bytes = await retainedBy(22_000, (index) =>
    changes.add(16, 'b', keyOf(index), [{ actor: ACTOR, counter: index + 1 }]),
  )
  expect(bytes).toBeLessThan(ABOUT * BUDGET)
})

test('decoded cursors stay within their budget', async () => {
  const cache = new CursorCache(32 * BUDGET, BUDGET, () => 0)
  const feed = { question: [], source: [], partitions: 128 }
  const first = newCursor(feed)
  const bytes = await retainedBy(400, (index) => {
    const partitions = first.partitions.map((position, at) => {
      const dots = [ACTOR, OTHER_ACTOR].map((actor) => ({ actor, counter: 1 + index + at }))
      return { ...position, seen: DotSet.of(...dots) }
    })
    expect(cache.decode(sliced(encodeCursor({ ...first, partitions }, feed)), feed)).toBeTypeOf('object')
  })
  expect(bytes).toBeLessThan(ABOUT * BUDGET)
})

test('the reported clocks of former members are dropped', async () => {
  const reported = new ReportedClocks()
  const clock = DotSet.of({ actor: ACTOR, counter: 1 })
  const bytes = await retainedBy(200, async (index) => {
    const peer = `guest-${index}`
    const storageOf = (member: string) => (member === peer ? 'storage' : undefined)
    const view = { self: 'x', membersDigest: peer, storageOf, ring: { primaries: () => ['x', peer] } }
    for (let partition = 0; partition < 256; partition++)
      reported.reportPulled(partition, peer, 'storage', clock.clone(), 0)
    await reported.witness(async () => true)
    expect(reported.stable(0, view as unknown as ClusterView, clock)?.equals(clock)).toBe(true)
  })
  expect(bytes).toBeLessThan(2e6)
})
