// Corruption among checkpoints of many small ranges: what an older file or the WAL can recover, what is reported, and
// quarantine.

import { whole } from '../../../src/core/bytes.ts'
import { describe, expect, it } from 'vitest'
import { systemError } from '../../../src/simulator/machines/simulated-file.ts'
import { HEADER_BYTES } from '../../../src/dynamo/storage/format/file-header.ts'
import { CrashDisk } from './crash-disk.ts'
import { CLOCK, contentOf, openStorage } from './fixture.ts'
import { checkpointsOf, filled, OPTIONS, PARTITIONS, complete } from './ranges.ts'

describe('with many checkpoint ranges, recovery', () => {
  it('can fall back to the old checkpoint after a crash between publishing a new one and removing the old', async () => {
    const { disk, storage } = await filled()
    await complete(4000)
    const before = checkpointsOf(disk)
    // Prevent every removal from here on.
    disk.fault = (operation) => {
      if (operation === 'remove') disk.dieAt = 0
    }
    disk.delay = (operation) => (operation === 'remove' ? new Promise(() => {}) : Promise.resolve())
    for (let i = 0; i < 40; i++) {
      await storage.synced(storage.putRecord(PARTITIONS[i % 10] as number, 'b', 'late', Buffer.alloc(200, i), []))
      await complete(50)
    }
    await complete(4000)
    const content = contentOf(storage)
    const image = disk.image()
    const added = checkpointsOf(disk).filter((name) => !before.includes(name))
    expect(added).toHaveLength(1)
    const [name] = added as [string]

    const left = CrashDisk.of(image)
    const again = await openStorage(left)
    expect(again.recovery.corrupted).toEqual([])
    expect(contentOf(again)).toBe(content)

    // Corrupt the new file at many offsets. The old file and the WAL still hold its contents.
    const bytes = image.get(name) as Uint8Array
    for (let at = 0; at < bytes.length; at += 7) {
      const affected = Uint8Array.from(bytes)
      affected[at] = (affected[at] as number) ^ 0x40
      const other = await openStorage(CrashDisk.of(new Map(image).set(name, affected)))
      expect(new Set(other.recovery.corrupted.map(({ file }) => file)), `at ${at}`).toEqual(new Set([name]))
      expect(contentOf(other), `at ${at}`).toBe(content)
    }
    const missing = new Map(image)
    missing.delete(name)
    expect(contentOf(await openStorage(CrashDisk.of(missing)))).toBe(content)
  })

  it('reports missing, swapped and corrupt checkpoints, and never returns a value that was not written', async () => {
    const { disk, storage } = await filled()
    await storage.close()
    const image = disk.image()
    const content = contentOf(storage)
    const names = checkpointsOf(disk)
    const values = new Set<string>()
    for (let i = 0; i < 120; i++) values.add(`k${i % 7} ${i}`)
    const check = async (affected: ReadonlyMap<string, Uint8Array>, deep: boolean): Promise<void> => {
      const left = CrashDisk.of(affected)
      const found = await openStorage(left, { ...OPTIONS, seed: 5 })
      expect(found.recovery.corrupted.length).toBeGreaterThan(0)
      for (const partition of found.partitions())
        for (const { key, bytes } of found.memtable.scan(partition, null))
          expect(values).toContain(`${key} ${whole(bytes)[0]}`)
      if (!deep) return
      await found.synced(found.putRecord(16, 'b', 'k1', Buffer.alloc(300, 11), []))
      const after = contentOf(found)
      const again = await openStorage(left.powerCut(), { ...OPTIONS, seed: 6 })
      expect(again.recovery.corrupted.length).toBeGreaterThan(0)
      expect(contentOf(again)).toBe(after)
      await again.quarantineDone()
      expect([...left.names.keys()].length).toBeGreaterThan(0)
      expect(contentOf(again)).toBe(after)
    }
    for (const [i, name] of names.entries()) {
      const bytes = image.get(name) as Uint8Array
      const other = names[(i + 1) % names.length] as string
      const without = new Map(image)
      without.delete(name)
      await check(without, true)
      await check(new Map(image).set(name, image.get(other) as Uint8Array), true)
      await check(new Map(image).set(name, image.get(other) as Uint8Array).set(other, bytes), true)
      for (let at = 0; at < bytes.length; at += at < HEADER_BYTES ? 5 : 151) {
        const affected = Uint8Array.from(bytes)
        affected[at] = (affected[at] as number) ^ 1
        await check(new Map(image).set(name, affected), at % 2 === 0)
        await check(new Map(image).set(name, bytes.slice(0, at)), at % 2 === 0)
      }
    }
    const unaffected = await openStorage(CrashDisk.of(image))
    expect(unaffected.recovery.corrupted).toEqual([])
    expect(contentOf(unaffected)).toBe(content)
  })

  it('yields the same state after a crash at any point of quarantineDone', async () => {
    const { disk, storage } = await filled()
    await storage.close()
    const content = contentOf(storage)
    const image = disk.image()
    const name = checkpointsOf(disk)[1] as string
    const bytes = Uint8Array.from(image.get(name) as Uint8Array)
    bytes[HEADER_BYTES + 60] = (bytes[HEADER_BYTES + 60] as number) ^ 1
    let isQuarantined = false
    for (let dieAfter = 1; !isQuarantined && dieAfter < 400; dieAfter += 3) {
      const left = CrashDisk.of(new Map(image).set(name, bytes))
      const found = await openStorage(left, OPTIONS)
      expect(found.recovery.corrupted.length).toBeGreaterThan(0)
      const reported = contentOf(found)
      const records = reported.split('\n').filter((line) => line.includes(' b/'))
      expect(records).not.toEqual([])
      expect(content.split('\n')).toEqual(expect.arrayContaining(records))
      left.dieAt = left.operations + dieAfter
      void found.quarantineDone().then(() => (isQuarantined = true))
      await complete(4000)
      const again = await openStorage(CrashDisk.of(left.image()), OPTIONS)
      expect(contentOf(again), `died after ${dieAfter}`).toBe(reported)
      if (again.recovery.corrupted.length === 0) continue
      await again.quarantineDone()
      expect(contentOf(again)).toBe(reported)
    }
    expect(isQuarantined).toBe(true)
  })

  it('restores from the WAL what a corrupt checkpoint lost, as far as the WAL reaches', async () => {
    const { disk, storage } = await filled()
    await complete(4000)
    for (let i = 0; i < 12; i++) {
      await storage.synced(storage.putRecord(PARTITIONS[i % 10] as number, 'b', `late${i}`, Buffer.alloc(90, i), []))
      await complete(300)
    }
    const image = disk.image()
    let regained = 0
    for (const name of checkpointsOf(disk)) {
      const without = new Map(image)
      without.delete(name)
      const bytes = Uint8Array.from(image.get(name) as Uint8Array)
      bytes[HEADER_BYTES + 60] = (bytes[HEADER_BYTES + 60] as number) ^ 1
      const walOnly = await openStorage(CrashDisk.of(without))
      const affected = await openStorage(CrashDisk.of(new Map(image).set(name, bytes)))
      expect(affected.recovery.corrupted.length).toBeGreaterThan(0)
      for (const partition of walOnly.partitions()) {
        for (const { key, bytes: record } of walOnly.memtable.scan(partition, null)) {
          expect(affected.memtable.get(partition, 'b', key)?.bytes).toEqual(record)
          if (key.startsWith('late')) regained++
        }
      }
    }
    expect(regained).toBeGreaterThan(20)
  })

  it('keeps the corrupt files while the disk is full, and quarantines them once there is space', async () => {
    const { disk, storage } = await filled()
    await storage.close()
    const image = disk.image()
    const name = checkpointsOf(disk)[1] as string
    const bytes = Uint8Array.from(image.get(name) as Uint8Array)
    bytes[HEADER_BYTES + 60] = (bytes[HEADER_BYTES + 60] as number) ^ 1
    const left = CrashDisk.of(new Map(image).set(name, bytes))
    const due: (() => void)[] = []
    const clock = { ...CLOCK, after: (_ms: number, callback: () => void) => ({ cancel() {}, at: due.push(callback) }) }
    const found = await openStorage(left, { ...OPTIONS, clock })
    const content = contentOf(found)
    let appends = 0
    left.fault = (operation, file) => {
      if (operation === 'append' && file.startsWith('checkpoint') && ++appends > 9) throw systemError('ENOSPC', file)
    }
    await expect(found.quarantineDone()).rejects.toMatchObject({ code: 'storage-full' })
    expect(appends).toBeGreaterThan(9)
    expect(checkpointsOf(left)).toEqual(checkpointsOf(disk))
    for (const retried of due.splice(0)) retried()
    await complete(4000)
    const again = await openStorage(CrashDisk.of(left.image()))
    expect(again.recovery.corrupted.length).toBeGreaterThan(0)
    expect(contentOf(again)).toBe(content)

    appends = -Infinity
    for (const retried of due.splice(0)) retried()
    await complete(4000)
    expect([...left.names.keys()]).toContain(`quarantine-${name}`)
    const recovered = await openStorage(left.powerCut())
    expect(recovered.recovery.corrupted).toEqual([])
    expect(contentOf(recovered)).toBe(content)
  })

  it('keeps writes made while a checkpoint was unreadable and the WAL was lost', async () => {
    const { disk, storage } = await filled()
    await complete(4000)
    // Many changes in few WAL bytes put the newest checkpoint's LSN far ahead of the others.
    for (let i = 0; i < 400; i++) storage.putRecord(16, 'b', `k${i % 7}`, Buffer.alloc(1), [])
    await storage.synced(storage.lastLsn)
    disk.delay = (operation) => (operation === 'remove' ? new Promise(() => {}) : Promise.resolve())
    await complete(4000)
    const image = disk.image()
    const newest = checkpointsOf(disk).at(-1) as string
    for (const name of image.keys()) if (name.startsWith('log-')) image.delete(name)
    const left = CrashDisk.of(image)
    left.fault = (operation, name) => {
      if (operation === 'read' && (name === newest || name === 'manifest')) throw new Error('EIO')
    }
    const found = await openStorage(left, OPTIONS)
    expect(found.recovery.corrupted.length).toBeGreaterThan(0)
    for (const partition of PARTITIONS)
      await found.synced(found.putRecord(partition, 'b', 'since', Buffer.from('since'), []))
    left.fault = () => {}
    const again = await openStorage(left.powerCut(), OPTIONS)
    expect(again.recovery.corrupted.length).toBeGreaterThan(0)
    for (const partition of PARTITIONS) expect(again.memtable.has(partition, 'b', 'since')).toBe(true)
  })

  it('reports a WAL truncated between batches if a checkpoint proves it, and otherwise yields a state that existed', async () => {
    const { disk, storage } = await filled({ checkpointBytesMin: 8000 })
    const contents: string[] = [contentOf(storage)]
    let reported = 0
    for (let i = 0; i < 200; i++) {
      await storage.synced(storage.putRecord(PARTITIONS[i % 10] as number, 'b', 'late', Buffer.alloc(60, i), []))
      contents.push(contentOf(storage))
      await complete(i % 4 === 0 ? 400 : 9)
      const image = disk.image()
      const newest = [...image.keys()].filter((name) => name.startsWith('log-')).at(-1) as string
      const cut = new Map(image).set(newest, (image.get(newest) as Uint8Array).slice(0, HEADER_BYTES))
      const again = await openStorage(CrashDisk.of(cut))
      if (again.recovery.corrupted.length === 0) expect(contents).toContain(contentOf(again))
      else if (again.recovery.corrupted.some(({ what }) => what.startsWith('batches up to'))) reported++
    }
    expect(reported).toBeGreaterThan(5)
  })

  it('reports the loss of changes made while a checkpoint was being written', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { checkpointBytesMin: 1000 })
    let late = 0
    disk.delay = (operation, name) => {
      if (operation === 'append' && name.startsWith('checkpoint') && late === 0)
        late = storage.putRecord(16, 'b', 'late', Buffer.alloc(10), [])
      return Promise.resolve()
    }
    await storage.synced(storage.putRecord(16, 'b', 'k', Buffer.alloc(2000), []))
    await complete(4000)
    const image = disk.image()
    expect([...image.keys()].sort()).toEqual(['checkpoint-00000001', 'log-00000002', 'manifest'])
    const cut = (image.get('log-00000002') as Uint8Array).slice(0, HEADER_BYTES)
    const again = await openStorage(CrashDisk.of(new Map(image).set('log-00000002', cut)))
    expect(again.recovery.corrupted).toMatchObject([{ what: `changes up to ${late} are missing at the end` }])
  })
})
