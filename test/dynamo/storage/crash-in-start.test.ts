// Repeated crashes during startup, at every disk operation. A start has added nothing until the manifest names its
// segment. The files that it leaves must not look corrupt, cause the removal of anything that the next start needs, or
// hide real corruption.

import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { HEADER_BYTES } from '../../../src/dynamo/storage/format/file-header.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { IS_RELEASE } from '../../suites.ts'
import { CrashDisk, type Image } from './crash-disk.ts'
import { contentOf, openStorage } from './fixture.ts'

const OPTIONS = { segmentBytesMax: 1 << 20, checkpointBytesMin: 2500 }
const [FIRST, SECOND] = ['log-00000001', 'log-00000002'] as const

async function iterations(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve))
}

async function write(storage: Storage, keys: readonly string[], bytes = 150): Promise<void> {
  for (const key of keys) await storage.synced(storage.putRecord(16, 'b', key, Buffer.alloc(bytes, key), []))
}

/** The disk after the first run, and the contents that later starts may find on it. */
interface Begun {
  readonly disk: CrashDisk
  readonly contents: readonly string[]
}

const RUNS: Readonly<Record<string, () => Promise<Begun>>> = {
  'after writes to the WAL': async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, OPTIONS)
    await write(storage, ['a', 'b', 'c'])
    return { disk, contents: [contentOf(storage)] }
  },
  'after a checkpoint of everything': async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, OPTIONS)
    await write(storage, ['a', 'b'], 1500)
    await iterations(5)
    expect(storage.status.stats.checkpoints).toBe(1)
    return { disk, contents: [contentOf(storage)] }
  },
  'after a checkpoint was renamed, before the directory was synced': async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, OPTIONS)
    let isNamed = false
    disk.delay = (operation, name) => {
      if (operation === 'rename' && name.startsWith('checkpoint')) isNamed = true
      return operation === 'syncDirectory' && isNamed ? new Promise(() => {}) : Promise.resolve()
    }
    await write(storage, ['a', 'b'], 1500)
    await iterations(5)
    expect(isNamed).toBe(true)
    disk.delay = () => Promise.resolve()
    return { disk, contents: [contentOf(storage)] }
  },
  'after a failed sync': async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, OPTIONS)
    const before = contentOf(storage)
    const file = disk.names.get(FIRST)
    disk.fault = (operation) => {
      if (operation !== 'sync' || !file) return
      // The unsynced bytes stay in the page cache, marked clean.
      file.failSync(file.capture())
      throw new Error('EIO')
    }
    await expect(write(storage, ['a'])).rejects.toThrow('cannot write the WAL')
    disk.fault = () => {}
    return { disk, contents: [before, contentOf(storage)] }
  },
}

/** Returns null if the start crashed before it finished. `dieAt` counts this start's operations. */
async function startThatDies(disk: CrashDisk, dieAt: number): Promise<Storage | null> {
  let opened: Storage | null = null
  disk.dieAt = disk.operations + dieAt
  void openStorage(disk, OPTIONS).then((storage) => (opened = storage))
  await iterations(2)
  const storage = opened as Storage | null
  // Stop any background work of the opened storage.
  disk.dieAt = 0
  await iterations(1)
  disk.dieAt = Infinity
  return storage
}

const CRASH_EFFECTS = [
  ['killed', 'power cut'],
  ['killed', 'killed'],
  ['power cut', 'power cut'],
].slice(0, IS_RELEASE ? undefined : 1)

describe.each(Object.entries(RUNS))('%s', (_, begin) => {
  test.each(CRASH_EFFECTS)('one start crashes (%s), then the next one (%s)', async (...hows) => {
    let deaths = 0
    for (let [first, isOver] = [1, false]; !isOver; first++) {
      for (let [second, isLast] = [1, false]; !isLast; second++) {
        const begun = await begin()
        let { disk, contents } = begun
        const where = `died at ${first} and ${second}`
        for (const [i, how] of hows.entries()) {
          const storage = await startThatDies(disk, i === 0 ? first : second)
          if (how === 'power cut') disk = disk.powerCut(new SeededRandom(`${i} ${where}`))
          if (i === 0) isOver = storage !== null
          else isLast = storage !== null
          if (storage === null) deaths++
          // A completed start may have served this state, so later starts must keep it.
          else contents = [contentOf(storage)]
        }
        const storage = await openStorage(disk, OPTIONS)
        expect(storage.recovery.corrupted, where).toEqual([])
        expect(contents, where).toContain(contentOf(storage))
      }
    }
    expect(deaths).toBeGreaterThan(300)
  })

  test('one start crashes, and the next one finds the disk full', async () => {
    for (let [first, isOver] = [1, false]; !isOver; first++) {
      const { disk, contents } = await begin()
      isOver = (await startThatDies(disk, first)) !== null
      disk.capacity = 0
      await expect(openStorage(disk, OPTIONS)).rejects.toThrow('the disk is full')
      disk.capacity = Infinity
      const storage = await openStorage(disk, OPTIONS)
      expect(storage.recovery.corrupted, `died at ${first}`).toEqual([])
      expect(contents, `died at ${first}`).toContain(contentOf(storage))
    }
  })
})

interface Unnamed {
  /** `before` is the directory before the crashed start. `image` also has a segment that the manifest does not name. */
  readonly before: Image
  readonly image: Image
  /** The offset of each batch in the first segment, followed by the end of the last batch. */
  readonly ends: readonly number[]
}

async function dieUnnamed(disk: CrashDisk): Promise<CrashDisk> {
  disk.delay = (_, name) => (name === 'manifest.tmp' ? new Promise(() => {}) : Promise.resolve())
  void openStorage(disk)
  await iterations(2)
  return CrashDisk.of(disk.image())
}

async function unnamed(): Promise<Unnamed> {
  const disk = new CrashDisk()
  const storage = await openStorage(disk)
  const ends = [HEADER_BYTES]
  for (const key of ['a', 'b', 'c']) {
    await write(storage, [key])
    ends.push(disk.names.get(FIRST)?.size ?? 0)
  }
  const before = disk.image()
  const { names } = await dieUnnamed(disk)
  expect([...names.keys()].sort()).toEqual([FIRST, SECOND, 'manifest'])
  return { before, image: disk.image(), ends }
}

function cut(image: Image, name: string, size: number): Image {
  return new Map(image).set(name, (image.get(name) as Uint8Array).slice(0, size))
}

async function found(image: Image): Promise<{ readonly keys: string; readonly corruption: readonly string[] }> {
  const { memtable, recovery } = await openStorage(CrashDisk.of(image))
  return {
    keys: [...memtable.scan(16, null)]
      .map(({ key }) => key)
      .sort()
      .join(''),
    corruption: recovery.corrupted.map(({ what }) => what),
  }
}

describe('a last segment that the manifest does not name', () => {
  test('supplies the repeated batch if the previous segment has lost it', async () => {
    const { image, ends } = await unnamed()
    for (let size = ends[2] as number; size <= (ends[3] as number); size++)
      expect(await found(cut(image, FIRST, size))).toEqual({ keys: 'abc', corruption: [] })
  })

  test('does not prove that its repeated batch was durable, so losing both copies is a torn tail', async () => {
    const { image, ends } = await unnamed()
    const bytes = (image.get(SECOND) as Uint8Array).length
    for (let size = 0; size < bytes; size++)
      for (const kept of [ends[2] as number, (ends[3] as number) - 1])
        expect(await found(cut(cut(image, FIRST, kept), SECOND, size))).toEqual({ keys: 'ab', corruption: [] })
  })

  test('proves that the batches before the repeated one were durable', async () => {
    const { image, ends } = await unnamed()
    const torn = cut(cut(image, FIRST, ends[1] as number), SECOND, HEADER_BYTES)
    expect(await found(torn)).toEqual({ keys: 'a', corruption: ['batches 2 to 2 are missing'] })
    const hole = new Map(image).set(FIRST, Uint8Array.from(image.get(FIRST) as Uint8Array).fill(0, ends[1], ends[2]))
    expect(await found(hole)).toEqual({ keys: 'ac', corruption: ['batches 2 to 2 are missing'] })
  })

  test('repeats nothing if it came from a rotation, and then proves that all earlier batches were durable', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { segmentBytesMax: 400 })
    disk.delay = (_, name) =>
      name === 'manifest.tmp' && disk.names.has(SECOND) ? new Promise(() => {}) : Promise.resolve()
    await write(storage, ['a', 'b'])
    storage.putRecord(16, 'b', 'c', Buffer.alloc(150), [])
    await iterations(2)
    const image = disk.image()
    expect(await found(image)).toEqual({ keys: 'ab', corruption: [] })
    const { length } = image.get(FIRST) as Uint8Array
    const rotten = new Map(image).set(FIRST, Uint8Array.from(image.get(FIRST) as Uint8Array).fill(0, length - 20))
    expect(await found(rotten)).toEqual({ keys: 'a', corruption: ['batches 2 to 2 are missing'] })
    expect(await found(cut(image, FIRST, length - 20))).toEqual({
      keys: 'a',
      corruption: ['batches 2 to 2 are missing'],
    })
  })

  test('proves that all earlier batches were durable once the manifest names it', async () => {
    const { before, ends } = await unnamed()
    const disk = CrashDisk.of(before)
    await openStorage(disk)
    const torn = cut(cut(disk.image(), FIRST, ends[2] as number), SECOND, HEADER_BYTES)
    expect(await found(torn)).toEqual({ keys: 'ab', corruption: ['batches 3 to 3 are missing'] })
  })

  test('does not hide that the named segment is missing', async () => {
    const { before } = await unnamed()
    const without = new Map(before)
    without.delete(FIRST)
    let disk = CrashDisk.of(without)
    expect((await found(without)).corruption).toEqual(['the newest segment is missing'])
    for (let start = 0; start < 3; start++) {
      disk = await dieUnnamed(disk)
      expect((await found(disk.image())).corruption, `${start + 1} died`).not.toEqual([])
    }
  })

  test('is removed from the disk and the statistics by the next start', async () => {
    const { image } = await unnamed()
    const disk = CrashDisk.of(image)
    const storage = await openStorage(disk)
    const logs = [...disk.names].filter(([name]) => name.startsWith('log-'))
    expect(logs.map(([name]) => name)).toEqual([FIRST, 'log-00000003'])
    expect(storage.status.stats).toMatchObject({
      segments: 2,
      walBytes: logs.reduce((sum, [, { size }]) => sum + size, 0),
    })
  })
})
