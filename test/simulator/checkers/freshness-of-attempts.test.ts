// Tests the freshness checker where contexts alone do not decide: last-writer-wins timestamps, and several attempts of
// one write.

import { describe, expect, test } from 'vitest'
import { joinStrictWrite } from '../../../src/simulator/checkers/causality/freshness.ts'
import { judge } from '../../../src/simulator/checkers/inclusion.ts'
import { writeOf } from './outcomes.ts'
import { seenOf } from './scene.ts'
import { Scenario } from './key-scenario.ts'

describe('in an lww bucket', () => {
  const lww = { bucket: { conflict: 'lww' } } as const

  test('a write with a greater timestamp replaces a strict write', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('a', { timestamp: 5 })
    expect(scenario.read([scenario.write('b', { timestamp: 6 })])).toEqual([])
  })

  test('G9: a write with a smaller timestamp is returned instead of a strict write', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('a', { timestamp: 5 })
    expect(scenario.read([scenario.write('b', { timestamp: 4 })])).toEqual(['G9', 'G4'])
  })

  test('G4: the loser is returned after the winner was', async () => {
    const scenario = await Scenario.begin(lww)
    const a = scenario.write('a', { timestamp: 5 })
    scenario.read([scenario.write('b', { timestamp: 6 })])
    expect(scenario.read([a])).toEqual(['G9', 'G4'])
  })

  test('a late hint that no strict operation knew may appear once the winner is deleted and purged', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', on: [won], timestamp: 7 })
    expect(scenario.read([late])).toEqual([])
    // No version is left to supersede it, so it stays live.
    expect(scenario.read([late])).toEqual([])
    scenario.write('e', { kind: 'delete', on: [late], timestamp: 8 })
    expect(scenario.read([late])).toEqual(['G4'])
  })

  // One replica got the hint while it held the tombstone and added it to its context. On another replica the value is
  // live.
  test('a late hint may appear even if a strict context covered it, provided that this was after the delete', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const gone = scenario.write('d', { kind: 'delete', timestamp: 7 })
    expect(scenario.read([], { seen: seenOf(late, gone) })).toEqual([])
    expect(scenario.read([late])).toEqual([])
  })

  test('a late hint may appear if the delete was only sloppy', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const tombstone = scenario.write('d', { kind: 'delete', timestamp: 7, guarantee: 'sloppy' })
    expect(scenario.read([late])).toEqual([])
    // Check it like the final read of a run, which must include every acknowledged write.
    const answer = { versions: [late.version], seen: late.seen, startedAt: 900, endedAt: 901 }
    expect(judge(scenario.scene.key, seenOf(late, tombstone), answer, 0)).toEqual({
      missing: [],
      risen: [],
      isLate: true,
    })
  })

  test('a late hint may appear if the winner lost to a delete that had not seen it', async () => {
    const scenario = await Scenario.begin(lww)
    const late = scenario.write('a', { timestamp: 5, fate: 'unknown' })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', timestamp: 7 })
    expect(scenario.read([], { seen: seenOf(won) })).toEqual([])
    expect(scenario.read([late])).toEqual([])
  })

  test('G4: a value that a strict operation knew before the delete comes back', async () => {
    const scenario = await Scenario.begin(lww)
    const early = scenario.write('a', { timestamp: 5 })
    const won = scenario.write('b', { timestamp: 6 })
    scenario.write('d', { kind: 'delete', on: [won], timestamp: 7, startedAt: 10 })
    expect(scenario.read([early])).toEqual(['G4'])
    expect(scenario.read([early])).toEqual(['G4'])
  })

  test('G4: such a value comes back after an earlier delete with a smaller timestamp', async () => {
    const scenario = await Scenario.begin(lww)
    const gone = scenario.write('x', { timestamp: 3 })
    scenario.write('y', { kind: 'delete', on: [gone], timestamp: 4 })
    const early = scenario.write('a', { timestamp: 5 })
    scenario.write('d', { kind: 'delete', on: [scenario.write('b', { timestamp: 6 })], timestamp: 7, startedAt: 10 })
    expect(scenario.read([early])).toEqual(['G4'])
  })

  test('G4: a strict write that overlapped one delete survives another, which began after it', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('x', { kind: 'delete', timestamp: 6 })
    const strict = scenario.write('a', { timestamp: 5 })
    expect(scenario.read([strict])).toEqual([])
    scenario.write('d', { kind: 'delete', timestamp: 7, startedAt: 200 })
    expect(scenario.read([strict], { startedAt: 300 })).toEqual(['G4'])
  })

  test('G4: a strict write comes back after a strict read has shown that it lost to a delete', async () => {
    const scenario = await Scenario.begin(lww)
    scenario.write('d', { kind: 'delete', timestamp: 6 })
    const strict = scenario.write('a', { timestamp: 5 })
    strict.write.strictAck = { at: 1, timestamp: 5, dot: strict.version.dot }
    expect(scenario.read([])).toEqual([])
    expect(scenario.read([strict], { startedAt: 200 })).toEqual(['G4'])
  })
})

describe('idempotent writes', () => {
  test('any attempt counts as the write', async () => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true })
    const second = scenario.write('a', { again: first })
    expect(scenario.read([first])).toEqual([])
    expect(scenario.read([second])).toEqual([])
  })

  test('G4: an attempt is returned after a strict write superseded another attempt', async () => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true })
    const second = scenario.write('a', { again: first, fate: 'unknown' })
    scenario.write('b', { on: [first] })
    expect(scenario.read([second])).toEqual(['G9', 'G4'])
  })

  test.for([
    ['an earlier', 4, ['G4']],
    ['a later', 6, []],
  ] as const)('an attempt that superseded %s write outlives the first attempt', async ([, timestamp, violated]) => {
    const scenario = await Scenario.begin()
    const first = scenario.write('a', { hasToken: true, timestamp: 5 })
    const other = scenario.write('b', { timestamp })
    const second = scenario.write('a', { again: first, on: [other], timestamp: 7, fate: 'unknown' })
    const next = scenario.write('c', { on: [first, other], timestamp: 8 })
    expect(scenario.read([second, next])).toEqual(violated)
  })

  test.for([
    ['without a clock step', false, 'eventual', ['G4']],
    ['after a clock step, with a strict receipt', true, 'strict', ['G4']],
    ['after a clock step, with an eventual receipt', true, 'eventual', []],
  ] as const)(
    'an attempt outlives a write with a smaller timestamp %s',
    async ([, hasStepped, guarantee, violated]) => {
      const scenario = await Scenario.begin()
      const { scene } = scenario
      const first = scene.write('a', { hasToken: true, timestamp: 100, fate: 'unknown' })
      const second = scene.write('a', { again: first, timestamp: 101, fate: 'unknown' })
      const next = scene.write('b', { on: [first], timestamp: 5 })
      for (const attempt of next.write.attempts.values()) attempt.mayLeaveDuplicate = hasStepped
      joinStrictWrite(writeOf(scene, next, { guarantee, startedAt: 0 }))
      expect(scenario.read([next])).toEqual([])
      expect(scenario.read([second, next])).toEqual(violated)
    },
  )

  test('a write that is only covered by a returned context does not rule out duplicates of what it superseded', async () => {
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
