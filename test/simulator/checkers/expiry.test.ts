// Tests the expiry checker (G15): a value with a TTL expires on time, within the clock error, and does not come back.

import { expect, test } from 'vitest'
import { checkExpiry, expirySlackMs } from '../../../src/simulator/checkers/causality/expiry.ts'
import { joinStrictWrite } from '../../../src/simulator/checkers/causality/freshness.ts'
import { type Guarantee, readOf, writeOf } from './outcomes.ts'
import { Scene, type StagedWrite, type WriteSpec } from './scene.ts'

const TTL = 1000
/** The time at which the write is acknowledged. */
const ENDED = 10
const SLACK = 100

interface Lifetime {
  readonly scene: Scene
  readonly staged: StagedWrite
  /** Checks a read that starts at `at` and returns `shows`. */
  readonly read: (at: number, shows: readonly StagedWrite[], guarantee?: Guarantee) => void
}

async function lifetime(staged: WriteSpec = {}): Promise<Lifetime> {
  const scene = await Scene.open()
  expect(expirySlackMs(scene.world)).toBe(SLACK)
  const write = scene.write('a', { ttlMs: TTL, endedAt: ENDED, ...staged })
  joinStrictWrite(writeOf(scene, write))
  const read: Lifetime['read'] = (startedAt, shows, guarantee = 'strict') =>
    checkExpiry(scene.world, readOf(scene, { shows, startedAt, guarantee }))
  return { scene, staged: write, read }
}

test('a value may be returned until its expiry plus the clock error', async () => {
  const { scene, staged, read } = await lifetime()
  for (const at of [20, TTL, ENDED + TTL + SLACK]) read(at, [staged], 'eventual')
  expect(scene.found).toEqual([])
})

test('G15: a value is returned after its expiry plus the clock error', async () => {
  const { scene, staged, read } = await lifetime()
  read(ENDED + TTL + SLACK + 1, [staged], 'eventual')
  expect(scene.guarantees).toEqual(['G15'])
})

test('G15: a write with an unknown outcome outlives its TTL', async () => {
  const { scene, staged, read } = await lifetime({ fate: 'unknown' })
  read(100_000, [staged])
  expect(scene.guarantees).toEqual(['G15'])
})

test('an idempotent write expires with its last attempt at the latest, and for a strict read with its first', async () => {
  const { scene, staged, read } = await lifetime({ hasToken: true })
  scene.write('a', { again: staged, startedAt: 50_000 })
  read(50_500, [staged], 'eventual')
  expect(scene.found).toEqual([])
  read(100_000, [staged], 'eventual')
  expect(scene.guarantees).toEqual(['G15'])
  read(50_500, [staged], 'strict')
  expect(scene.guarantees).toEqual(['G15', 'G15'])
})

test('G15: a clock step delays an expiry by its size at most', async () => {
  const { scene, staged, read } = await lifetime()
  scene.world.clockStepsMs = 3000
  read(4000, [staged])
  expect(scene.found).toEqual([])
  read(5000, [staged])
  expect(scene.guarantees).toEqual(['G15'])
})

test('expiry times are not checked after an undetected rollback of a disk', async () => {
  const { scene, staged, read } = await lifetime()
  scene.world.disksTrusted = false
  read(100_000, [staged])
  expect(scene.found).toEqual([])
})

test('a value without a TTL may be returned at any time', async () => {
  const scene = await Scene.open()
  checkExpiry(scene.world, readOf(scene, { shows: [scene.write('a')], startedAt: 1e9 }))
  expect(scene.found).toEqual([])
})

test('G15: a value is returned after a strict read reported it as expired', async () => {
  const { scene, staged, read } = await lifetime()
  read(1050, [])
  read(1060, [staged])
  expect(scene.guarantees).toEqual(['G15'])
})

test('G15: an expiry is final despite later clock faults and restarts', async () => {
  for (const stepsMs of [0, 3000]) {
    for (const ended of [true, false]) {
      const { scene, staged, read } = await lifetime()
      scene.world.clockStepsMs = stepsMs
      read(1050, [])
      const [host] = scene.primaries
      if (ended) host?.departed.push({ storage: scene.components(host.name).storage, at: 1055, dataLosses: 0 })
      read(1060, [staged])
      expect(scene.guarantees).toEqual(['G15'])
    }
  }
})

test('a read that overlaps the read that reported the expiry may still return the value', async () => {
  const { scene, staged, read } = await lifetime()
  read(1050, [])
  read(1051, [staged])
  expect(scene.found).toEqual([])
})

test.for(['eventual', 'sloppy'] as const)(
  'a read that is only %s neither makes an expiry final nor violates it',
  async (guarantee) => {
    const { scene, staged, read } = await lifetime()
    read(1050, [], guarantee)
    read(1060, [staged])
    read(1070, [])
    read(1080, [staged], guarantee)
    expect(scene.found).toEqual([])
  },
)

test('a read that was allowed to miss a write has not reported it as expired', async () => {
  const scene = await Scene.open()
  const staged = scene.write('a', { ttlMs: TTL, fate: 'unknown' })
  checkExpiry(scene.world, readOf(scene, { startedAt: 50 }))
  checkExpiry(scene.world, readOf(scene, { startedAt: 60, shows: [staged] }))
  expect(scene.found).toEqual([])
})

test('a superseded value does not count as reported expired', async () => {
  const { scene, staged, read } = await lifetime()
  const over = scene.write('b', { on: [staged] })
  read(500, [over])
  expect(scene.key.expiredAt.size).toBe(0)
})

test('expiry is not checked while a copy is known to be lost', async () => {
  const { scene, staged, read } = await lifetime()
  read(1050, [])
  scene.key.suspended = true
  read(1060, [staged])
  scene.key.suspended = false
  scene.key.suspendedAt = 1070
  read(1065, [staged])
  expect(scene.found).toEqual([])
})

test.for([900, 1100])(
  'G15: no attempt of an expired write may be returned, whenever it was made (%d)',
  async (startedAt) => {
    const { scene, staged, read } = await lifetime({ hasToken: true })
    const second = scene.write('a', { again: staged, startedAt })
    read(1050, [])
    read(1100, [second])
    expect(scene.guarantees).toEqual(['G15'])
  },
)
