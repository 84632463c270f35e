// When two passes prove that keys without a register stayed missing.

import { expect, test } from 'vitest'
import { KeyGroups } from '../../../src/extensions/atomic/key-groups.ts'
import { type OptimisticReadDeps, readInPasses } from '../../../src/extensions/atomic/optimistic-read.ts'
import type { KeyPlan } from '../../../src/dynamo/coordinator/plan.ts'

/** Reads two missing keys, whose acceptors report these sweep stamps in each pass. */
async function isProven(stampsIn: (pass: number) => Record<string, number>, digestIn = (_pass: number) => 'same') {
  let reads = 0
  const observe = async () => {
    const pass = reads++ >> 1
    const sweepStamps = new Map(Object.entries(stampsIn(pass)))
    const primaries = { readers: ['x', 'y', 'z'], others: null }
    return { register: null, membersDigest: digestIn(pass), primaries, sweepStamps }
  }
  const deps = { clock: { monotonic: () => 0 }, nowMs: () => 0, locks: { observe } } as unknown as OptimisticReadDeps
  const plan = { name: { bucket: 'b' }, deadlineAt: 1000 } as KeyPlan
  const wanted = { keys: ['a', 'b'], groups: new KeyGroups(1000, () => 0), bytesMax: 1000, onlyMissing: false }
  return (await readInPasses(deps, plan, wanted)) !== null
}

test('a key stayed missing only if a quorum under one member table has granted no sweep', async () => {
  expect(await isProven(() => ({ x: 1, y: 7 }))).toBe(true)
  expect(await isProven((pass) => ({ x: 1, y: 7 + pass }))).toBe(false)
  expect(await isProven(() => ({ x: 1 }))).toBe(false)
  expect(await isProven(() => ({ x: 1, y: 7 }), String)).toBe(false)
})

test('one sweep of another key only costs a third pass', async () => {
  expect(await isProven((pass) => ({ x: 1, y: pass === 0 ? 7 : 8 }))).toBe(true)
})
