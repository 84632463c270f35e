// Cache settings must be invisible to nodes of feature level 0 wherever they are not in use.

import { expect, test } from 'vitest'
import {
  type BucketSettings,
  type BucketTable,
  decodeBucketTable,
  DEFAULT_BUCKET,
  encodeBucketTable,
  mergeBucketTables,
  PRESETS,
} from '../../../src/core/membership/bucket-settings.ts'

const tableOf = (changes: Partial<BucketSettings>): BucketTable =>
  new Map([['b', { generation: 0, revision: 1, settings: { ...DEFAULT_BUCKET, ...changes } }]])

test('a bucket without cache settings has the encoding of level 0', () => {
  const json =
    '{"conflict":"siblings","durability":"durable","n":3,"r":"quorum","sloppy":true,"ttlJitter":0,"ttlSeconds":null,"w":"quorum"}'
  const expected = Buffer.concat([
    Buffer.of(1, 1),
    Buffer.from('b'),
    Buffer.of(json.length + 2, 1, json.length),
    Buffer.from(json),
  ])
  expect(encodeBucketTable(tableOf({}))).toEqual(expected)
  expect(decodeBucketTable(expected)).toEqual(tableOf({}))
})

test('cache settings survive encoding, and a copy from a node that dropped them', () => {
  const full = tableOf({ ...PRESETS.cache, maxBytes: 2 ** 33, negativeTtlSeconds: 1.5 })
  const dropped = tableOf({ ...PRESETS.cache, eviction: false })
  expect(decodeBucketTable(encodeBucketTable(full))).toEqual(full)
  expect([mergeBucketTables(full, dropped), mergeBucketTables(dropped, full)]).toEqual([full, full])
})
