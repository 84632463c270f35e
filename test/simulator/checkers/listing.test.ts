// Tests the listing checker: a listing contains every key that was live throughout, exactly once, and no key that was
// never written.

import { describe, expect, test } from 'vitest'
import { checkListing, expectListed } from '../../../src/simulator/checkers/buckets/listing.ts'
import { joinStrictWrite } from '../../../src/simulator/checkers/causality/freshness.ts'
import { writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type StagedWrite, type WriteSpec } from './scene.ts'

async function withKey(options: SceneOptions = {}): Promise<{ scene: Scene; a: StagedWrite }> {
  const scene = await Scene.open(options)
  const a = write(scene, 'a')
  return { scene, a }
}

/** Records a strict, acknowledged write. */
function write(scene: Scene, id: string, spec: WriteSpec = {}): StagedWrite {
  const write = scene.write(id, spec)
  joinStrictWrite(writeOf(scene, write, { deleted: spec.kind === 'delete' }))
  return write
}

/** Checks a listing during which `meanwhile` runs. */
function list(scene: Scene, listed: readonly string[], meanwhile: () => void = () => {}): string[] {
  const expected = expectListed(scene.world, 'b')
  meanwhile()
  checkListing(scene.world, 'b', 'node-0', expected, listed, false)
  return scene.guarantees
}

test('passes if a live key is listed', async () => expect(list((await withKey()).scene, ['k'])).toEqual([]))
test('reports a live key that is not listed', async () =>
  expect(list((await withKey()).scene, [])).toEqual(['listing']))
test('reports a key that is listed twice', async () =>
  expect(list((await withKey()).scene, ['k', 'k'])).toEqual(['listing']))
test('reports a listed key that was never written', async () =>
  expect(list((await withKey()).scene, ['k', 'x'])).toEqual(['listing']))

test('a listing that says `resyncing` may omit a key, but may not repeat one', async () => {
  const { scene } = await withKey()
  const expected = expectListed(scene.world, 'b')
  checkListing(scene.world, 'b', 'node-0', expected, [], true)
  expect(scene.guarantees).toEqual([])
  checkListing(scene.world, 'b', 'node-0', expected, ['k', 'k'], true)
  expect(scene.guarantees).toEqual(['listing'])
})

test('reports a listed key whose writes were all refused', async () => {
  const scene = await Scene.open()
  scene.write('a', { fate: 'void' })
  expect(list(scene, ['k'])).toEqual(['listing'])
})

test('passes a listed key whose only write has an unknown outcome', async () => {
  const scene = await Scene.open()
  scene.write('a', { fate: 'unknown' })
  expect(list(scene, ['k'])).toEqual([])
})

test('a deleted key may be listed or not', async () => {
  const { scene, a } = await withKey()
  write(scene, 'd', { kind: 'delete', on: [a] })
  expect(list(scene, ['k'])).toEqual([])
  expect(list(scene, [])).toEqual([])
})

test('a key must be listed if only one of its siblings was deleted', async () => {
  const { scene, a } = await withKey()
  write(scene, 'b')
  write(scene, 'd', { kind: 'delete', on: [a] })
  expect(list(scene, [])).toEqual(['listing'])
})

describe('a listing may omit', () => {
  test.for([
    ['a key that is written during the listing', (scene: Scene): void => void scene.write('b', { fate: 'pending' })],
    ['a key that loses a copy during the listing', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('%s', async ([, meanwhile]) => {
    const { scene } = await withKey()
    expect(list(scene, [], () => meanwhile(scene))).toEqual([])
  })

  test.for([
    ['a write to it is in progress', (scene: Scene): void => void (scene.key.writes.at(-1)!.open = 1)],
    ['a write to it has an unknown outcome', (scene: Scene): void => void scene.write('b', { fate: 'unknown' })],
    ['it has a TTL', (scene: Scene): void => void write(scene, 'b', { ttlMs: 60_000 })],
    ['a copy is lost', (scene: Scene): void => void (scene.key.suspended = true)],
    ['a disk has been rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
  ] as const)('a key if %s', async ([, before]) => {
    const { scene } = await withKey()
    before(scene)
    expect(list(scene, [])).toEqual([])
  })

  test('a key that had lost a copy when the listing began, even if it is repaired meanwhile', async () => {
    const { scene } = await withKey()
    scene.key.suspended = true
    expect(list(scene, [], () => void (scene.key.suspended = false))).toEqual([])
  })

  test('a key with no strict write', async () => {
    const scene = await Scene.open()
    scene.write('a')
    expect(list(scene, [])).toEqual([])
  })

  test('a key whose quorums do not overlap', async () =>
    expect(list((await withKey({ bucket: { r: 1, w: 2 } })).scene, [])).toEqual([]))

  test('a key with a delete in an lww bucket', async () => {
    const { scene } = await withKey({ bucket: { conflict: 'lww' } })
    expect(list(scene, [], () => {}).length).toBe(1)
    write(scene, 'd', { kind: 'delete' })
    expect(list(scene, []).length).toBe(1)
  })
})
