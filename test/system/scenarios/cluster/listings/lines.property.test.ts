// Compares the lines of a listing, which one replica sends, with a quorum read of each key.

import * as fc from 'fast-check'
import { assert, expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { ListOptions, ListOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { exportLineOf } from '../../../../../src/support/export-record.ts'
import { PAGE_LINE_CHARS } from '../../../../../src/support/protocol/listing-messages.ts'
import { BUCKET, nodeOf, type Scenario } from '../scenario.ts'
import { hold } from '../transactions/transaction-helpers.ts'
import {
  begin,
  change,
  KEYS,
  PADDING,
  PARTITIONS,
  restartUnrepaired,
  RETURNS,
  scene,
  STRICT,
  withMissedChanges,
} from './listing-scenes.ts'

/** Lists the bucket in two ranges of partitions. The line of a key that must be read is null. */
async function listed(s: Scenario, through: Host, options: Partial<ListOptions> = {}) {
  const lines = new Map<string, string | null>()
  for (const range of [
    { from: 0, to: 3 },
    { from: 3, to: PARTITIONS },
  ]) {
    for (let partition = range.from, cursor: string | null = null; partition < range.to;) {
      const asked: ListOptions = { ...STRICT, prefix: '', limit: 100, cursor, lines: range, ...options }
      const page: ListOutcome = await s.cluster.time.runToCompletion(nodeOf(through).coordinator.list(asked))
      assert(page.type === 'page' && page.exported, page.type)
      const texts = page.exported.lines.map((line) => line?.text ?? null)
      expect(texts.slice(0, -1).join('').length).toBeLessThan(PAGE_LINE_CHARS)
      for (const [at, key] of page.keys.entries()) {
        expect(lines.has(key)).toBe(false)
        lines.set(key, texts[at]!)
      }
      partition = page.exported.partition
      cursor = page.cursor
    }
  }
  return lines
}

async function read(s: Scenario, through: Host, keys = KEYS) {
  const lines = new Map<string, string>()
  for (const key of keys) {
    const outcome = await s.get(through, STRICT, key)
    if (outcome.type === 'found') lines.set(key, exportLineOf(key, outcome.versions).text)
    else expect(outcome.type).toBe('not-found')
  }
  return lines
}

const BUCKETS: Partial<BucketSettings>[] = [
  { conflict: 'siblings' },
  { conflict: 'siblings', values: 'disk' },
  { conflict: 'lww' },
  { conflict: 'atomic' },
  { conflict: 'counter' },
  { conflict: 'set' },
]

const CASES = BUCKETS.flatMap((bucket) => Object.keys(RETURNS).map((state) => [bucket, state] as const))

test.for(CASES)('lines of %j are what reads return, with a %s replica', async ([bucket, state]) => {
  const property = fc.property(scene, async ({ seed, nodes, changes, limit, busyKey }) => {
    const s = await withMissedChanges(bucket, { seed, nodes, changes })
    const { time } = s.cluster
    const keys = [...KEYS, 'new']
    // These reads cannot repair the replica, because it is still away.
    const before = await read(s, s.r0, keys)
    await RETURNS[state]!(s)
    if (bucket.conflict === 'atomic' && limit === 3) await hold(s, s.r0, 'k1', 'k2')
    const writing = change(s.r2, busyKey)
    const lines = await listed(s, state === 'dead' ? s.r0 : s.r1, { limit })
    await time.runToCompletion(writing)
    const after = await read(s, s.r0, keys)
    for (const key of keys)
      if (lines.get(key) !== null) expect([before.get(key), after.get(key)], key).toContain(lines.get(key))
  })
  await fc.assert(property, { numRuns: 3, endOnFailure: true })
})

test.for(BUCKETS)('every key of %j has a line, also if the first replica is silent', async (bucket) => {
  const s = await begin(bucket, 5)
  const expected = await read(s, s.r0)
  expect(await listed(s, s.last)).toEqual(expected)
  s.cluster.network.cut(s.r0.name, s.last.name)
  expect(await listed(s, s.last)).toEqual(expected)
})

test('a value that expires during a listing is listed whole or not at all', async () => {
  const s = await begin({ conflict: 'lww' })
  for (const key of KEYS) await s.cluster.time.runToCompletion(change(s.r0, key, 500))
  const before = await read(s, s.r0)
  expect(before.size).toBe(KEYS.length)
  for (let size = before.size; size > 0;) {
    const lines = await listed(s, s.r1, { limit: 1 })
    for (const [key, line] of lines) expect([before.get(key), null]).toContain(line)
    for (const key of (await read(s, s.r1)).keys()) expect(lines.has(key)).toBe(true)
    size = lines.size
  }
})

test('a value that is corrupt on the sender’s disk is left to a read', async () => {
  const property = fc.property(fc.nat(KEYS.length * PADDING.length - PADDING.length), async (from) => {
    const s = await begin({ values: 'disk' })
    const expected = await read(s, s.r1)
    const file = 'values-00000001'
    s.r0.disk.rotValue(file, Buffer.from(s.r0.disk.image().get(file)!).indexOf('<<', from))
    const wrong = [...(await listed(s, s.r0))].filter(([key, line]) => line !== expected.get(key))
    expect(wrong.map(([, line]) => line)).toEqual([null])
    expect(await read(s, s.r0)).toEqual(expected)
  })
  await fc.assert(property, { numRuns: 3 })
})

test('registers that a rebuilt replica has only copied are left to a read', async () => {
  const s = await begin({ conflict: 'atomic' })
  await s.kill(s.r1)
  await RETURNS['rebuilding']!(s)
  await s.untilFull(s.r1)
  await s.kill(s.r2)
  expect([...(await listed(s, s.r0)).values()]).toEqual(KEYS.map(() => null))
})

test('pages keep to their size when escapes make the lines long', async () => {
  const s = await begin({ conflict: 'lww' })
  for (const key of KEYS) await s.write(s.r0, '\0'.repeat(60_000), { w: 'all' }, key)
  expect(await listed(s, s.r0)).toEqual(await read(s, s.r0))
})

test('a snapshot has the newest values, although the holder that sends them is stale', async () => {
  const s = await begin({ conflict: 'atomic' })
  const { time } = s.cluster
  await s.kill(s.r1)
  for (const key of KEYS.slice(2)) await time.runToCompletion(change(s.r0, key))
  await s.delete(s.r0, 'k0')
  const expected = await read(s, s.r0)
  await s.kill(s.r2)
  await restartUnrepaired(s)
  const taken = await time.runToCompletion(nodeOf(s.r1).snapshots.take([BUCKET], 5000))
  assert(taken.type === 'taken')
  await time.runToCompletion(change(s.r0, 'k1'))
  for (const host of [s.r0, s.r1]) expect(await listed(s, host, { snapshot: taken.id, limit: 3 })).toEqual(expected)
})
