// Tests the checker that a dot always identifies the same value of the same key (G3).

import { expect, test } from 'vitest'
import { DotsUnique } from '../../../src/simulator/checkers/causality/dots-unique.ts'
import type { KeyHistory } from '../../../src/simulator/evidence/history.ts'
import { contentOf, Scene, type StagedWrite } from './scene.ts'

interface Stage {
  readonly scene: Scene
  readonly dots: DotsUnique
  readonly staged: StagedWrite
  /** Another key in the same partition. `otherPartition` is a key in a different one. */
  readonly neighbour: KeyHistory
  readonly otherPartition: KeyHistory
}

async function stage(): Promise<Stage> {
  const scene = await Scene.open()
  const others = Array.from({ length: 100 }, (_, i) => scene.world.history.of('b', `k${i}`))
  const neighbour = others.find(({ partition }) => partition === scene.key.partition)
  const otherPartition = others.find(({ partition }) => partition !== scene.key.partition)
  if (!neighbour || !otherPartition)
    throw new Error('the hundred keys do not include one in the same partition and one in another')
  const dots = new DotsUnique(scene.world.violations)
  const staged = scene.write('c0-1')
  dots.note(scene.key, staged.version)
  return { scene, dots, staged, neighbour, otherPartition }
}

test('seeing a dot again with the same value passes', async () => {
  const { scene, dots, staged } = await stage()
  dots.note(scene.key, { ...staged.version, timestamp: 99 })
  dots.note(scene.key, scene.write('c0-2').version)
  expect(scene.found).toEqual([])
})

test('another partition may reuse a dot', async () => {
  const { scene, dots, staged, otherPartition } = await stage()
  dots.note(otherPartition, { ...staged.version, content: contentOf(otherPartition, 'c0-2') })
  expect(scene.found).toEqual([])
})

test('G3: one dot has two values', async () => {
  const { scene, dots, staged } = await stage()
  dots.note(scene.key, { ...staged.version, content: contentOf(scene.key, 'c0-2') })
  expect(scene.guarantees).toEqual(['G3'])
})

test('G3: one dot is both a tombstone and a value, in either order', async () => {
  const { scene, dots, staged } = await stage()
  dots.note(scene.key, { ...staged.version, content: null })
  const tombstone = scene.write('d', { kind: 'delete' })
  dots.note(scene.key, tombstone.version)
  dots.note(scene.key, { ...tombstone.version, content: contentOf(scene.key, 'c0-3') })
  expect(scene.guarantees).toEqual(['G3', 'G3'])
})

test('G3: one dot appears under two keys of a partition, even with the same value', async () => {
  const { scene, dots, staged, neighbour } = await stage()
  dots.note(neighbour, staged.version)
  expect(scene.guarantees).toEqual(['G3'])
})
