// How a directory is judged if it, or the run that a member has seen, keeps no history. The scenarios in
// `old-copies.test.ts` cover directories with one.

import { expect, test } from 'vitest'
import { type DiskClaim, DiskWatermarks } from '../../../src/dynamo/cluster/disk-watermarks.ts'

/** A later run has a greater name, unless a clock was wrong. */
const older = (run: string, recovered: number): DiskClaim => ({
  name: 'a',
  storage: 'disk',
  run,
  recovered,
  endedRuns: undefined,
})

/** Returns a function that starts a member, always on the same catalog. */
function member(): () => DiskWatermarks {
  const catalog = new Map<string, string>()
  const storage = {
    catalogNames: () => [...catalog.keys()],
    catalogText: (name: string) => catalog.get(name),
    setCatalog: (name: string, bytes: Uint8Array | null) => catalog.set(name, Buffer.from(bytes ?? []).toString()).size,
    synced: () => Promise.resolve(),
  }
  return () => new DiskWatermarks({ storage, storageOf: () => 'disk', onVerdict: () => {} })
}

function see(watermarks: DiskWatermarks, claim: DiskClaim, lsn: number): DiskWatermarks {
  expect(watermarks.refuses(claim)).toBe(false)
  watermarks.meet(claim)
  watermarks.note(claim, lsn)
  return watermarks
}

test('a refused copy without a history stays refused when its log has grown, or its clock has gone back', () => {
  const start = member()
  const first = see(start(), older('run 5', 10), 100)
  expect(first.refuses(older('run 6', 90))).toBe(true)
  for (const watermarks of [first, start()])
    for (const copy of [older('run 7', 500), older('run 1', 90), { ...older('run 8', 500), endedRuns: [] }])
      expect(watermarks.refuses(copy)).toBe(true)
})

test('an original that outlives the refusal of its clone may restart', () => {
  const start = member()
  const watermarks = see(start(), older('run 5', 10), 100)
  expect(watermarks.refuses(older('run 6', 90))).toBe(true)
  see(watermarks, older('run 5', 10), 120)
  expect(start().refuses(older('run 7', 120))).toBe(false)
  expect(start().refuses(older('run 8', 90))).toBe(true)
})

test('an upgrade, a rollback and another upgrade are all admitted, and a copy from before them is not', () => {
  const watermarks = see(member()(), older('run 1', 0), 100)
  see(watermarks, { ...older('run 2', 100), endedRuns: [] }, 200)
  see(watermarks, older('run 3', 200), 300)
  // The history ends where an upgrade that never served left it.
  see(watermarks, { ...older('run 4', 300), endedRuns: [{ number: 1, run: 'run 2', lsn: 200 }] }, 400)
  expect(watermarks.refuses(older('run 5', 100))).toBe(true)
})

test('after a copy was refused at its upgrade, the true directory is admitted and the grown copy is not', () => {
  const upgraded = (run: string, recovered: number, lsn: number): DiskClaim => ({
    ...older(run, recovered),
    endedRuns: [{ number: 0, run: '0', lsn }],
  })
  const start = member()
  expect(see(start(), older('run 5', 10), 100).refuses(upgraded('run 6', 90, 90))).toBe(true)
  expect(start().refuses(upgraded('run 7', 500, 90))).toBe(true)
  expect(start().refuses(upgraded('run 8', 100, 100))).toBe(false)
  expect(start().refuses(older('run 9', 100))).toBe(false)
})
