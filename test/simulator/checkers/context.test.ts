// Tests the context checkers: a read with a context includes that context, a write supersedes exactly what its context
// covers, and a returned context covers no live value that the client has not seen.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import {
  checkAnsweredContext,
  checkContextReached,
  checkSent,
  checkShownContext,
} from '../../../src/simulator/checkers/causality/context.ts'
import { type ReadSpec, readOf, type WriteAnswerSpec, writeOf } from './outcomes.ts'
import { Scene, seenOf, type StagedWrite } from './scene.ts'

describe('G8: a read with a context', () => {
  function runChecker(scene: Scene, spec: ReadSpec): string[] {
    const before = scene.found.length
    checkContextReached(scene.world, readOf(scene, { guarantee: 'eventual', ...spec }))
    return scene.guarantees.slice(before)
  }

  test('passes if it returns the writes in the context or their successors', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a] })
    const including = seenOf(a)
    expect(runChecker(scene, { shows: [a], including })).toEqual([])
    expect(runChecker(scene, { shows: [b], including })).toEqual([])
    expect(runChecker(scene, { shows: [], including: seenOf(scene.write('d', { kind: 'delete', on: [a] })) })).toEqual(
      [],
    )
  })

  test('is reported if it misses a write in the context, even with an eventual receipt', async () => {
    const scene = await Scene.open()
    const including = seenOf(scene.write('a', { fate: 'unknown' }))
    expect(runChecker(scene, { including })).toEqual(['G8'])
    expect(runChecker(scene, { shows: [scene.write('b')], including })).toEqual(['G8'])
  })

  test('is reported if it returns a version that the context shows to be superseded', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const tombstone = scene.write('d', { kind: 'delete', on: [a] })
    expect(runChecker(scene, { shows: [a], including: seenOf(tombstone) })).toEqual(['G8'])
  })

  test('is not checked if the context is absent', async () => {
    const scene = await Scene.open()
    scene.write('a')
    expect(runChecker(scene, {})).toEqual([])
  })

  test.for([
    ['after a disk was rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
    ['if a copy was known to be lost during the read', (scene: Scene): void => void (scene.key.suspendedAt = 100)],
  ] as const)('is not checked %s', async ([, alter]) => {
    const scene = await Scene.open()
    const including = seenOf(scene.write('a'))
    alter(scene)
    expect(runChecker(scene, { including, startedAt: 100 })).toEqual([])
  })

  // A hint can arrive after the winning version has been deleted and purged, even though the context predates the
  // delete.
  test.for([true, false])(
    'may return an lww loser only if the winner has been deleted (deleted: %s)',
    async (deleted) => {
      const scene = await Scene.open({ bucket: { conflict: 'lww' } })
      const late = scene.write('a', { timestamp: 5 })
      const won = scene.write('b', { timestamp: 6 })
      if (deleted) scene.write('d', { kind: 'delete', on: [won], timestamp: 7 })
      expect(runChecker(scene, { shows: [late], including: seenOf(won), seen: seenOf(late, won) })).toEqual(
        deleted ? [] : ['G8', 'G8'],
      )
    },
  )
})

describe('the context that a read returns', () => {
  function runChecker(scene: Scene, spec: ReadSpec): string[] {
    const before = scene.found.length
    checkShownContext(scene.world, readOf(scene, { guarantee: 'eventual', ...spec }))
    return scene.guarantees.slice(before)
  }

  test('passes if it covers the returned versions and what they superseded', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const [b, c] = [scene.write('b', { on: [a] }), scene.write('c')]
    expect(runChecker(scene, { shows: [b, c] })).toEqual([])
    expect(runChecker(scene, { shows: [], seen: seenOf(scene.write('d', { kind: 'delete', on: [b, c] })) })).toEqual([])
    expect(runChecker(scene, {})).toEqual([])
  })

  test('may be empty if the caller ignores contexts, but not incomplete', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    const check = (seen: DotSet): readonly string[] => {
      const read = readOf(scene, { guarantee: 'eventual', shows: [a, b], seen })
      checkShownContext(scene.world, { ...read, options: { ...read.options, ignoresContext: true } })
      return scene.guarantees
    }
    expect(check(DotSet.empty())).toEqual([])
    expect(check(seenOf(a))).toEqual(['G6'])
  })

  test('G6: it does not cover a returned version', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(runChecker(scene, { shows: [a, b], seen: seenOf(a) })).toEqual(['G6'])
    expect(runChecker(scene, { shows: [a, b], seen: DotSet.empty() })).toEqual(['G6', 'G6'])
  })

  test('G2: it covers a version that was not returned, which the next write would drop', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b', { fate: 'unknown' })]
    expect(runChecker(scene, { shows: [a], seen: seenOf(a, b) })).toEqual(['G2'])
    expect(runChecker(scene, { shows: [], seen: seenOf(a) })).toEqual(['G2'])
  })

  // The replicas that receive the write-back may already hold a newer write.
  test('may cover a version that was superseded by a write that is not returned', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    scene.write('c', { on: [b], fate: 'pending' })
    expect(runChecker(scene, { shows: [a], seen: seenOf(a, b) })).toEqual([])
  })

  test.for([
    ['after a disk was rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('is not checked %s', async ([, alter]) => {
    const scene = await Scene.open()
    const a = scene.write('a')
    alter(scene)
    expect(runChecker(scene, { shows: [a], seen: DotSet.empty() })).toEqual([])
  })
})

describe('G2: the write that is sent to the replicas', () => {
  function runChecker(scene: Scene, { write, version }: StagedWrite, supersedes: DotSet): string[] {
    checkSent(scene.world, scene.key, write, writeKeyState(version, supersedes, []))
    return scene.guarantees
  }

  test('passes if it supersedes what its client had seen', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, scene.write('b', { on: [a] }), seenOf(a))).toEqual([])
  })

  test('passes if it has no context and supersedes nothing', async () => {
    const scene = await Scene.open()
    expect(runChecker(scene, scene.write('a'), DotSet.empty())).toEqual([])
  })

  test('is reported if it supersedes more than its context', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, scene.write('b'), seenOf(a))).toEqual(['G2'])
  })

  test('is reported if it supersedes less than its context', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, scene.write('b', { on: [a] }), DotSet.empty())).toEqual(['G2'])
  })

  test('is not checked if the coordinator chose the context', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b')
    const { write } = { write: Object.assign(Object.create(b.write) as typeof b.write, { context: null }) }
    expect(runChecker(scene, { ...b, write }, seenOf(a))).toEqual([])
  })
})

describe('the context that a PUT returns', () => {
  function runChecker(scene: Scene, of: StagedWrite, spec: WriteAnswerSpec = {}): string[] {
    const before = scene.found.length
    checkAnsweredContext(scene.world, writeOf(scene, of, spec))
    return scene.guarantees.slice(before)
  }

  test('passes if it covers the context of the request and the new version', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    expect(runChecker(scene, scene.write('b', { on: [a] }))).toEqual([])
  })

  test('G8: it does not cover the new version', async () => {
    const scene = await Scene.open()
    expect(runChecker(scene, scene.write('a'), { seen: DotSet.empty() })).toEqual(['G8'])
  })

  test('G2: it covers a version that the client has not seen', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(runChecker(scene, b, { seen: seenOf(a, b) })).toEqual(['G2'])
  })

  test('may cover versions that the response includes', async () => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(runChecker(scene, b, { seen: seenOf(a, b), representation: [a, b] })).toEqual([])
    expect(runChecker(scene, b, { seen: seenOf(a, b), representation: [b] })).toEqual(['G2'])
  })

  test('may cover versions that are already superseded', async () => {
    const scene = await Scene.open()
    const a = scene.write('a')
    const b = scene.write('b', { on: [a] })
    const c = scene.write('c')
    expect(runChecker(scene, c, { seen: seenOf(a, c) })).toEqual([])
    expect(runChecker(scene, c, { seen: seenOf(b, c) })).toEqual(['G2'])
  })

  test('may cover tombstones and versions with a TTL', async () => {
    const scene = await Scene.open()
    const gone = [scene.write('d', { kind: 'delete' }), scene.write('t', { ttlMs: 1000 })]
    const c = scene.write('c')
    expect(runChecker(scene, c, { seen: seenOf(...gone, c) })).toEqual([])
  })

  test('may cover the losing versions in an lww bucket', async () => {
    const scene = await Scene.open({ bucket: { conflict: 'lww' } })
    const [a, b] = [scene.write('a'), scene.write('b')]
    expect(runChecker(scene, b, { seen: seenOf(a, b) })).toEqual([])
  })

  test.for([
    ['after a disk was rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['while a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('is not checked %s', async ([, alter]) => {
    const scene = await Scene.open()
    const [a, b] = [scene.write('a'), scene.write('b')]
    alter(scene)
    expect(runChecker(scene, b, { seen: seenOf(a, b) })).toEqual([])
  })
})
