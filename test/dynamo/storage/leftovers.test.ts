// A crash at any step of a checkpoint may leave extra files. After a restart and one pass over all ranges, every
// remaining file must be needed.

import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { CrashDisk, type Image } from './crash-disk.ts'
import { contentOf, ACTOR, openStorage } from './fixture.ts'

const PARTITIONS = [0, 16, 17, 35, 51, 67, 83, 99, 4000, 65_535]
const OPTIONS = { segmentBytesMax: 4000, checkpointBytesMin: 1500 }
const CRASH_EFFECTS = ['killed', 'least', 'some'] as const

let counter = 0

async function overwrite(storage: Storage, from: number, count: number): Promise<void> {
  for (let i = from; i < from + count; i++) {
    const dot = { actor: ACTOR, counter: ++counter }
    const partition = PARTITIONS[i % PARTITIONS.length] as number
    await storage.synced(storage.putRecord(partition, 'b', `k${i % 3}`, Buffer.alloc(200, i), [dot]))
  }
}

/** Waits until the disk is idle or has crashed. */
async function quiet(disk: CrashDisk): Promise<void> {
  for (let before = -1; before !== disk.operations && disk.operations < disk.dieAt;) {
    before = disk.operations
    for (let iteration = 0; iteration < 3; iteration++) await new Promise((resolve) => setImmediate(resolve))
  }
}

/** Writes until every range has been checkpointed again. */
async function round(storage: Storage, disk: CrashDisk): Promise<void> {
  const before = checkpointsOf(disk.image())
  for (let i = 0; before.some((name) => disk.names.has(name)); i++) {
    if (i > 50) throw new Error('some range is never checkpointed again')
    await overwrite(storage, 10 * i, 10)
    await quiet(disk)
  }
}

function checkpointsOf(image: Image): string[] {
  return [...image.keys()].filter((name) => name.startsWith('checkpoint-'))
}

/** The files that can be removed without changing the contents or causing a corruption report. */
async function spareIn(image: Image, content: string): Promise<string[]> {
  const spare: string[] = []
  for (const name of image.keys()) {
    const without = new Map(image)
    without.delete(name)
    const storage = await openStorage(CrashDisk.of(without), OPTIONS)
    if (storage.recovery.corrupted.length === 0 && contentOf(storage) === content && name !== 'manifest')
      spare.push(name)
  }
  return spare
}

async function leftOver(image: Image): Promise<string[]> {
  const disk = CrashDisk.of(image)
  const storage = await openStorage(disk, OPTIONS)
  expect(storage.recovery.corrupted).toEqual([])
  await round(storage, disk)
  const left = disk.image()
  const odd = [...left.keys()].filter((name) => !/^(manifest|log-\d{8}|checkpoint-\d{8})$/.test(name))
  return [...odd, ...(await spareIn(left, contentOf(storage)))]
}

async function begun(): Promise<Image> {
  const disk = new CrashDisk()
  const storage = await openStorage(disk, OPTIONS)
  await overwrite(storage, 0, 90)
  await quiet(disk)
  return disk.image()
}

async function work(disk: CrashDisk, close: boolean): Promise<void> {
  const storage = await openStorage(disk, OPTIONS)
  await overwrite(storage, 7, 45)
  await quiet(disk)
  if (close) await storage.close()
}

describe('leftover files', () => {
  test('do not exist after a run without a crash', async () => {
    const image = await begun()
    expect(checkpointsOf(image).length).toBeGreaterThan(5)
    expect(await leftOver(image)).toEqual([])
    // Check the checker: it must report a replaced checkpoint as unneeded.
    const disk = CrashDisk.of(image)
    const storage = await openStorage(disk, OPTIONS)
    await round(storage, disk)
    const [old = ''] = checkpointsOf(image)
    const after = new Map(disk.image()).set(old, image.get(old) ?? new Uint8Array(0))
    expect(await spareIn(after, contentOf(storage))).toEqual([old])
  })

  test.each(CRASH_EFFECTS)('are removed after a crash at any operation: %s', async (how) => {
    const image = await begun()
    const whole = CrashDisk.of(image)
    await work(whole, true)
    expect(whole.operations).toBeGreaterThan(300)
    const found: string[] = []
    const seen = { unfinished: 0, twice: 0 }
    const checked = new Set<string>()
    for (let dieAt = 1; dieAt <= whole.operations; dieAt += how === 'killed' ? 1 : 3) {
      const disk = CrashDisk.of(image)
      disk.dieAt = dieAt
      void work(disk, true)
      await quiet(disk)
      const random = new SeededRandom(`${how} ${dieAt}`)
      const crashed = how === 'killed' ? disk.image() : disk.powerCut(how === 'least' ? undefined : random).image()
      const names = checkpointsOf(crashed)
      if (names.some((name) => name.endsWith('.tmp'))) seen.unfinished++
      else if (names.length > checkpointsOf(image).length) seen.twice++
      // Most operations only append to a file, and leave the same files behind as the one before.
      const files = [...crashed].map(([name, bytes]) => `${name} ${bytes.length > 0}`).join()
      if (checked.has(files)) continue
      checked.add(files)
      for (const name of await leftOver(crashed)) found.push(`operation ${dieAt}: ${name}`)
    }
    expect(found).toEqual([])
    expect(seen.twice, 'crashes between publishing a checkpoint and removing the one it replaces').toBeGreaterThan(0)
    if (how === 'killed') expect(seen.unfinished).toBeGreaterThan(10)
  })
})
