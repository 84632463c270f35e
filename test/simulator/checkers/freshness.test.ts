// Tests the freshness checker (G9, G4): a strict read includes every strict operation that ended before it began,
// either directly or through a write that superseded it.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { checkNothingToDelete } from '../../../src/simulator/checkers/causality/freshness.ts'
import { begin, readOf } from './outcomes.ts'
import { type Scene, seenOf } from './scene.ts'
import { Scenario } from './key-scenario.ts'

describe('after a strict write', () => {
  test('a strict read that returns it passes', async () => {
    const scenario = await Scenario.begin()
    expect(scenario.read([scenario.write('a')])).toEqual([])
  })

  test('G9: a strict read finds nothing', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    expect(scenario.read([])).toEqual(['G9'])
  })

  test.for([
    ['strict', undefined, ['G9']],
    ['eventual', undefined, []],
    ['strict', DotSet.empty(), []],
  ] as const)('a %s DELETE with context %s finds nothing: %j', async ([guarantee, including, expected]) => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    const { scene } = scenario
    const read = readOf(scene, { guarantee, ...(including && { including }) })
    const outcome = { type: 'deleted', version: null, context: null, receipt: read.outcome.receipt } as const
    checkNothingToDelete(scene.world, { ...read, write: null, outcome })
    expect(scene.world.violations.found.map((violation) => violation.guarantee)).toEqual(expected)
  })

  test('G9: a strict DELETE whose context covers it finds nothing', async () => {
    const scenario = await Scenario.begin()
    const { scene } = scenario
    const read = readOf(scene, { including: seenOf(scenario.write('a')) })
    const outcome = { type: 'deleted', version: null, context: null, receipt: read.outcome.receipt } as const
    checkNothingToDelete(scene.world, { ...read, write: null, outcome })
    expect(scene.guarantees).toEqual(['G9'])
  })

  test('G9: a strict read returns only another write', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    expect(scenario.read([scenario.write('b', { fate: 'unknown' })])).toEqual(['G9'])
  })

  test('G9: a strict read returns only its sibling', async () => {
    const scenario = await Scenario.begin()
    const [a, b] = [scenario.write('a'), scenario.write('b')]
    expect(scenario.read([a, b])).toEqual([])
    expect(scenario.read([b])).toEqual(['G9'])
  })

  test.for(['eventual', 'sloppy'] as const)('a read that is only %s may miss it', async (guarantee) => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    expect(scenario.read([], { guarantee })).toEqual([])
    // Nor does such a read constrain later ones.
    const b = scenario.write('b', { fate: 'unknown' })
    scenario.read([b], { guarantee })
    expect(scenario.scene.key.strict.has(b.version.dot)).toBe(false)
  })

  test.for(['eventual', 'sloppy'] as const)('a read may miss a write that was only %s', async (guarantee) => {
    const scenario = await Scenario.begin()
    scenario.write('a', { guarantee })
    expect(scenario.read([])).toEqual([])
  })

  test('a read may miss a write that was refused or has an unknown outcome', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a', { fate: 'unknown' })
    scenario.write('b', { fate: 'void' })
    expect(scenario.read([])).toEqual([])
  })

  test('a read that began before the write ended may miss it', async () => {
    const scenario = await Scenario.begin()
    const begun = begin(scenario.scene, 5)
    scenario.write('a')
    expect(scenario.read([], { begun, endedAt: 200 })).toEqual([])
  })
})

describe('after a strict read', () => {
  // This happens without write-back: the first read finds the value on one replica, and the second asks the others.
  test('G9: the next read misses a value that it returned, even one with an unknown outcome', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    expect(scenario.read([a])).toEqual([])
    expect(scenario.read([])).toEqual(['G9'])
  })

  test('G9: the next read misses one of the siblings that it returned', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const b = scenario.write('b', { fate: 'unknown' })
    scenario.read([a, b])
    expect(scenario.read([b])).toEqual(['G9'])
  })

  test('an overlapping read may differ', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const begun = begin(scenario.scene, 50)
    expect(scenario.read([a], { startedAt: 51 })).toEqual([])
    expect(scenario.read([], { begun, endedAt: 60 })).toEqual([])
  })

  test('G9: the next read misses a value that a concurrent delete had not seen', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const tombstone = scenario.write('d', { kind: 'delete', fate: 'unknown' })
    expect(scenario.read([a], { seen: seenOf(a, tombstone) })).toEqual([])
    expect(scenario.read([])).toEqual(['G9'])
  })

  test('later reads may miss a write that only the context of its request covered', async () => {
    const scenario = await Scenario.begin()
    const [a, b] = [scenario.write('a', { fate: 'unknown' }), scenario.write('b', { fate: 'unknown' })]
    expect(scenario.read([b], { seen: seenOf(a, b), including: seenOf(a) })).toEqual([])
    expect(scenario.read([b])).toEqual([])
  })
})

describe('a superseded write', () => {
  test('may be absent if its successor is returned', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    expect(scenario.read([scenario.write('b', { on: [a] })])).toEqual([])
  })

  test('may be absent if its successor is returned, even with an unknown outcome', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    expect(scenario.read([scenario.write('b', { on: [a], fate: 'unknown' })])).toEqual([])
  })

  test('may be absent if an indirect successor is returned', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a], fate: 'unknown' })
    expect(scenario.read([scenario.write('c', { on: [b] })])).toEqual([])
  })

  test('may be absent if it was deleted', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('d', { kind: 'delete', on: [a] })
    expect(scenario.read([])).toEqual([])
  })

  test('G9: is missing although no successor was sent before the read ended', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a], fate: 'pending', unsent: true })
    scenario.write('c', { on: [a], fate: 'pending', startedAt: 500 })
    scenario.write('d', { on: [a], fate: 'void', kind: 'delete' })
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9'])
  })

  test('G9: is missing together with all of its successors', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a], fate: 'unknown' })
    scenario.write('c', { on: [b], fate: 'unknown' })
    expect(scenario.read([])).toEqual(['G9'])
  })

  test('G4: is returned again, with or without its successor', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a] })
    expect(scenario.read([a, b])).toEqual(['G4'])
    expect(scenario.read([a])).toEqual(['G9', 'G4'])
  })

  test('G4: is returned again after a strict delete', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const begun = begin(scenario.scene, 50)
    scenario.write('d', { kind: 'delete', on: [a] })
    expect(scenario.read([a], { begun })).toEqual([])
    expect(scenario.read([a])).toEqual(['G4'])
  })

  test('may still be returned after a delete that was only eventual', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('d', { kind: 'delete', on: [a], guarantee: 'eventual' })
    expect(scenario.read([a])).toEqual([])
  })
})

describe('expiry', () => {
  test('lets a value be absent from its expiry time minus the clock error, and no earlier', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a', { ttlMs: 1000 })
    expect(scenario.read([], { startedAt: 898, endedAt: 899 })).toEqual(['G9'])
    expect(scenario.read([], { startedAt: 899, endedAt: 900 })).toEqual([])
  })

  test('lets a value be absent if its successor has expired', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a], ttlMs: 1000 })
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9', 'G9'])
    expect(scenario.read([], { startedAt: 5000 })).toEqual([])
  })

  test('may happen early by the size of a clock step', async () => {
    const scenario = await Scenario.begin()
    scenario.scene.world.clockStepsMs = 3000
    scenario.write('a', { ttlMs: 5000 })
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9'])
    expect(scenario.read([], { startedAt: 2100 })).toEqual([])
  })
})

describe('freshness is not checked', () => {
  test.for([
    ['after a disk was rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
    ['if a copy was known to be lost during the read', (scene: Scene): void => void (scene.key.suspendedAt = 100)],
  ] as const)('%s', async ([, alter]) => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a] })
    alter(scenario.scene)
    expect(scenario.read([a], { startedAt: 100 })).toEqual([])
  })

  test('but is checked again as soon as the copies are restored', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    scenario.scene.key.suspendedAt = 99
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9'])
  })

  test('and the context of an unchecked read does not constrain later reads', async () => {
    const scenario = await Scenario.begin()
    scenario.scene.key.suspended = true
    scenario.write('x', { fate: 'unknown' })
    const everything = DotSet.of(...scenario.scene.key.writes.flatMap(({ dots }) => dots))
    scenario.read([], { seen: everything })
    scenario.scene.key.suspended = false
    expect(scenario.read([])).toEqual([])
  })
})
