// Tests the G16 checkers on scripted histories.

import { expect, test } from 'vitest'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import {
  checkTimestamp,
  checkWritable,
  checkWriteOrder,
} from '../../../src/simulator/checkers/causality/write-order.ts'
import { ALL_CLOCKS, Stability } from '../../../src/simulator/evidence/stability.ts'
import { failureOf, receiptOf, writeOf } from './outcomes.ts'
import { Scene } from './scene.ts'

/** An `lww` key with one strict write, which has timestamp 100 and ended at time 10. */
async function afterStrictWrite() {
  const scene = await Scene.open({ bucket: { conflict: 'lww' } })
  const first = scene.write('a', { timestamp: 100, endedAt: 10 })
  checkWriteOrder(scene.world, writeOf(scene, first, { endedAt: 10 }))
  return { scene, first }
}

test.for([
  ['a later strict write with a smaller timestamp', 50, 20, 'strict', ['G16']],
  ['a later strict write with a greater timestamp', 150, 20, 'strict', []],
  ['a concurrent write with a smaller timestamp', 50, 5, 'strict', []],
  ['a later sloppy write with a smaller timestamp', 50, 20, 'sloppy', []],
] as const)('%s', async ([, timestamp, startedAt, guarantee, violated]) => {
  const { scene } = await afterStrictWrite()
  const second = scene.write('b', { timestamp, startedAt, endedAt: 30 })
  checkWriteOrder(scene.world, writeOf(scene, second, { startedAt, endedAt: 30, guarantee }))
  expect(scene.guarantees).toEqual(violated)
})

test.for([
  [50, ['G16']],
  [150, []],
] as const)('a version with timestamp %i whose context saw timestamp 100', async ([timestamp, violated]) => {
  const { scene, first } = await afterStrictWrite()
  const { write, version, seen } = scene.write('b', { on: [first], timestamp, startedAt: 20 })
  checkTimestamp(scene.world, scene.key, write, writeKeyState(version, seen, []))
  expect(scene.guarantees).toEqual(violated)
})

test('a write may be refused for its timestamp only while a clock is wrong', async () => {
  const { scene } = await afterStrictWrite()
  const stability = new Stability(() => 0)
  const refusal = failureOf(scene, { outcome: { type: 'clock-ahead', receipt: receiptOf(scene, 'eventual') } })
  stability.begin(ALL_CLOCKS)
  checkWritable(scene.world, stability, refusal)
  expect(scene.guarantees).toEqual([])
  stability.end(ALL_CLOCKS)
  checkWritable(scene.world, stability, refusal)
  expect(scene.guarantees).toEqual(['G16'])
})

test('G16: an attempt loses to a strict write, although another attempt has a greater timestamp', async () => {
  const { scene } = await afterStrictWrite()
  const lost = scene.write('b', { hasToken: true, timestamp: 50, startedAt: 20, endedAt: 30 })
  scene.write('b', { again: lost, timestamp: 150, startedAt: 25, fate: 'unknown' })
  checkWriteOrder(scene.world, writeOf(scene, lost, { startedAt: 20, endedAt: 30 }))
  expect(scene.guarantees).toEqual(['G16'])
})

test.for([
  ['after', 20, ['G16']],
  ['before', 5, []],
] as const)('a strict retry of a losing write that began %s the winner ended', async ([, startedAt, violated]) => {
  const { scene } = await afterStrictWrite()
  const lost = scene.write('b', { hasToken: true, timestamp: 50, startedAt, endedAt: 50 })
  checkWriteOrder(scene.world, writeOf(scene, lost, { startedAt: 40, endedAt: 50 }))
  expect(scene.guarantees).toEqual(violated)
})
