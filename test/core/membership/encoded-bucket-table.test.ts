// What is kept up to date entry by entry equals what the whole bucket table gives.

import { expect, test } from 'vitest'
import { storedNameOf } from '../../../src/core/bucket-generation.ts'
import { hash64, hexOf } from '../../../src/core/hash64.ts'
import {
  type BucketEntry,
  encodeBucketTable,
  isReserved,
  settingsJson,
} from '../../../src/core/membership/bucket-entries.ts'
import { BucketIndex, wasDeleted } from '../../../src/core/membership/bucket-index.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { EncodedBucketTable } from '../../../src/core/membership/encoded-bucket-table.ts'

const ENTRIES: readonly BucketEntry[] = [
  { settings: DEFAULT_BUCKET, generation: 0, revision: 1 },
  { settings: DEFAULT_BUCKET, generation: 300, revision: 0 },
  { settings: { ...DEFAULT_BUCKET, n: 2 }, generation: 1, revision: 2, edits: { base: 1, w: 1234 } },
  { settings: { ...DEFAULT_BUCKET, conflict: 'lww', eviction: true }, generation: 2, revision: 1 },
  { settings: { ...DEFAULT_BUCKET, conflict: 'atomic' }, generation: 0, revision: 0, reservation: 1 },
  { settings: DEFAULT_BUCKET, generation: 0, revision: 0, reservation: 2 },
]

function changes(names: number): (readonly [string, BucketEntry])[] {
  return Array.from({ length: 250 }, (_, step) => {
    const { hi, lo } = hash64(String(step))
    const number = hi % names
    return [`${['a', 'é', '\uffff', '😀'][number % 4]}${number}`, ENTRIES[lo % ENTRIES.length]!]
  })
}

test('the bytes and the digest are those of the whole table', () => {
  const table = new Map<string, BucketEntry>()
  const asOlderNodesStoreIt = new Map<string, BucketEntry>()
  const encoded = new EncodedBucketTable(table)
  for (const [bucket, entry] of changes(200)) {
    expect(encoded.bytes.equals(encodeBucketTable(table))).toBe(true)
    expect(encoded.digest).toBe(hexOf(hash64(encodeBucketTable(asOlderNodesStoreIt).toString('latin1'))))
    const { reservation, ...plain } = entry
    table.set(bucket, entry)
    asOlderNodesStoreIt.set(bucket, reservation === 2 ? plain : entry)
    encoded.set(bucket, entry)
  }
  // From here on, the count takes two bytes.
  expect(table.size).toBeGreaterThan(128)
  expect(new EncodedBucketTable(table).digest).toBe(encoded.digest)
})

test('the index has what a scan of the table finds', () => {
  const table = new Map<string, BucketEntry>()
  const index = new BucketIndex()
  for (const [bucket, entry] of changes(6)) {
    index.update(bucket, table.get(bucket), entry)
    const all = [...table.set(bucket, entry)]
    const configured = all.filter(([, { revision }]) => revision > 0)
    const caches = configured.filter(([, { settings }]) => settings.eviction)
    expect(index.configured).toEqual(new Map(configured))
    expect(index.reserved).toEqual(new Map(all.filter(([, one]) => isReserved(one))))
    expect(index.deletedNames).toBe(all.filter(([, one]) => wasDeleted(one)).length)
    expect(index.withEviction).toEqual(
      new Map(caches.map(([name, { generation, settings }]) => [storedNameOf(name, generation), settings])),
    )
    const distinct = new Set(configured.map(([, { settings }]) => settingsJson(settings)))
    expect(index.distinctSettings.map(settingsJson).sort()).toEqual([...distinct].sort())
  }
})
