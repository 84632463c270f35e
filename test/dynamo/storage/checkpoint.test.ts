import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { CrashDisk } from './crash-disk.ts'
import { contentOf, ACTOR, openStorage, keyStateOf } from './fixture.ts'

describe('checkpoints', () => {
  it('bound the WAL while writes continue, and lose none of them', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { segmentBytesMax: 20_000, checkpointBytesMin: 50_000 })
    for (let i = 0; i < 3000; i++) {
      const lsn = storage.putRecord(16 + (i % 3) * 16, 'b', `k${i % 40}`, Buffer.alloc(300, i), [
        { actor: ACTOR, counter: i + 1 },
      ])
      if (i % 7 === 0)
        storage.hints.add('n2', { bucket: 'b', key: `k${i % 40}`, partition: 16 }, 'siblings', keyStateOf(i + 1))
      if (i % 11 === 0) storage.putRecord(16, 'b', `k${(i + 3) % 40}`, null, [])
      if (i % 5 === 0) await storage.synced(lsn)
    }
    await storage.synced(storage.lastLsn)
    expect(storage.status.stats.checkpoints).toBeGreaterThan(5)
    expect(storage.status.stats.walBytes).toBeLessThan(300_000)
    // The data is 36 kB in three partitions. Ranges are at least 12.5 kB, and one may be on disk twice.
    expect([...disk.names.keys()].filter((name) => name.startsWith('checkpoint-')).length).toBeLessThanOrEqual(4)
    const content = contentOf(storage)
    for (const left of [disk.powerCut(), CrashDisk.of(disk.image())]) {
      const again = await openStorage(left)
      expect(again.recovery.corrupted).toEqual([])
      expect(contentOf(again)).toBe(content)
      // Recovery has removed the files of an interrupted checkpoint.
      const names = [...left.names.keys()]
      expect(names.filter((name) => name.startsWith('checkpoint-')).length).toBeLessThanOrEqual(3)
      expect(names.filter((name) => name.endsWith('.tmp'))).toEqual([])
    }
  })

  const MIN = 256 << 10
  it.each([
    { what: 'large entries', bytes: 10_000, factor: 4 },
    { what: 'medium entries', bytes: 4096, factor: 2 },
    { what: 'small entries', bytes: 500, factor: 1 },
    { what: 'large entries on a small disk', bytes: 10_000, factor: 1, capacity: 64 * MIN },
    { what: 'large entries with a small disk budget', bytes: 10_000, factor: 1, limits: { diskBytesMax: 64 * MIN } },
    { what: 'large entries with a small memory budget', bytes: 10_000, factor: 1, limits: { bytesMax: 16 * MIN } },
  ])('start at $factor times the minimum for $what', async ({ bytes, factor, capacity = Infinity, limits }) => {
    const disk = new CrashDisk()
    disk.capacity = capacity
    const storage = await openStorage(disk, { checkpointBytesMin: MIN, ...limits })
    let walBytesMax = 0
    for (let i = 0; storage.status.stats.checkpoints < 3; i++) {
      await storage.synced(storage.putRecord(16, 'b', `k${i % 3}`, Buffer.alloc(bytes, i), []))
      await setImmediate()
      walBytesMax = Math.max(walBytesMax, storage.status.stats.walBytes)
    }
    expect(walBytesMax / MIN).toBeGreaterThan(0.9 * factor)
    expect(walBytesMax / MIN).toBeLessThan(1.25 * factor)
    expect(contentOf(await openStorage(disk.powerCut()))).toBe(contentOf(storage))
  })

  it('shorten a WAL of large entries once small ones follow', async () => {
    const storage = await openStorage(new CrashDisk(), { checkpointBytesMin: MIN })
    const write = (bytes: number): Promise<void> =>
      storage.synced(storage.putRecord(16, 'b', 'k', Buffer.alloc(bytes), []))
    while (storage.status.stats.walBytes < 3 * MIN) await write(10_000)
    expect(storage.status.stats.checkpoints).toBe(0)
    for (let i = 0; i < MIN / 2048; i++) await write(10)
    await expect.poll(() => storage.status.stats.walBytes).toBeLessThan(MIN)
  })

  it('are not published before the WAL has synced their contents', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { checkpointBytesMin: 1000 })
    const names = (): string[] => [...disk.names.keys()].filter((name) => name.startsWith('checkpoint-'))
    const blocked = Promise.withResolvers<void>()
    let begun = false
    disk.delay = (operation, name) => {
      // Make a write that the checkpoint will contain, and hold back its WAL sync.
      if (operation === 'append' && name.startsWith('checkpoint') && !begun) {
        begun = true
        storage.putRecord(16, 'b', 'late', Buffer.alloc(10), [])
      }
      return begun && operation === 'sync' && name.startsWith('log') ? blocked.promise : Promise.resolve()
    }
    await storage.synced(storage.putRecord(16, 'b', 'k', Buffer.alloc(2000), []))
    for (let i = 0; i < 1000; i++) await Promise.resolve()
    expect(names()).toEqual(['checkpoint-00000001.tmp'])
    blocked.resolve()
    await storage.synced(storage.lastLsn)
    for (let i = 0; i < 1000; i++) await Promise.resolve()
    expect(names()).toEqual(['checkpoint-00000001'])
  })

  it('that run out of space mark the storage as full without failing the WAL', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { checkpointBytesMin: 1000 })
    let space = false
    disk.fault = (operation, name) => {
      if (!space && operation === 'append' && name.startsWith('checkpoint'))
        throw Object.assign(new Error('full'), { code: 'ENOSPC' })
    }
    const put = (): Promise<void> => storage.synced(storage.putRecord(16, 'b', 'k', Buffer.alloc(500), []))
    for (let i = 0; i < 8; i++) await put()
    expect(storage.space.isFull).toBe(true)
    space = true
    for (let i = 0; i < 100 && storage.space.isFull; i++) await put()
    expect(storage.space.isFull).toBe(false)
    expect(storage.status.stats.checkpoints).toBeGreaterThan(0)
  })

  it('remove the segments left by many restarts', async () => {
    const disk = new CrashDisk()
    for (let i = 0; i < 80; i++) {
      const storage = await openStorage(disk)
      await storage.close()
    }
    const storage = await openStorage(disk)
    expect(storage.recovery).toMatchObject({ isNew: false, corrupted: [], wasClean: true })
    for (let i = 0; i < 1000 && storage.status.stats.segments > 1; i++) await Promise.resolve()
    expect(disk.names.size).toBeLessThan(6)
    expect(storage.status.stats.segments).toBe(1)
  })

  it('are abandoned when the storage closes', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { checkpointBytesMin: 1000 })
    for (let i = 0; i < 2000; i++) storage.putRecord(16, 'b', `k${i}`, Buffer.alloc(500), [])
    await storage.synced(storage.lastLsn)
    const content = contentOf(storage)
    await storage.close()
    const again = await openStorage(disk)
    expect(again.recovery).toMatchObject({ wasClean: true, corrupted: [], tornBytes: 0 })
    expect(contentOf(again)).toBe(content)
  })
})
