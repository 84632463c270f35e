// Tests the checker for file removals (G1): a checkpoint or WAL segment may be removed only after its replacement is
// durable.

import { expect, test } from 'vitest'
import type { Disk } from '../../../src/support/ports/disk.ts'
import { checkRemoval } from '../../../src/simulator/checkers/disks/file-removals.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { checkpointName, MANIFEST, segmentName, TEMPORARY } from '../../../src/dynamo/storage/format/file-header.ts'
import { Scene } from './scene.ts'

const [OLD, NEW] = [checkpointName(1), checkpointName(2)]
const [FIRST, LAST] = [segmentName(1), segmentName(2)]

/**
 * Removes a file from a directory with two WAL segments, a checkpoint, and two temporary files that are not yet
 * renamed.
 */
async function runChecker(before: (disk: Disk) => Promise<void>, removed: string): Promise<string[]> {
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

test.each([OLD, FIRST])('%s may be removed once the rename of the new checkpoint is durable', async (removed) => {
  expect(await runChecker((disk) => rename(disk).then(() => disk.syncDirectory()), removed)).toEqual([])
})

test.each([OLD, FIRST])('G1: %s is removed before the rename is durable', async (removed) => {
  expect(await runChecker(rename, removed)).toEqual(['G1'])
})

test('G1: the directory is fsynced before the rename instead of after it', async () => {
  expect(await runChecker((disk) => disk.syncDirectory().then(() => rename(disk)), OLD)).toEqual(['G1'])
})

test.each([LAST, MANIFEST + TEMPORARY, NEW])('removing %s loses no durable data', async (removed) => {
  expect(await runChecker(rename, removed)).toEqual([])
})

test('an unsynced rename of the manifest does not block removals', async () => {
  expect(await runChecker((disk) => disk.rename(MANIFEST + TEMPORARY, MANIFEST), FIRST)).toEqual([])
})
