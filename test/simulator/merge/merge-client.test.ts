// Tests that the clients of `--merge` follow load faults: a faster pace, a hot key and blind writes.

import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { MergeClient } from '../../../src/simulator/merge/merge-client.ts'
import { addToList, type Json, lostByName, MergeFunction } from '../../../src/simulator/merge/merge-function.ts'
import { MergeLaws } from '../../../src/simulator/merge/merge-laws.ts'
import { type MadeEdit, MergeLedger } from '../../../src/simulator/merge/merge-ledger.ts'
import { planFor } from '../../../src/simulator/merge/merge-run.ts'
import { runSeed } from '../../../src/simulator/run.ts'
import { planOf } from '../../../src/simulator/plans/full-plan.ts'
import type { Load } from '../../../src/simulator/world.ts'

const KEYS = ['a', 'b', 'c']
const WORKED_MS = 5000

const union = (siblings: Json[]): Json => [...new Set((siblings as string[][]).flat())].sort()
const merging = new MergeFunction({ merge: union, change: addToList, initial: [], lost: lostByName }, (code) => code())

/** Runs four clients under the load and returns their edits. */
async function editsUnder(load: Load | null): Promise<readonly MadeEdit[]> {
  const ledger = new MergeLedger()
  const plan = { ...planOf(1), buckets: [{ name: 'carts', settings: DEFAULT_BUCKET, keys: KEYS }] }
  const { violations } = await runSeed(1, {
    plan,
    work: async ({ world, observation }) => {
      const { time } = world.cluster
      const keys = KEYS.map((key) => world.history.of('carts', key))
      const deps = { world, observation, merging, laws: new MergeLaws(), ledger, keys }
      const clients = Array.from({ length: 4 }, (_, i) => new MergeClient(deps, i))
      world.load = load
      const end = time.now + WORKED_MS
      await time.runToCompletion(Promise.all(clients.map((client) => client.run(() => time.now >= end))))
      world.load = null
    },
  })
  expect(violations).toEqual([])
  return ledger.edits
}

const onKey = (edits: readonly MadeEdit[], key: string): number => edits.filter((edit) => edit.key.key === key).length
const areBlind = (edits: readonly MadeEdit[]): number =>
  edits.filter(({ write }) => write.context?.isEmpty === true).length

test('a load fault sets the pace, the key, and whether clients read before they write', async () => {
  const usual = await editsUnder(null)
  expect(usual.length).toBeGreaterThan(20)
  expect(onKey(usual, 'b')).toBeLessThan(usual.length / 2)
  expect(areBlind(usual)).toBeLessThan(usual.length / 4)

  const hurried = await editsUnder({ pace: 0.15 })
  expect(hurried.length).toBeGreaterThan(2 * usual.length)

  const hot = await editsUnder({ hot: { bucket: 'carts', key: 'b' } })
  expect(onKey(hot, 'b')).toBeGreaterThan(0.7 * hot.length)

  const blind = await editsUnder({ isBlind: true })
  expect(areBlind(blind)).toBeGreaterThan(0.6 * blind.length)
})

test('merge plans omit the huge-values fault, because the module determines the values', () => {
  const seeds = Array.from({ length: 50 }, (_, seed) => seed)
  expect(seeds.some((seed) => planOf(seed).faults.includes('huge-values'))).toBe(true)
  expect(seeds.filter((seed) => planFor(seed).faults.includes('huge-values'))).toEqual([])
})
