// Listings with a delimiter: what their pages hold, against the plain listing, and what they cost.

import * as fc from 'fast-check'
import { assert, expect, test, vi } from 'vitest'
import { FEATURE_LEVEL_MIN } from '../../../../../src/core/feature-levels.ts'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import { PageMemory } from '../../../../../src/dynamo/coordinator/listing/page-memory.ts'
import type { ListOptions, Page } from '../../../../../src/dynamo/coordinator/operations.ts'
import { SortedKeys } from '../../../../../src/dynamo/storage/memtable/sorted-keys.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { IS_RELEASE } from '../../../../suites.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'
import { change, restartUnrepaired, RETURNS, STRICT } from './listing-scenes.ts'

type Query = Partial<ListOptions>

async function pageOf(s: Scenario, through: Host, query: Query): Promise<Page> {
  const options = { ...STRICT, prefix: '', limit: 1000, cursor: null, order: 'asc', ...query } as const
  const page = await s.cluster.time.runToCompletion(nodeOf(through).coordinator.list(options))
  assert(page.type === 'page', page.type)
  expect(page.keys.length).toBeLessThanOrEqual(options.limit)
  return page
}

/** Each page goes to the next of the running nodes. */
async function listAll(s: Scenario, query: Query): Promise<string[]> {
  const hosts = s.cluster.hosts.filter(({ serving }) => serving)
  const names: string[] = []
  let cursor: string | null = null
  for (let at = 0; at === 0 || cursor !== null; at++) {
    const page: Page = await pageOf(s, hosts[at % hosts.length]!, { ...query, cursor })
    names.push(...page.keys)
    cursor = page.cursor
  }
  return names
}

function grouped(keys: readonly string[], prefix: string, delimiter: string): string[] {
  const cut = (key: string): string => {
    const [first, ...rest] = key.slice(prefix.length).split(delimiter)
    return rest.length === 0 ? key : prefix + first + delimiter
  }
  return [...new Set(keys.map(cut))]
}

async function changeAll(s: Scenario, keys: readonly string[], how: string = 'write'): Promise<void> {
  const run = (key: string) =>
    how === 'delete'
      ? nodeOf(s.r0).coordinator.delete({ ...STRICT, key })
      : change(s.r0, key, how === 'expire' ? 1500 : undefined)
  for (let at = 0; at < keys.length; at += 250)
    await s.cluster.time.runToCompletion(Promise.all(keys.slice(at, at + 250).map(run)))
  // The slowest replica must have the changes on its disk too.
  await s.cluster.time.runFor(100)
}

const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => prefix + String(at).padStart(5, '0'))

/** In UTF-8, U+FFFF sorts before the last character, and in JavaScript after it. */
const character = fc.constantFrom('a', 'a', '/', '/', '/', '0', 'é', '\uffff', '\u{10ffff}')
const textOf = (minLength: number, maxLength: number) => fc.string({ unit: character, minLength, maxLength })
const fate = fc.constantFrom('write', 'write', 'delete', 'delete', 'expire')
/** Keys with one beginning and one history. The replica `r1` misses `missed`, and then `r2` may miss another key. */
const family = fc.record({
  stem: textOf(1, 4),
  size: fc.constantFrom(1, 1, 1, 3, 20),
  seen: fc.constantFrom('write', 'write', 'write', 'delete', 'none'),
  missed: fc.option(fate, { freq: 2 }),
  isAddedTo: fc.boolean(),
})
const query = fc.record(
  {
    prefix: fc.oneof(fc.constant(''), textOf(0, 2)),
    delimiter: fc.oneof(fc.constant('/'), textOf(1, 2)),
    order: fc.constantFrom('asc', 'desc'),
    limit: fc.constantFrom(1, 2, 3, 7, 1000),
    start: fc.option(textOf(1, 4), { freq: 2, nil: undefined }),
    end: fc.option(textOf(1, 4), { freq: 2, nil: undefined }),
  },
  { noNullPrototype: true },
)
const scene = fc.record({
  seed: fc.nat().map(String),
  nodes: fc.constantFrom(3, 5),
  families: fc.uniqueArray(family, { minLength: 15, maxLength: 25, selector: ({ stem }) => stem }),
  queries: fc.array(query, { minLength: 25, maxLength: 25 }),
})

const CASES: readonly (readonly [Partial<BucketSettings>, string])[] = [
  [{ conflict: 'siblings' }, 'stale'],
  [{ conflict: 'lww' }, 'older'],
  [{ conflict: 'atomic' }, 'stale'],
  [{ conflict: 'set' }, 'rebuilding'],
  [{ conflict: 'counter' }, 'dead'],
]

test.for(CASES)(
  'the folders of %j are the grouped plain listing, with a replica that is %s',
  async ([bucket, state]) => {
    const property = fc.asyncProperty(scene, async ({ seed, nodes, families, queries }) => {
      const s = await Scenario.begin({ nodes, seed, bucket: { ...bucket, ordered: true } })
      const keysOf = (stem: string, size: number): string[] => [stem, ...numbered(stem, size - 1)]
      for (const { stem, size, seen } of families) {
        if (seen !== 'none') await changeAll(s, keysOf(stem, size))
        if (seen === 'delete') await changeAll(s, keysOf(stem, size), seen)
      }
      await s.kill(s.r1)
      for (const { stem, size, missed } of families) if (missed) await changeAll(s, keysOf(stem, size), missed)
      await s.cluster.time.runFor(2500)
      if (state === 'older') configure(s.r1, { featureLevel: FEATURE_LEVEL_MIN })
      await (RETURNS[state] ?? restartUnrepaired)(s)
      if (state === 'stale' || state === 'older') {
        await s.kill(s.r2)
        await changeAll(
          s,
          families.filter(({ isAddedTo }) => isAddedTo).map(({ stem }) => `${stem}5`),
        )
        await restartUnrepaired(s, s.r2)
      }
      // A listing repairs what it reads, so the plain listings come last.
      const listed: string[][] = []
      for (const one of queries) listed.push(await listAll(s, one))
      for (const [at, { delimiter, ...one }] of queries.entries()) {
        const plain = await listAll(s, { ...one, limit: 1000 })
        expect(listed[at], JSON.stringify(queries[at])).toEqual(grouped(plain, one.prefix, delimiter))
      }
    })
    await fc.assert(property, { numRuns: IS_RELEASE ? 12 : 1, endOnFailure: true })
  },
)

test('a listing passes a folder whose keys are as long and as great as keys can be', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { ordered: true } })
  const greatest = (folder: string, last: string): string => folder + '\u{10ffff}'.repeat(255) + last
  const longest = `${'e'.repeat(1023)}/`
  const filled = [greatest('/', '\uffff'), greatest('a/', '\u07ff'), greatest('bb/', '\x7f'), greatest('ccc/', '')]
  const folders = ['/', 'a/', 'bb/', 'ccc/', longest]
  await changeAll(s, [...filled, ...folders.slice(0, -1).flatMap((folder) => numbered(folder, 20)), longest, 'f'])
  for (const limit of [1, 1000]) {
    expect(await listAll(s, { delimiter: '/', limit })).toEqual([...folders, 'f'])
    expect(await listAll(s, { delimiter: '/', limit, order: 'desc' })).toEqual(['f', ...folders.toReversed()])
  }
  expect((await pageOf(s, s.r0, { delimiter: '/', limit: 1 })).cursor?.length).toBeLessThan(50)
})

/** Counts the keys that replicas take from their indexes, and the rounds of the coordinator. */
async function costOf(s: Scenario, through: Host, query: Query) {
  let keysRead = 0
  const { range } = SortedKeys.prototype
  using _reads = vi.spyOn(SortedKeys.prototype, 'range').mockImplementation(function* (this: SortedKeys, ...bounds) {
    const keys = range.apply(this, bounds)
    for (let key = keys.next().value; key !== undefined; key = keys.next(yield key).value) keysRead++
  })
  using rounds = vi.spyOn(PageMemory.prototype, 'beginRound')
  const page = await pageOf(s, through, { delimiter: '/', ...query })
  return { keysRead, rounds: rounds.mock.calls.length, names: page.keys }
}

test.for([3, 7])('on %i nodes, a page costs the same whatever lies below its folders', async (nodes) => {
  const s = await Scenario.begin({ nodes, partitions: 32, bucket: { conflict: 'lww', ordered: true } })
  const SIZES = { small: 10, large: 50, huge: IS_RELEASE ? 1000 : 150 }
  for (const [name, size] of Object.entries(SIZES))
    await changeAll(
      s,
      numbered(`${name}/`, 10).flatMap((folder) => numbered(`${folder}/`, size)),
    )
  for (const order of ['asc', 'desc'] as const) {
    const small = await costOf(s, s.r0, { prefix: 'small/', order })
    const large = await costOf(s, s.r0, { prefix: 'large/', order })
    const huge = await costOf(s, s.r0, { prefix: 'huge/', order })
    expect([small, large, huge].map(({ names, rounds }) => [names.length, rounds])).toEqual(Array(3).fill([10, 1]))
    expect(huge.keysRead).toBe(large.keysRead)
    expect(huge.keysRead).toBeLessThanOrEqual(2 * small.keysRead)
  }
})

test.for(['asc', 'desc'] as const)(
  'a folder is found (%s) if only a replica that skips too early has its live key',
  async (order) => {
    const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', ordered: true } })
    const deleted = ['a/1', 'a/3', 'b/1', 'b/3']
    await changeAll(s, deleted)
    await s.kill(s.r1)
    await changeAll(s, deleted, 'delete')
    await restartUnrepaired(s)
    await s.kill(s.r2)
    await changeAll(s, ['a/2'])
    await restartUnrepaired(s, s.r2)
    await s.kill(s.r0)
    expect(await listAll(s, { delimiter: '/', order })).toEqual(['a/'])
  },
)

test('a replica that has missed the deletion of a folder costs a few rounds, and not one for each key', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', ordered: true } })
  const deleted = [...numbered('a/', 200), ...numbered('b/', 200)]
  await changeAll(s, [...deleted, 'b/last', 'c/1'])
  await s.kill(s.r1)
  await changeAll(s, deleted, 'delete')
  await restartUnrepaired(s)
  const { names, rounds } = await costOf(s, s.r1, { limit: 10 })
  expect(names).toEqual(['b/', 'c/'])
  expect(rounds).toBeLessThanOrEqual(8)
})
