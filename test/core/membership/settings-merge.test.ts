// Members change a bucket's settings and exchange their tables in any order, some of them without the times of the edits.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  type BucketEntry,
  decodeBucketTable,
  editsAfter,
  encodeBucketTable,
} from '../../../src/core/membership/bucket-entries.ts'
import { mergeBucketTables } from '../../../src/core/membership/bucket-merge.ts'
import { DEFAULT_BUCKET, PRESETS } from '../../../src/core/membership/bucket-settings.ts'

const FIRST: BucketEntry = { settings: DEFAULT_BUCKET, generation: 0, revision: 1 }
const MEMBERS = [0, 1, 2]
const tableOf = (entry: BucketEntry) => new Map([['b', entry]])
const merge = (a: BucketEntry, b: BucketEntry) =>
  mergeBucketTables(tableOf(a), decodeBucketTable(encodeBucketTable(tableOf(b)))).get('b')!

function change(entry: BucketEntry, changes: object, nowMs: number): BucketEntry {
  const settings = { ...entry.settings, ...changes }
  return { ...entry, settings, revision: entry.revision + 1, edits: editsAfter(entry, changes, nowMs) }
}

test('the tables converge, and if no member drops the edits every setting has its latest value', async () => {
  const step = fc.tuple(fc.nat(2), fc.oneof(fc.nat(2), fc.constantFrom('ttlSeconds', 'localCacheMs', 'changesSeconds')))
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), fc.boolean(), (steps, hasOlder) => {
      const entries = MEMBERS.map(() => FIRST)
      const heldBy = (member: number, { edits, ...entry }: BucketEntry) =>
        !edits || (hasOlder && member === 0) ? entry : { ...entry, edits }
      const pull = (to: number, from: number) => (entries[to] = merge(entries[to]!, heldBy(to, entries[from]!)))
      const latest: Record<string, number> = {}
      for (const [at, [member, what]] of steps.entries()) {
        if (typeof what === 'number') pull(member, what)
        else entries[member] = heldBy(member, change(entries[member]!, { [what]: (latest[what] = at + 1) }, at + 1))
      }
      for (let round = 0; round < 3; round++) for (const to of MEMBERS) for (const from of MEMBERS) pull(to, from)
      expect(entries).toEqual(MEMBERS.map(() => entries[0]))
      expect(merge(entries[0]!, entries[1]!)).toBe(entries[0])
      expect(entries[0]!.settings).toMatchObject(hasOlder ? {} : latest)
    }),
  )
})

test('a change wins over the one that it replaces, although the clock has stepped back', () => {
  const earlier = change(FIRST, { ttlSeconds: 9 }, 5000)
  expect(merge(earlier, change(earlier, { ttlSeconds: 1 }, 10)).settings.ttlSeconds).toBe(1)
})

test('entries with different fixed settings are not mixed, because their other settings may exclude each other', () => {
  const cache = change({ ...FIRST, settings: { ...DEFAULT_BUCKET, ...PRESETS.cache } }, { maxBytes: 1e6 }, 1)
  const feed = change(FIRST, { changesSeconds: 60 }, 2)
  expect([merge(cache, feed).settings, merge(feed, cache).settings]).toEqual([cache.settings, cache.settings])
})
