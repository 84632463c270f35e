// A storage that runs out of space: on a small disk, with a small budget, or when any one append fails with ENOSPC.

import { describe, expect, test, vi } from 'vitest'
import { CrashDisk } from './crash-disk.ts'
import { contentOf, openStorage } from './fixture.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'
import { systemError } from '../../../src/simulator/machines/simulated-file.ts'
import { type Line, remember } from '../../helpers/lines.ts'

/** A clock that advances only through `pass`, which runs the timers that are due. */
class ManualClock implements Clock {
  #now = 1_767_225_600_000
  #due: { at: number; callback: () => void }[] = []

  now(): number {
    return this.#now
  }

  monotonic(): number {
    return this.#now
  }

  after(delayMs: number, callback: () => void): { cancel: () => void } {
    const timer = { at: this.#now + delayMs, callback }
    this.#due.push(timer)
    return { cancel: () => void (this.#due = this.#due.filter((other) => other !== timer)) }
  }

  /** Advances in steps of 100 ms, letting pending work finish after each. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      this.#now += 100
      const due = this.#due.filter(({ at }) => at <= this.#now)
      this.#due = this.#due.filter(({ at }) => at > this.#now)
      for (const { callback } of due) callback()
      await rest()
    }
  }
}

async function rest(): Promise<void> {
  for (let i = 0; i < 300; i++) await Promise.resolve()
}

const KIB = 1024
const SMALL = { segmentBytesMax: 64 * KIB, checkpointBytesMin: 32 * KIB }

function put(storage: Storage, key: number, bytes = 4 * KIB): Promise<void> {
  return storage.synced(storage.putRecord(16 + (key % 8), 'b', `k${key}`, Buffer.alloc(bytes, key), []))
}

function remove(storage: Storage, key: number): Promise<void> {
  return storage.synced(storage.putRecord(16 + (key % 8), 'b', `k${key}`, null, []))
}

describe.each([
  ['a budget', 'diskBytesMax'],
  ['the file system', 'capacity'],
])('the limit of %s', (_what, kind) => {
  test('is enforced with a reserve; deletes still work, and they free space', async () => {
    const BYTES = 1 << 20
    const disk = new CrashDisk()
    const clock = new ManualClock()
    const lines: Line[] = []
    if (kind === 'capacity') disk.capacity = BYTES
    const limit = kind === 'capacity' ? {} : { diskBytesMax: BYTES }
    const storage = await openStorage(disk, { ...SMALL, ...limit, clock, logger: remember(lines) })
    let count = 0
    for (; !storage.space.isFull; count++) {
      await put(storage, count)
      await clock.pass(100)
      expect(disk.used).toBeLessThan(BYTES)
    }
    expect(count).toBeGreaterThan(60)
    expect(storage.status.capacity).toMatchObject({ full: true, fullReason: 'disk' })
    expect(disk.used).toBeGreaterThan(0.5 * BYTES)
    for (let key = 0; key < count; key += 2) {
      await remove(storage, key)
      expect(disk.used).toBeLessThan(BYTES)
    }
    await clock.pass(10_000)
    expect(storage.space.isFull).toBe(false)
    const reported = lines.map(({ message }) => message.split(':')[0]).filter((message) => message?.includes('storage'))
    expect(reported).toEqual(['the storage is full', 'the storage has space again'])
    const content = contentOf(storage)
    await storage.close()
    const again = await openStorage(disk, SMALL)
    expect(contentOf(again)).toBe(content)
    await again.close()
  })
})

test.each([4, 1])('four storages on one disk keep a reserve, if each expects %i of them', async (diskSharers) => {
  const BYTES = 4 << 20
  const clock = new ManualClock()
  const disks = Array.from({ length: 4 }, () => new CrashDisk())
  const free = (): number => disks.reduce((left, { used }) => left - used, BYTES)
  for (const disk of disks) disk.space = async () => ({ free: free(), total: BYTES })
  const storages = await Promise.all(disks.map((disk) => openStorage(disk, { ...SMALL, clock, diskSharers })))
  for (let key = 0; key < 400; key++) {
    await Promise.all(storages.filter(({ space }) => !space.isFull).map((storage) => put(storage, key)))
    expect(free()).toBeGreaterThan(0.05 * BYTES)
  }
  expect(free()).toBeLessThan(0.5 * BYTES)
  for (const storage of storages) await storage.close()
})

test('a storage without a reserve starts after a crash, and frees what is removed from any partition', async () => {
  const clock = new ManualClock()
  const first = new CrashDisk()
  const crashed = await openStorage(first, { ...SMALL, clock })
  for (let key = 0; key < 200; key++) await put(crashed, key)
  await clock.pass(1000)
  await put(crashed, 200, 20 * KIB)
  const image = first.image()
  const disk = CrashDisk.of(image)
  disk.capacity = disk.used + 8 * KIB
  const rewrite = vi.fn(async (name: string, at: number, bytes: Uint8Array) => {
    expect(Buffer.from(bytes).equals(image.get(name).subarray(at))).toBe(true)
  })
  const storage = await openStorage(Object.assign(disk, { rewrite }), { ...SMALL, clock })
  expect(rewrite).toHaveBeenCalledOnce()
  expect(contentOf(storage)).toBe(contentOf(crashed))
  for (let key = 0; key < 200; key++) if (key % 8 >= 4) await remove(storage, key)
  await clock.pass(10_000)
  expect(storage.space.isFull).toBe(false)
  await Promise.all([crashed.close(), storage.close()])
})

describe('when an append fails with ENOSPC, the storage', () => {
  test('loses nothing synced and resumes once space is freed, whichever append it was', async () => {
    let refused = 0
    for (let at = 1; at < 120; at++) {
      const disk = new CrashDisk()
      const clock = new ManualClock()
      const storage = await openStorage(disk, { segmentBytesMax: 6 * KIB, checkpointBytesMin: 8 * KIB, clock })
      let appends = 0
      let isFull = false
      disk.fault = (operation, name) => {
        if (operation !== 'append' || (++appends !== at && !isFull)) return
        isFull = true
        refused++
        throw systemError('ENOSPC', name)
      }
      const synced = new Set<number>()
      for (let key = 0; key < 24; key++) {
        void put(storage, key, 700).then(() => synced.add(key))
        await clock.pass(100)
      }
      // Reads still work, and every write reported as synced is durable.
      for (let key = 0; key < 24; key++) expect(storage.memtable.has(16 + (key % 8), 'b', `k${key}`)).toBe(true)
      const afterCut = await openStorage(disk.powerCut(), SMALL)
      expect(afterCut.recovery.corrupted).toEqual([])
      for (const key of synced) expect(afterCut.memtable.has(16 + (key % 8), 'b', `k${key}`)).toBe(true)
      if (isFull) expect(storage.space.isFull).toBe(true)
      isFull = false
      appends = Infinity
      await clock.pass(40_000)
      expect(storage.space.isFull).toBe(false)
      expect(synced.size).toBe(24)
      await put(storage, 99)
      await storage.close()
      const again = await openStorage(disk, SMALL)
      expect(again.recovery).toMatchObject({ wasClean: true, corrupted: [], keys: 25 })
      await again.close()
    }
    expect(refused).toBeGreaterThan(100)
  })

  test.each(['log-', 'manifest'])(
    'closes with a warning if only the shutdown record in %s does not fit',
    async (file) => {
      const disk = new CrashDisk()
      const lines: Line[] = []
      const storage = await openStorage(disk, { logger: remember(lines) })
      await put(storage, 1)
      disk.fault = (operation, name) => {
        if (operation === 'append' && name.startsWith(file)) throw Object.assign(new Error('full'), { code: 'ENOSPC' })
      }
      await storage.close()
      expect(lines.map(({ level }) => level)).toEqual(['warn'])
      const again = await openStorage(disk.powerCut(), {})
      expect(again.recovery).toMatchObject({ wasClean: false, corrupted: [], keys: 1 })
    },
  )

  test('reports the cause, and stops waiting for space when it is closed', async () => {
    const disk = new CrashDisk()
    const clock = new ManualClock()
    const lines: Line[] = []
    const storage = await openStorage(disk, { clock, logger: remember(lines) })
    await put(storage, 1)
    disk.capacity = disk.used
    const lost = put(storage, 2)
    lost.catch(() => {})
    await clock.pass(2000)
    expect(storage.status.capacity.exceeded).toMatchObject({ log: true, disk: true })
    expect(lines.map(({ level }) => level)).toEqual(['warn'])
    const closed = storage.close()
    await expect(lost).rejects.toMatchObject({ code: 'storage-failed' })
    await expect(closed).rejects.toMatchObject({ code: 'storage-failed' })
    const again = await openStorage(CrashDisk.of(disk.image()), {})
    expect(again.recovery).toMatchObject({ corrupted: [], keys: 1 })
  })
})
