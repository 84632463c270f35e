// A reader runs the examples of many pages on one cluster, where a bucket keeps the mode that it got first.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { bucketUsesOf } from './bucket-uses.ts'

/** Takes the text of each page by its name. Returns what each page needs of the buckets for which no mode suits all. */
function conflictsOf(pages: Readonly<Record<string, string>>): Record<string, string[]> {
  const uses = Object.entries(pages).flatMap(([page, text]) => bucketUsesOf(text).map((use) => ({ page, ...use })))
  const conflicts: Record<string, string[]> = {}
  for (const [bucket, ofBucket] of Map.groupBy(uses, (use) => use.bucket)) {
    const suitsAll = (mode: string): boolean => ofBucket.every(({ modes }) => modes.includes(mode))
    if (ofBucket.some(({ modes }) => modes.some(suitsAll))) continue
    conflicts[bucket] = [...new Set(ofBucket.map(({ page, modes }) => `${page}: ${modes.join(' or ')}`))]
  }
  return conflicts
}

test.each([
  [`curl -X PUT $B/buckets/b-1 \\\n  -d '{"conflict": "lww"}'`, 'lww'],
  [`curl -X PUT http://host/v1/buckets/b-1 -d '{"conflict": "lww", "eviction": true}'`, 'cache'],
  ['quorate bucket b-1 conflict=counter', 'counter'],
  ['npm run -s quorate -- bucket b-1 --preset cache', 'cache'],
  ['`quorate bucket b-1 ordered=true`, unlike `conflict=lww`', 'siblings'],
  [`await db.createBucket('b-1', {\n  preset: 'locks',\n})`, 'atomic'],
  [`new KeyvQuorate(url, { bucket: 'b-1', settings: { preset: 'cache' } })`, 'cache'],
  [`await db.maps<Record<string, number>>('b-1')`, 'map'],
  [`await db.counters('b-1')`, 'counter'],
  [`db.bucket<Cart>('b-1', { merge })`, 'siblings'],
  [`curl -i -X PUT 'http://host/v1/kv/b-1/key?ttl=1s' -d value`, 'siblings'],
  ['quorate put b-1 key value', 'siblings'],
  ['quorate import file.csv --bucket b-1', 'siblings'],
  ['{"op": "put", "bucket": "b-1", "key": "a"}', 'siblings'],
  ['quorate incr b-1 key', 'counter or atomic'],
  ['curl $B/kv/b-1/key/increment', 'counter or atomic'],
  ['quorate update b-1 key --add red', 'set'],
  [`curl $B/kv/b-1/key/update -d '{"set": {"milk": 2}}'`, 'map'],
  ['quorate lock b-1 key -- make', 'atomic'],
  ['curl http://host/v1/transactions/b-1', 'atomic'],
])('%j needs the mode %s', (text, modes) => {
  expect(bucketUsesOf(text)).toEqual([{ bucket: 'b-1', modes: modes.split(' or ') }])
})

test.each([
  'curl http://host/v1/kv/carts/alice',
  'quorate bucket carts --clear',
  'quorate bucket NAME conflict=lww',
  '`PUT /v1/kv/{bucket}/{key}`',
])('%j needs no mode', (text) => {
  expect(bucketUsesOf(text)).toEqual([])
})

test('a plain write conflicts with another mode, unless its own page creates the bucket', () => {
  const create = 'quorate bucket prefs conflict=lww\n'
  const write = 'quorate put prefs theme dark\n'
  expect(conflictsOf({ a: create, b: write })).toEqual({ prefs: ['a: lww', 'b: siblings'] })
  expect(conflictsOf({ a: create, b: create + write })).toEqual({})
})

test('a use that works in several modes conflicts only with other modes', () => {
  const increment = 'quorate incr views home'
  expect(conflictsOf({ a: increment, b: `db.counters('views')` })).toEqual({})
  expect(conflictsOf({ a: increment, b: `db.sets('views')` })).toHaveProperty('views')
})

test('no two pages give one bucket different modes', () => {
  const files = globSync(['README.md', 'docs/**/*.md', 'examples/*.{md,ts}'], { cwd: PROJECT_ROOT })
  const pages = Object.fromEntries(files.map((file) => [file, readFileSync(join(PROJECT_ROOT, file), 'utf8')]))
  const buckets = new Set(Object.values(pages).flatMap((text) => bucketUsesOf(text).map(({ bucket }) => bucket)))
  expect(buckets.size).toBeGreaterThan(20)
  expect(conflictsOf(pages)).toEqual({})
})
