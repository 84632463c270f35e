// Example-based tests of whether a read's result includes a set of dots. `exhaustive-freshness.test.ts` compares the
// same logic with a brute-force reference.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { type Answer, judge } from '../../../src/simulator/checkers/inclusion.ts'
import { Scene, seenOf, type StagedWrite } from './scene.ts'

const SLACK = 100

function answer(shows: readonly StagedWrite[], spec: Partial<Answer> = {}): Answer {
  return {
    versions: shows.map(({ version }) => version),
    seen: seenOf(...shows),
    startedAt: 50,
    endedAt: 60,
    ...spec,
  }
}

function runChecker(
  scene: Scene,
  join: DotSet,
  given: Answer,
  spec: DotSet | null = null,
): { missing: string[]; risen: string[] } {
  const { missing, risen } = judge(scene.key, join, given, SLACK, spec)
  return { missing: missing.map(({ id }) => id), risen: risen.map(({ write, by }) => `${write.id} by ${by.id}`) }
}

const GOOD = { missing: [], risen: [] }

describe('nothing is missing', () => {
  test('if no dots are required', async () => {
    const scene = await Scene.open()
    scene.write('a')
    expect(runChecker(scene, DotSet.empty(), answer([]))).toEqual(GOOD)
  })

  test('if the required writes are returned or superseded by a returned write', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a] })
    expect(runChecker(scene, seenOf(a, b), answer([b]))).toEqual(GOOD)
  })

  test('if a write is superseded indirectly, by a write whose context does not cover it', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a], fate: 'unknown' })
    const c = scene.write('c', { on: [b], barely: true })
    expect(c.seen.has(a.version.dot)).toBe(false)
    expect(runChecker(scene, seenOf(a), answer([c]))).toEqual(GOOD)
  })

  test('if a write is superseded by one that the context covers but that is not returned', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a], ttlMs: 10_000 })
    expect(runChecker(scene, seenOf(a), answer([], { seen: seenOf(a, b) }))).toEqual(GOOD)
  })

  test('if the only required write is a delete', async () => {
    const scene = await Scene.open()
    expect(runChecker(scene, seenOf(scene.write('d', { kind: 'delete' })), answer([], { seen: null }))).toEqual(GOOD)
  })

  test('unless writes only supersede each other in a cycle, on which the search terminates', async () => {
    const scene = await Scene.open()
    const a = scene.write('a', { hasToken: true })
    const b = scene.write('b', { on: [a], hasToken: true })
    scene.write('a', { again: a, on: [b] })
    scene.write('b', { again: b, on: [a] })
    expect(runChecker(scene, seenOf(a), answer([], { seen: null })).missing).toEqual(['a'])
  })
})

describe('a write is missing', () => {
  test('if it is neither returned nor superseded', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(runChecker(scene, seenOf(a, b), answer([b])).missing).toEqual(['a'])
  })

  test('even if the context of the result covers it', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, seenOf(a), answer([], { seen: seenOf(a) })).missing).toEqual(['a'])
  })

  test('if its only successors were never sent, were refused, or began after the read', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    scene.write('unsent', { on: [a], kind: 'delete', unsent: true, fate: 'pending' })
    scene.write('void', { on: [a], kind: 'delete', fate: 'void' })
    scene.write('later', { on: [a], kind: 'delete', startedAt: 61 })
    expect(runChecker(scene, seenOf(a), answer([])).missing).toEqual(['a'])
    scene.write('in time', { on: [a], kind: 'delete', startedAt: 60, fate: 'unknown' })
    expect(runChecker(scene, seenOf(a), answer([])).missing).toEqual([])
  })
})

describe('a returned write is resurrected', () => {
  test('if a required write had seen it', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const tombstone = scene.write('d', { kind: 'delete', on: [a] })
    expect(runChecker(scene, seenOf(tombstone), answer([a])).risen).toEqual(['a by d'])
    expect(runChecker(scene, seenOf(a), answer([a])).risen).toEqual([])
  })

  test('but not merely because it is required itself', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, seenOf(a), answer([a]))).toEqual(GOOD)
  })

  test('only if the required attempt is the one that had seen it', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const blind = scene.write('b', { hasToken: true })
    const knowing = scene.write('b', { again: blind, on: [a], fate: 'unknown' })
    expect(runChecker(scene, seenOf(a, blind), answer([a, blind]))).toEqual(GOOD)
    expect(runChecker(scene, seenOf(a, knowing), answer([a, blind])).risen).toEqual(['a by b'])
  })

  test('in an lww bucket, if a required write has a greater timestamp', async () => {
    const scene = await Scene.open({ bucket: { conflict: 'lww' } })
    const [a, b] = [scene.write('a', { timestamp: 1 }), scene.write('b', { timestamp: 2 })]
    expect(runChecker(scene, seenOf(b), answer([a]))).toEqual({ missing: ['b'], risen: ['a by b'] })
    expect(runChecker(scene, seenOf(a), answer([b]))).toEqual(GOOD)
  })

  test('but not because of timestamps in a sibling bucket', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a', { timestamp: 1 }), scene.write('b', { timestamp: 2 })]
    expect(runChecker(scene, seenOf(a, b), answer([a, b]))).toEqual(GOOD)
  })
})
