// How a directory is judged by a stored verdict on a run without a history, as releases before 0.5.0 had them. The
// scenarios in `old-copies.test.ts` cover all other cases.

import { expect, test } from 'vitest'
import { endLastRun } from '../../../src/dynamo/cluster/disks/disk-history.ts'
import { DiskWatermarks } from '../../../src/dynamo/cluster/disks/disk-watermarks.ts'

function storageOf(entries: Record<string, unknown>, lastLsn = 0) {
  const catalog = new Map(Object.entries(entries).map(([name, value]) => [name, JSON.stringify(value)]))
  return {
    lastLsn,
    catalogNames: (prefix: string) => [...catalog.keys()].filter((name) => name.startsWith(prefix)),
    catalogText: (name: string) => catalog.get(name),
    setCatalog: (name: string, bytes: Uint8Array | null) => catalog.set(name, Buffer.from(bytes ?? []).toString()).size,
    synced: () => Promise.resolve(),
  }
}

/** Starts the directory beside a member that has seen its log at a length of 200, in a run without a history. */
function isRefused(directory: ReturnType<typeof storageOf>, isLengthTrusted = true): boolean {
  const verdict = { member: 'a', storage: 'disk', number: 0, run: 'run 4', lsn: 200, isLengthTrusted, revision: 0 }
  const storage = storageOf({ 'disk-verdict/a': verdict })
  const judge = new DiskWatermarks({ storage, storageOf: () => 'disk', onVerdict: () => {} })
  const endedRuns = endLastRun(directory, 'a')
  return judge.refuses({ name: 'a', storage: 'disk', run: 'run 9', recovered: directory.lastLsn, endedRuns })
}

const ROLLED_BACK = {
  runs: [
    { number: 0, run: '0', lsn: 50 },
    { number: 1, run: 'run 2', lsn: null },
  ],
}

test.each([
  ['never had a history', {}],
  ['was rolled back from a release with a history', ROLLED_BACK],
])('of a directory that %s, the original is admitted, and a copy is refused even once it has grown', (_, entries) => {
  expect(isRefused(storageOf(entries, 200))).toBe(false)
  const copy = storageOf(entries, 150)
  expect(isRefused(copy)).toBe(true)
  copy.lastLsn = 500
  expect(isRefused(copy)).toBe(true)
})

test('every directory is refused if a copy may have grown before it had a history', () => {
  expect(isRefused(storageOf({}, 500), false)).toBe(true)
})
