// Freshness where more than contexts decides: stamps, and several attempts of one write.

import { describe, expect, test } from 'vitest'
import { joinStrictWrite } from '../../../src/simulator/checkers/freshness.ts'
import { judge } from '../../../src/simulator/checkers/inclusion.ts'
import { writeOf } from './outcomes.ts'
import { seenOf } from './scene.ts'
import { Scenario } from './scenario-of-a-key.ts'

describe('where the last writer wins', () => {
  const lww = { bucket: { conflict: 'lww' } } as const

  test('a greater stamp takes the place', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('a', { timestamp: 5 })
    expect(scenario.read([scenario.write('b', { timestamp: 6 })])).toEqual([])
  })

  test('G9: a smaller stamp does not', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('a', { timestamp: 5 })
    expect(scenario.read([scenario.write('b', { timestamp: 4 })])).toEqual(['G9', 'G4'])
  })

  test('G4: what lost is shown after what won', async () => {
    const scenario = await Scenario.begin(lww)
    const a = scenario.write('a', { timestamp: 5 })
    scenario.read([scenario.write('b', { timestamp: 6 })])
    expect(scenario.read([a])).toEqual(['G9', 'G4'])
  })

  test('a late hint may show where what had won is deleted and collected, if no strict answer knew it', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', on: [won], timestamp: 7 })
    expect(scenario.read([late])).toEqual([])
    // Nothing is left that could end it: from here on it lives.
    expect(scenario.read([late])).toEqual([])
    scenario.write('e', { kind: 'delete', on: [late], timestamp: 8 })
    expect(scenario.read([late])).toEqual(['G4'])
  })

  // Found by seed 71244: one home met it while it held the deletion, and named it in its context; at the other it lives.
  test('it may also where a strict answer named it, but only after the deletion', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const gone = scenario.write('d', { kind: 'delete', timestamp: 7 })
    expect(scenario.read([], { seen: seenOf(late, gone) })).toEqual([])
    expect(scenario.read([late])).toEqual([])
  })

  // Found by seed 94281.
  test('and where the deletion was only sloppy', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const tombstone = scenario.write('d', { kind: 'delete', timestamp: 7, guarantee: 'sloppy' })
    expect(scenario.read([late])).toEqual([])
    // As the last read of a run does, which all that was acknowledged must be in.
    const answer = { versions: [late.version], seen: late.seen, startedAt: 900, endedAt: 901 }
    expect(judge(scenario.scene.key, seenOf(late, tombstone), answer, 0)).toEqual({ missing: [], risen: [] })
  })

  // Found by seed 3161.
  test('and where what was greater gave way to a deletion that had not seen it', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', timestamp: 7 })
    expect(scenario.read([], { seen: seenOf(won) })).toEqual([])
    expect(scenario.read([late])).toEqual([])
  })

  test('G4: what a strict answer knew before that cannot come back by a late hint', async () => {
    const scenario = await Scenario.begin(lww)
    const early = scenario.write('a', { timestamp: 5 })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', on: [won], timestamp: 7 })
    expect(scenario.read([early])).toEqual(['G4'])
    expect(scenario.read([early])).toEqual(['G4'])
  })

  test('G4: nor what was greater than all that was gone before it', async () => {
    const scenario = await Scenario.begin(lww)
    const gone = scenario.write('x', { timestamp: 3 })
    scenario.write('y', { kind: 'delete', on: [gone], timestamp: 4 })
    const early = scenario.write('a', { timestamp: 5 })
    scenario.write('d', { kind: 'delete', on: [scenario.write('b', { timestamp: 6 })], timestamp: 7 })
    expect(scenario.read([early])).toEqual(['G4'])
  })
})

describe('idempotent writes', () => {
  test('one attempt stands for all', async () => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true })
    const second = scenario.write('a', { again: first })
    expect(scenario.read([first])).toEqual([])
    expect(scenario.read([second])).toEqual([])
  })

  test('G4: a write whose other attempt was superseded is shown again, once that was told', async () => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true })
    const second = scenario.write('a', { again: first, fate: 'unknown' })
    scenario.write('b', { on: [first] })
    expect(scenario.read([second])).toEqual(['G9', 'G4'])
  })

  test('a write that only some context names has told nobody which others died with it', async () => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true, fate: 'unknown' })
    const second = scenario.write('a', { again: first, fate: 'unknown' })
    const tombstone = scenario.write('d', { on: [first], kind: 'delete', fate: 'unknown' })
    const c = scenario.write('c', { fate: 'unknown' })
    scenario.read([c], { seen: seenOf(tombstone, c) })
    expect(scenario.read([second, c])).toEqual([])
    joinStrictWrite(writeOf(scenario.scene, tombstone, { deleted: true }))
    expect(scenario.read([second, c])).toEqual(['G4'])
  })
})
