// Tests the corruption checker (G13): recovery from a corrupt disk either reports the corruption or loses nothing.

import { expect, test } from 'vitest'
import { checkCorruptionReported } from '../../../src/simulator/checkers/disks/corruption.ts'
import { recovered } from '../../../src/simulator/evidence/recovered.ts'
import type { DiskImage } from '../../../src/simulator/machines/simulated-disk.ts'
import { Scene } from './scene.ts'

type Recover = typeof recovered

/**
 * Runs the checker on one node with five writes, each in its own WAL batch. `recoverBy` gets the disk images after the
 * first write and after the last, and returns the recovery to test.
 */
async function runChecker(recoverBy: (early: DiskImage, whole: DiskImage) => Recover): Promise<string[]> {
  const scene = await Scene.open({ nodes: 1, disks: true })
  const { cluster } = scene.world
  const { disk } = cluster.host('node-0')
  const { storage } = scene.components('node-0')
  const images: DiskImage[] = []
  for (const id of 'abcde') {
    await scene.store(scene.write(id), scene.primaries)
    await cluster.time.runToCompletion(storage.synced(storage.lastLsn))
    images.push(disk.syncedImage())
  }
  await checkCorruptionReported(scene.world, recoverBy(images[0] as DiskImage, disk.syncedImage()))
  return scene.found.map(({ guarantee, what }) => `${guarantee} ${what}`)
}

const isSame = (a: DiskImage, b: DiskImage): boolean =>
  [...a].every(([name, bytes]) => Buffer.compare(bytes, b.get(name) as Uint8Array) === 0)

test('the real recovery reports both a flipped bit and an unreadable range', async () => {
  const reported: boolean[] = []
  const watched: Recover = async (image, unreadable) => {
    const storage = await recovered(image, unreadable)
    reported.push(storage.recovery.corrupted.length > 0)
    return storage
  }
  expect(await runChecker(() => watched)).toEqual([])
  expect(reported).toEqual([false, true, true])
})

test('a recovery that loses nothing need not report corruption', async () => {
  expect(await runChecker((_, whole) => () => recovered(whole))).toEqual([])
})

test('G13: a flipped bit is mistaken for the end of the WAL', async () => {
  const found = await runChecker((early, whole) => (image) => recovered(isSame(image, whole) ? whole : early))
  expect(found).toEqual([expect.stringMatching(/^G13 node-0 would start over a flipped bit/)])
})

test('G13: unreadable data is treated as absent', async () => {
  const found = await runChecker((early) => (image, unreadable) => recovered(unreadable ? early : image))
  expect(found).toEqual([expect.stringMatching(/^G13 node-0 would start over an unreadable/)])
})
