// The cache and storage settings are encoded only where they are in use, and win over a stored table that lacks them.

import { expect, test } from 'vitest'
import { type BucketTable, decodeBucketTable, encodeBucketTable } from '../../../src/core/membership/bucket-entries.ts'
import { mergeBucketTables } from '../../../src/core/membership/bucket-merge.ts'
import {
  type BucketSettings,
  DEFAULT_BUCKET,
  placeOfValues,
  PRESETS,
  SETTINGS,
} from '../../../src/core/membership/bucket-settings.ts'

const tableOf = (changes: Partial<BucketSettings>): BucketTable =>
  new Map([['b', { generation: 0, revision: 1, settings: { ...DEFAULT_BUCKET, ...changes } }]])

test('every setting accepts its default', () => {
  for (const [name, setting] of Object.entries(SETTINGS)) expect(setting.type.accepts(setting.default), name).toBe(true)
})

test('a bucket without cache settings is encoded with the basic settings alone', () => {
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

test('the place of values is encoded only where it is set, and survives a copy from a node that dropped it', () => {
  expect(encodeBucketTable(tableOf(PRESETS.cache)).includes('values')).toBe(false)
  for (const values of ['disk', 'memory'] as const) {
    const full = tableOf({ values, localCacheMs: 5 })
    expect(decodeBucketTable(encodeBucketTable(full))).toEqual(full)
    for (const dropped of [tableOf({ localCacheMs: 5 }), tableOf({})])
      expect([mergeBucketTables(full, dropped), mergeBucketTables(dropped, full)]).toEqual([full, full])
  }
})

test('of two concurrent changes, the one wins that also wins on a node which drops the place of values', () => {
  const [one, two] = [tableOf({ r: 1, values: 'disk' }), tableOf({ r: 2 })]
  const winners = [tableOf({ r: 1 }), one].flatMap((a) => [mergeBucketTables(a, two), mergeBucketTables(two, a)])
  expect(winners).toEqual([two, two, two, two])
})

test.each([
  [{}, 'auto'],
  [{ conflict: 'lww', values: 'disk' }, 'disk'],
  [{ conflict: 'lww', eviction: true }, 'memory'],
  [{ durability: 'memory' }, 'memory'],
  [{ conflict: 'atomic' }, 'memory'],
  [{ conflict: 'set' }, 'memory'],
] as const)('the values of a bucket with %j have the place %s', (changes, place) => {
  expect(placeOfValues({ ...DEFAULT_BUCKET, ...changes })).toBe(place)
})
