// A read with a context includes it; a write supersedes exactly what its client said it had seen; its answer claims no more.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import {
  checkAnsweredContext,
  checkContextReached,
  checkSent,
  checkShownContext,
} from '../../../src/simulator/checkers/context.ts'
import { type ReadReported, readOf, type WriteAnswerReported, writeOf } from './outcomes.ts'
import { Scene, seenOf, type Reported } from './scene.ts'

describe('G8: a read with a context', () => {
  function judged(scene: Scene, reported: ReadReported): string[] {
    const before = scene.found.length
    checkContextReached(scene.world, readOf(scene, { guarantee: 'eventual', ...reported }))
    return scene.guarantees.slice(before)
  }

  test('shows what it includes, or what superseded that', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a] })
    const including = seenOf(a)
    expect(judged(scene, { shows: [a], including })).toEqual([])
    expect(judged(scene, { shows: [b], including })).toEqual([])
    expect(judged(scene, { shows: [], including: seenOf(scene.write('d', { kind: 'delete', on: [a] })) })).toEqual([])
  })

  test('misses a write of it, though the receipt is only eventual', async () => {
    const scene = await Scene.open()
    const including = seenOf(scene.write('a', { fate: 'unknown' }))
    expect(judged(scene, { including })).toEqual(['G8'])
    expect(judged(scene, { shows: [scene.write('b')], including })).toEqual(['G8'])
  })

  test('shows what the context says was superseded', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const tombstone = scene.write('d', { kind: 'delete', on: [a] })
    expect(judged(scene, { shows: [a], including: seenOf(tombstone) })).toEqual(['G8'])
  })

  test('without one it owes nothing', async () => {
    const scene = await Scene.open()
    scene.write('a')
    expect(judged(scene, {})).toEqual([])
  })

  test.for([
    ['with a disk from the past', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
    ['when it was known so during the read', (scene: Scene): void => void (scene.key.suspendedAt = 100)],
  ] as const)('%s nothing is judged', async ([, bend]) => {
    const scene = await Scene.open()
    const including = seenOf(scene.write('a'))
    bend(scene)
    expect(judged(scene, { including, startedAt: 100 })).toEqual([])
  })

  // Found by seed 80062: a hint came when the deletion was collected, which the context had not seen.
  test.for([true, false])(
    'shows what a greater one of it would have ended, unless that is deleted: %s',
    async (deleted) => {
      const scene = await Scene.open({ bucket: { conflict: 'lww' } })
      const late = scene.write('a', { timestamp: 5 })
      const won = scene.write('b', { timestamp: 6 })
      if (deleted) scene.write('d', { kind: 'delete', on: [won], timestamp: 7 })
      expect(judged(scene, { shows: [late], including: seenOf(won), seen: seenOf(late, won) })).toEqual(
        deleted ? [] : ['G8', 'G8'],
      )
    },
  )
})

describe("a read's context", () => {
  function judged(scene: Scene, reported: ReadReported): string[] {
    const before = scene.found.length
    checkShownContext(scene.world, readOf(scene, { guarantee: 'eventual', ...reported }))
    return scene.guarantees.slice(before)
  }

  test('names what is shown, and what that superseded', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const [b, c] = [scene.write('b', { on: [a] }), scene.write('c')]
    expect(judged(scene, { shows: [b, c] })).toEqual([])
    expect(judged(scene, { shows: [], seen: seenOf(scene.write('d', { kind: 'delete', on: [b, c] })) })).toEqual([])
    expect(judged(scene, {})).toEqual([])
  })

  test('G6: does not name what is shown', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(judged(scene, { shows: [a, b], seen: seenOf(a) })).toEqual(['G6'])
    expect(judged(scene, { shows: [a, b], seen: DotSet.empty() })).toEqual(['G6', 'G6'])
  })

  test('G2: names what is not shown: the next write would end it', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b', { fate: 'unknown' })]
    expect(judged(scene, { shows: [a], seen: seenOf(a, b) })).toEqual(['G2'])
    expect(judged(scene, { shows: [], seen: seenOf(a) })).toEqual(['G2'])
  })

  // Found by seed 841673: the homes to which a read brought what it had found had something newer already.
  test('may name what was superseded by a write that is not shown', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    scene.write('c', { on: [b], fate: 'pending' })
    expect(judged(scene, { shows: [a], seen: seenOf(a, b) })).toEqual([])
  })

  test.for([
    ['with a disk from the past', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('%s nothing is judged', async ([, bend]) => {
    const scene = await Scene.open()
    const a = scene.write('a')
    bend(scene)
    expect(judged(scene, { shows: [a], seen: DotSet.empty() })).toEqual([])
  })
})

describe('G2: what goes out to the replicas', () => {
  function judged(scene: Scene, { write, version }: Reported, supersedes: DotSet): string[] {
    checkSent(scene.world, scene.key, write, writeKeyState(version, supersedes, []))
    return scene.guarantees
  }

  test('supersedes what its client had seen, and itself', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(judged(scene, scene.write('b', { on: [a] }), seenOf(a))).toEqual([])
  })

  test('a blind write supersedes nothing', async () => {
    const scene = await Scene.open()
    expect(judged(scene, scene.write('a'), DotSet.empty())).toEqual([])
  })

  test('supersedes more', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(judged(scene, scene.write('b'), seenOf(a))).toEqual(['G2'])
  })

  test('supersedes less', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(judged(scene, scene.write('b', { on: [a] }), DotSet.empty())).toEqual(['G2'])
  })

  test('whoever let the coordinator find out said nothing to hold it to', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b')
    const { write } = { write: Object.assign(Object.create(b.write) as typeof b.write, { context: null }) }
    expect(judged(scene, { ...b, write }, seenOf(a))).toEqual([])
  })
})

describe("a put's answer", () => {
  function judged(scene: Scene, of: Reported, reported: WriteAnswerReported = {}): string[] {
    const before = scene.found.length
    checkAnsweredContext(scene.world, writeOf(scene, of, reported))
    return scene.guarantees.slice(before)
  }

  test('knows what the request did, and the new version', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(judged(scene, scene.write('b', { on: [a] }))).toEqual([])
  })

  test('G8: does not know the new version', async () => {
    const scene = await Scene.open()
    expect(judged(scene, scene.write('a'), { seen: DotSet.empty() })).toEqual(['G8'])
  })

  test('G2: claims that its client saw what nobody showed it', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(judged(scene, b, { seen: seenOf(a, b) })).toEqual(['G2'])
  })

  test('may claim what it shows', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(judged(scene, b, { seen: seenOf(a, b), representation: [a, b] })).toEqual([])
    expect(judged(scene, b, { seen: seenOf(a, b), representation: [b] })).toEqual(['G2'])
  })

  test('may claim what is superseded already', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a] })
    const c = scene.write('c')
    expect(judged(scene, c, { seen: seenOf(a, c) })).toEqual([])
    expect(judged(scene, c, { seen: seenOf(b, c) })).toEqual(['G2'])
  })

  test('may claim deletions and what has a lifetime: neither is lost by it', async () => {
    const scene = await Scene.open()
    const gone = [scene.write('d', { kind: 'delete' }), scene.write('t', { ttlMs: 1000 })]
    const c = scene.write('c')
    expect(judged(scene, c, { seen: seenOf(...gone, c) })).toEqual([])
  })

  test('where the last writer wins a context covers what lost', async () => {
    const scene = await Scene.open({ bucket: { conflict: 'lww' } })
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(judged(scene, b, { seen: seenOf(a, b) })).toEqual([])
  })

  test.for([
    ['with a disk from the past', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('%s nothing is judged', async ([, bend]) => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    bend(scene)
    expect(judged(scene, b, { seen: seenOf(a, b) })).toEqual([])
  })
})
