// Tests the sibling checker (G6): versions that a read returns together must be concurrent.

import { expect, test } from 'vitest'
import { checkSiblings } from '../../../src/simulator/checkers/causality/siblings.ts'
import { readOf } from './outcomes.ts'
import { Scene, type SceneOptions, type StagedWrite } from './scene.ts'

async function runChecker(
  shows: (scene: Scene) => readonly StagedWrite[],
  options: SceneOptions = {},
): Promise<string[]> {
  const scene = await Scene.open(options)
  checkSiblings(scene.world, readOf(scene, { shows: shows(scene), guarantee: 'eventual' }))
  return scene.guarantees
}

/** Three writes, each of which supersedes the one before. */
function chain(scene: Scene): { a: StagedWrite; b: StagedWrite; c: StagedWrite } {
  const a = scene.write('a')
  const b = scene.write('b', { on: [a] })
  return { a, b, c: { ...scene.write('c', { on: [b] }) } }
}

test('a single version passes', async () => expect(await runChecker((scene) => [scene.write('a')])).toEqual([]))
test('an empty result passes', async () => expect(await runChecker(() => [])).toEqual([]))
test('two concurrent versions pass', async () =>
  expect(await runChecker((scene) => [scene.write('a'), scene.write('b')])).toEqual([]))
test('two versions that supersede the same write pass', async () => {
  const two = (scene: Scene): StagedWrite[] => {
    const below = scene.write('a')
    return [scene.write('b', { on: [below] }), scene.write('c', { on: [below] })]
  }
  expect(await runChecker(two)).toEqual([])
})

test('G6: a version is returned with one that it had seen', async () =>
  expect(
    await runChecker((scene) => {
      const { a, b } = chain(scene)
      return [a, b]
    }),
  ).toEqual(['G6']))
test('G6: a version is returned with one that it had seen indirectly', async () =>
  expect(
    await runChecker((scene) => {
      const { a, c } = chain(scene)
      return [c, a]
    }),
  ).toEqual(['G6']))
test('G6: a version is returned with one that it had seen, even if both outcomes are unknown', async () =>
  expect(
    await runChecker((scene) => {
      const a = scene.write('a', { fate: 'unknown' })
      return [a, scene.write('b', { on: [a], fate: 'unknown' })]
    }),
  ).toEqual(['G6']))

test('G6: two attempts of one idempotent write are returned', async () =>
  expect(
    await runChecker((scene) => {
      const a = scene.write('a', { hasToken: true })
      return [a, scene.write('a', { again: a })]
    }),
  ).toEqual(['G6', 'G6']))

test('a single version in an lww bucket passes', async () =>
  expect(await runChecker((scene) => [scene.write('a')], { bucket: { conflict: 'lww' } })).toEqual([]))
test('G6: two versions are returned in an lww bucket', async () =>
  expect(await runChecker((scene) => [scene.write('a'), scene.write('b')], { bucket: { conflict: 'lww' } })).toEqual([
    'G6',
  ]))

test('nothing is checked after a disk was rolled back', async () => {
  const scene = await Scene.open()
  scene.world.disksTrusted = false
  const { a, b } = chain(scene)
  checkSiblings(scene.world, readOf(scene, { shows: [a, b] }))
  expect(scene.found).toEqual([])
})
