// When a file may go.

import { expect, test } from 'vitest'
import type { Disk } from '../../../src/ports/disk.ts'
import { checkRemoval } from '../../../src/simulator/checkers/removals.ts'
import { SimulatedProcess } from '../../../src/simulator/simulated-process.ts'
import { checkpointName, MANIFEST, segmentName, TEMPORARY } from '../../../src/storage/file-header.ts'
import { Scene } from './scene.ts'

const [OLD, NEW] = [checkpointName(1), checkpointName(2)]
const [FIRST, LAST] = [segmentName(1), segmentName(2)]

/** Of a directory with two segments, a checkpoint, and two files that wait for their names. */
async function judged(before: (disk: Disk) => Promise<void>, removed: string): Promise<string[]> {
  const scene = await Scene.open()
  const { world } = scene
  const host = world.cluster.host('node-0')
  const files = [OLD, FIRST, LAST, NEW + TEMPORARY, MANIFEST + TEMPORARY]
  host.disk.restore(new Map(files.map((name) => [name, Buffer.of(1)])))
  host.disk.beforeRemoval = (name) => checkRemoval(world, host, name)
  const disk = host.disk.attach(new SimulatedProcess(world.cluster.time, host.name))
  await world.cluster.time.runToCompletion(before(disk).then(() => disk.remove(removed)))
  return scene.guarantees
}

const rename = (disk: Disk): Promise<void> => disk.rename(NEW + TEMPORARY, NEW)

test.each([OLD, FIRST])('%s goes once the name of the new checkpoint is synced', async (removed) => {
  expect(await judged((disk) => rename(disk).then(() => disk.syncDirectory()), removed)).toEqual([])
})

test.each([OLD, FIRST])('G1: %s goes before that', async (removed) => {
  expect(await judged(rename, removed)).toEqual(['G1'])
})

test('G1: a sync before the rename is none', async () => {
  expect(await judged((disk) => disk.syncDirectory().then(() => rename(disk)), OLD)).toEqual(['G1'])
})

test.each([LAST, MANIFEST + TEMPORARY, NEW])('nothing that was promised goes with %s', async (removed) => {
  expect(await judged(rename, removed)).toEqual([])
})

test('the manifest takes the place of nothing', async () => {
  expect(await judged((disk) => disk.rename(MANIFEST + TEMPORARY, MANIFEST), FIRST)).toEqual([])
})
