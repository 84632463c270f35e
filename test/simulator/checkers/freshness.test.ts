// Between operations that are both strict: what ended before a read began is in it, itself or through a write that had seen it.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { checkNothingToDelete } from '../../../src/simulator/checkers/freshness.ts'
import { begin, readOf } from './outcomes.ts'
import { type Scene, seenOf } from './scene.ts'
import { Scenario } from './scenario-of-a-key.ts'

describe('after a strict write', () => {
  test('a strict read shows it', async () => {
    const scenario = await Scenario.begin()
    expect(scenario.read([scenario.write('a')])).toEqual([])
  })

  test('G9: a strict read shows nothing', async () => {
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

  test('G9: a strict read shows only another one', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    expect(scenario.read([scenario.write('b', { fate: 'unknown' })])).toEqual(['G9'])
  })

  test('G9: it was a sibling of what is shown, and is missing', async () => {
    const scenario = await Scenario.begin()
    const [a, b] = [scenario.write('a'), scenario.write('b')]
    expect(scenario.read([a, b])).toEqual([])
    expect(scenario.read([b])).toEqual(['G9'])
  })

  test.for(['eventual', 'sloppy'] as const)('a read that is only %s owes nothing', async (guarantee) => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    expect(scenario.read([], { guarantee })).toEqual([])
    // And says nothing to those after it.
    const b = scenario.write('b', { fate: 'unknown' })
    scenario.read([b], { guarantee })
    expect(scenario.scene.key.strict.has(b.version.dot)).toBe(false)
  })

  test.for(['eventual', 'sloppy'] as const)('nothing is owed to a write that was only %s', async (guarantee) => {
    const scenario = await Scenario.begin()
    scenario.write('a', { guarantee })
    expect(scenario.read([])).toEqual([])
  })

  test('nothing is owed to a write whose outcome nobody knows, or that was refused', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a', { fate: 'unknown' })
    scenario.write('b', { fate: 'void' })
    expect(scenario.read([])).toEqual([])
  })

  test('a read that began before it ended owes nothing', async () => {
    const scenario = await Scenario.begin()
    const begun = begin(scenario.scene, 5)
    scenario.write('a')
    expect(scenario.read([], { begun, endedAt: 200 })).toEqual([])
  })
})

describe('after a strict read', () => {
  // No write-back: what the first reader met at one home the second does not find at the others.
  test('G9: what it showed is missing in the next, though its outcome is unknown', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    expect(scenario.read([a])).toEqual([])
    expect(scenario.read([])).toEqual(['G9'])
  })

  test('G9: a value is missing on top of which only what nobody saw was written', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const b = scenario.write('b', { fate: 'unknown' })
    scenario.read([a, b])
    expect(scenario.read([b])).toEqual(['G9'])
  })

  test('two that overlap may differ', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const begun = begin(scenario.scene, 50)
    expect(scenario.read([a], { startedAt: 51 })).toEqual([])
    expect(scenario.read([], { begun, endedAt: 60 })).toEqual([])
  })

  test('G9: a deletion that it knew of is forgotten, and the value is missing that the deletion had not seen', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a', { fate: 'unknown' })
    const tombstone = scenario.write('d', { kind: 'delete', fate: 'unknown' })
    expect(scenario.read([a], { seen: seenOf(a, tombstone) })).toEqual([])
    expect(scenario.read([])).toEqual(['G9'])
  })

  test("what only its client's own context knew is owed by nobody", async () => {
    const scenario = await Scenario.begin()
    const [a, b] = [scenario.write('a', { fate: 'unknown' }), scenario.write('b', { fate: 'unknown' })]
    expect(scenario.read([b], { seen: seenOf(a, b), including: seenOf(a) })).toEqual([])
    expect(scenario.read([b])).toEqual([])
  })
})

describe('superseded', () => {
  test('by what is shown', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    expect(scenario.read([scenario.write('b', { on: [a] })])).toEqual([])
  })

  test('by what is shown, whatever became of it', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    expect(scenario.read([scenario.write('b', { on: [a], fate: 'unknown' })])).toEqual([])
  })

  test('by way of another that nobody shows', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a], fate: 'unknown' })
    expect(scenario.read([scenario.write('c', { on: [b] })])).toEqual([])
  })

  test('by a deletion, which leaves nothing', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('d', { kind: 'delete', on: [a] })
    expect(scenario.read([])).toEqual([])
  })

  test('G9: by nothing that left its coordinator before the read ended', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a], fate: 'pending', unsent: true })
    scenario.write('c', { on: [a], fate: 'pending', startedAt: 500 })
    scenario.write('d', { on: [a], fate: 'void', kind: 'delete' })
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9'])
  })

  test('G9: by something, but neither that nor what took its place is there', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a], fate: 'unknown' })
    scenario.write('c', { on: [b], fate: 'unknown' })
    expect(scenario.read([])).toEqual(['G9'])
  })

  test('G4: and shown again, beside what superseded it or alone', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const b = scenario.write('b', { on: [a] })
    expect(scenario.read([a, b])).toEqual(['G4'])
    expect(scenario.read([a])).toEqual(['G9', 'G4'])
  })

  test('G4: by a deletion, and shown again', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    const begun = begin(scenario.scene, 50)
    scenario.write('d', { kind: 'delete', on: [a] })
    expect(scenario.read([a], { begun })).toEqual([])
    expect(scenario.read([a])).toEqual(['G4'])
  })

  test('only what was told: an eventual deletion may show late', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('d', { kind: 'delete', on: [a], guarantee: 'eventual' })
    expect(scenario.read([a])).toEqual([])
  })
})

describe('expiry', () => {
  test('excuses what is over, within what clocks may be wrong by, and nothing before', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a', { ttlMs: 1000 })
    expect(scenario.read([], { startedAt: 898, endedAt: 899 })).toEqual(['G9'])
    expect(scenario.read([], { startedAt: 899, endedAt: 900 })).toEqual([])
  })

  test('excuses what was superseded by what is over', async () => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a], ttlMs: 1000 })
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9', 'G9'])
    expect(scenario.read([], { startedAt: 5000 })).toEqual([])
  })

  test('is not judged by time where a clock was wrong', async () => {
    const scenario = await Scenario.begin()
    scenario.scene.world.clocksTrusted = false
    scenario.write('a', { ttlMs: 1000 })
    expect(scenario.read([])).toEqual([])
  })
})

describe('nothing is judged', () => {
  test.for([
    ['with a disk from the past', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
    ['when it was known so during the read', (scene: Scene): void => void (scene.key.suspendedAt = 100)],
  ] as const)('%s', async ([, bend]) => {
    const scenario = await Scenario.begin()
    const a = scenario.write('a')
    scenario.write('b', { on: [a] })
    bend(scenario.scene)
    expect(scenario.read([a], { startedAt: 100 })).toEqual([])
  })

  test('and again as soon as the copies are back', async () => {
    const scenario = await Scenario.begin()
    scenario.write('a')
    scenario.scene.key.suspendedAt = 99
    expect(scenario.read([], { startedAt: 100 })).toEqual(['G9'])
  })

  test('nor does what such a read claimed to know count', async () => {
    const scenario = await Scenario.begin()
    scenario.scene.key.suspended = true
    scenario.write('x', { fate: 'unknown' })
    const everything = DotSet.of(...scenario.scene.key.writes.flatMap(({ dots }) => dots))
    scenario.read([], { seen: everything })
    scenario.scene.key.suspended = false
    expect(scenario.read([])).toEqual([])
  })
})
