// Values on disk, on one storage with a disk that can be held up, filled and damaged.

import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeKeyState, encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { EMPTY_RECORD } from '../../../src/core/causality/record.ts'
import { decodeRecord, splitRecord } from '../../../src/core/causality/record-encoding.ts'
import { isReferenced, NO_FILE, refOf, withValue } from '../../../src/core/causality/value-ref.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import { CrashDisk } from './crash-disk.ts'
import { ACTOR, CLOCK, keyStateOf, openStorage } from './fixture.ts'

const FAST = {
  ...CLOCK,
  monotonic: () => performance.now() * 200,
  after: (ms: number, run: () => void) => CLOCK.after(ms / 200, run),
}
const PARTITION = 19
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const bytesOf = (key: number, version: number, length = 1000): Buffer => Buffer.alloc(length, `${key}/${version} `)
const eventually = (check: () => void): Promise<void> => vi.waitFor(check, { interval: 5 })

let counter = 0

async function open(disk: CrashDisk, place: string, options = {}) {
  const storage = await openStorage(disk, {
    clock: FAST,
    valueFileBytesMin: 32_000,
    checkpointBytesMin: 20_000,
    ...options,
  })
  onTestFinished(() => storage.close().catch(() => {}))
  const peer = { place, copy: (_key: string): unknown => 'lost' }
  storage.values?.begin({ placeOf: () => peer.place, fetchCopy: async ({ name }) => peer.copy(name.key) })
  const nameOf = (key: number) => ({ partition: PARTITION, bucket: 'b', key: `${key}` })
  const versionsOf = (key: number) => decodeRecord(storage.memtable.get(PARTITION, 'b', `${key}`).bytes).versions
  return {
    storage,
    peer,
    versionsOf,
    nameOf,
    put(key: number, ...values: Buffer[]): number {
      const versions = values.map((bytes) => withValue(keyStateOf(++counter).versions[0], bytes))
      const dots = versions.map(({ dot }) => dot)
      return storage.putRecord(PARTITION, 'b', `${key}`, splitRecord({ ...EMPTY_RECORD, versions }), dots)
    },
    remove: (key: number) => storage.putRecord(PARTITION, 'b', `${key}`, null, []),
    async get(key: number, damagePolicy = 'none') {
      const versions = await storage.load(nameOf(key), versionsOf(key), damagePolicy)
      return versions.map((version) => (isReferenced(version) ? 'lost' : Buffer.from(version.content.bytes).toString()))
    },
    onDisk: (count: number) => eventually(() => expect(storage.status.valueStats.values).toBe(count)),
  }
}

const valueFiles = (disk: CrashDisk): string[] => [...disk.names.keys()].filter((name) => name.startsWith('values-'))
const fileBytes = (disk: CrashDisk): number =>
  valueFiles(disk).reduce((sum, name) => sum + disk.names.get(name).size, 0)
const formatOf = (disk: CrashDisk): number => Buffer.from(disk.image().get('manifest')).readUInt32LE(8)

describe('values on disk', () => {
  it('stay in memory, and in format 5, while they fit', async () => {
    const disk = new CrashDisk()
    const { storage, put } = await open(disk, 'auto', { bytesMax: 1 << 20 })
    for (const key of range(700)) await storage.synced(put(key, bytesOf(key, 1)))
    await storage.close()
    expect([valueFiles(disk), formatOf(disk)]).toEqual([[], 5])
  })

  it('take many times the budget without filling it, and open without being read', async () => {
    const disk = new CrashDisk()
    const first = await open(disk, 'auto', { bytesMax: 200_000 })
    for (const key of range(1500)) {
      expect(first.storage.space.isFull).toBe(false)
      await first.storage.synced(first.put(key, bytesOf(key, 1)))
      await first.storage.space.spillLag
    }
    const after = disk.powerCut()
    const read: string[] = []
    after.fault = (operation, name) => {
      if (operation === 'read') read.push(name)
    }
    const again = await openStorage(after)
    expect([formatOf(after), read.filter((name) => name.startsWith('values-'))]).toEqual([6, []])
    await again.close()
    const { get } = await open(after, 'stay')
    for (const key of range(1500)) expect(await get(key)).toEqual([bytesOf(key, 1).toString()])
  })

  it('fill the budget in the end with their keys', async () => {
    const { storage, put } = await open(new CrashDisk(), 'auto', { bytesMax: 50_000 })
    let keys = 0
    for (; keys < 5000 && !storage.space.isFull; keys++)
      await storage.synced(put(keys, bytesOf(keys, 1, 100))).then(() => storage.space.spillLag)
    await eventually(() => expect(storage.status.valueStats.values).toBe(keys))
    expect(keys).toBeLessThan(5000)
  })

  it('include large values and siblings, but no small ones, and return to memory', async () => {
    const disk = new CrashDisk()
    const { storage, peer, put, get, onDisk, versionsOf } = await open(disk, 'disk')
    const values = [bytesOf(0, 1, 100_000), bytesOf(0, 2, 10), bytesOf(0, 3, 300_000)]
    put(0, ...values)
    await onDisk(2)
    expect(versionsOf(0).map(isReferenced)).toEqual([true, false, true])
    expect(storage.memtable.usageOf('b').diskBytes).toBe(400_000)
    expect(storage.memtable.largestValueBytes).toBeGreaterThan(300_000)
    expect(await get(0)).toEqual(values.map(String))
    peer.place = 'memory'
    await eventually(() => expect(valueFiles(disk)).toEqual([]))
    expect(await get(0)).toEqual(values.map(String))
  })

  it('take at most twice their size after overwrites and deletes, with few descriptors', async () => {
    const disk = new CrashDisk()
    const { put, remove, get, onDisk } = await open(disk, 'disk', { openValueFilesMax: 3 })
    for (const version of range(4)) {
      for (const key of range(600)) if (version === 0 || key % 4 !== version) put(key, bytesOf(key, version))
      await onDisk(600)
    }
    await eventually(() => expect(fileBytes(disk)).toBeLessThan(1.6 * 600_000))
    for (const key of range(300)) remove(2 * key + 1)
    await eventually(() => expect(fileBytes(disk)).toBeLessThan(1.6 * 300_000))
    const all = await Promise.all(range(300).map((key) => get(2 * key)))
    expect(all).toEqual(range(300).map((key) => [bytesOf(2 * key, 3).toString()]))
  })

  it('do not replace what was written while they were on their way', async () => {
    const disk = new CrashDisk()
    const { storage, peer, put, remove, get } = await open(disk, 'disk')
    const [reached, held] = [Promise.withResolvers(), Promise.withResolvers()]
    disk.delay = async (operation, name) => {
      if (operation === 'sync' && name.startsWith('values-')) await (reached.resolve(), held.promise)
    }
    for (const key of range(3)) put(key, bytesOf(key, 1))
    await reached.promise
    expect(storage.status.valueStats.values).toBe(0)
    peer.place = 'stay'
    put(0, bytesOf(0, 2))
    remove(1)
    held.resolve()
    await eventually(() => expect(storage.status.valueStats).toMatchObject({ values: 1, spilledBytes: 1000 }))
    expect([await get(0), storage.memtable.has(PARTITION, 'b', '1')]).toEqual([[bytesOf(0, 2).toString()], false])
  })

  it('keep their file while a read needs it', async () => {
    const disk = new CrashDisk()
    const { storage, put, remove, get, onDisk } = await open(disk, 'disk')
    put(0, bytesOf(0, 1))
    await onDisk(1)
    const held = Promise.withResolvers()
    disk.delay = async (operation) => {
      if (operation === 'read') await held.promise
    }
    const reading = get(0)
    await storage.synced(remove(0))
    await new Promise((resolve) => FAST.after(5000, resolve))
    expect(valueFiles(disk)).toHaveLength(1)
    held.resolve()
    expect(await reading).toEqual([bytesOf(0, 1).toString()])
    await eventually(() => expect(valueFiles(disk)).toEqual([]))
  })

  it('load together as they load one by one, in fewer reads, whatever is damaged', async () => {
    const lengths = fc.array(fc.constantFrom(10, 100, 4096, 20_000, 100_000), { minLength: 1, maxLength: 3 })
    const keys = fc.array(fc.record({ lengths, isWanted: fc.boolean() }), { minLength: 1, maxLength: 20 })
    const damages = fc.array(fc.record({ file: fc.nat(), at: fc.nat(), isCut: fc.boolean() }), { maxLength: 3 })
    let savedReads = 0
    await fc.assert(
      fc.property(keys, damages, async (keys, damages) => {
        const disk = new CrashDisk()
        const first = await open(disk, 'disk')
        for (const [key, { lengths }] of keys.entries())
          first.put(key, ...lengths.map((length, at) => bytesOf(key, at, length)))
        await first.onDisk(keys.flatMap(({ lengths }) => lengths).filter((length) => length > 10).length)
        await first.storage.close()
        const [image, names] = [disk.image(), valueFiles(disk)]
        for (const { file, at, isCut } of names.length > 0 ? damages : []) {
          const bytes = image.get(names[file % names.length])
          if (isCut) image.set(names[file % names.length], bytes.subarray(0, 1 + (at % bytes.length)))
          else bytes[at % bytes.length] ^= 1
        }
        const damaged = CrashDisk.of(image)
        await using cleanUp = new AsyncDisposableStack()
        const storage = cleanUp.adopt(await openStorage(damaged), (opened) => opened.close())
        const records = range(keys.length)
          .filter((key) => keys[key].isWanted)
          .map((key) => decodeRecord(storage.memtable.get(PARTITION, 'b', `${key}`).bytes).versions)
        const shown = (loaded: readonly (readonly Version[])[]) =>
          loaded.map((all) => all.map((one) => isReferenced(one) || Buffer.from(one.content.bytes).toString()))
        damaged.fault = (operation) => {
          if (operation === 'read') savedReads--
        }
        const together = shown(await storage.loadTogether(records))
        const { corrupt } = storage.status.valueStats
        damaged.fault = (operation) => {
          if (operation === 'read') savedReads++
        }
        const alone = shown(await Promise.all(records.map((all) => storage.load(first.nameOf(0), all, 'none'))))
        expect([together, 2 * corrupt]).toEqual([alone, storage.status.valueStats.corrupt])
      }),
      { numRuns: 40 },
    )
    expect(savedReads).toBeGreaterThan(0)
  })

  it('wait for space on a full disk', async () => {
    const disk = new CrashDisk()
    const { storage, put, get, onDisk } = await open(disk, 'disk')
    let refused = 0
    disk.fault = (operation, name) => {
      if (operation === 'append' && name.startsWith('values-') && ++refused < 4)
        throw Object.assign(new Error('full'), { code: 'ENOSPC' })
    }
    put(0, bytesOf(0, 1))
    await onDisk(1)
    expect([await get(0), storage.status.valueStats.corrupt]).toEqual([[bytesOf(0, 1).toString()], 0])
  })

  it('are repaired by the time that a requested scrub counts as finished', async () => {
    const disk = new CrashDisk()
    const first = await open(disk, 'disk')
    for (const key of range(5)) first.put(key, bytesOf(key, 1))
    await first.onDisk(5)
    await first.storage.close()
    const image = disk.image()
    image.get(valueFiles(disk)[0])[2500] ^= 1
    const { storage, peer } = await open(CrashDisk.of(image), 'disk')
    peer.copy = (key) => (storage.status.valueStats.scrubsFinished === 0 ? bytesOf(Number(key), 1) : 'lost')
    // The scrub that follows every start is under way, and does not count.
    storage.values?.repairSoon(true)
    await eventually(() => expect(storage.status.valueStats.scrubsFinished).toBe(1))
    expect(storage.status.valueStats).toMatchObject({ scrubbedBytes: 10_000, repaired: 1, damagedFiles: 0 })
  })

  it.each(['a flipped byte', 'a missing file'])('are found and repaired after %s, without a read', async (damage) => {
    const disk = new CrashDisk()
    const first = await open(disk, 'disk')
    for (const key of range(5)) first.put(key, bytesOf(key, 1))
    await first.onDisk(5)
    await first.storage.close()
    const image = disk.image()
    const [name] = valueFiles(disk)
    if (damage === 'a missing file') image.delete(name)
    else image.get(name)[2500] ^= 1
    const damaged = CrashDisk.of(image)
    const { storage, peer, get, versionsOf, nameOf } = await open(damaged, 'disk')
    await eventually(() => expect(storage.status.valueStats.unreadable).toBe(damage === 'a missing file' ? 5 : 1))
    expect([await get(2, 'conclusive'), storage.memtable.totalKeys]).toEqual([['lost'], 5])
    peer.copy = () => 'replaced'
    expect(await get(2, 'exhaustive')).toEqual(['lost'])
    await expect(get(2, 'conclusive')).rejects.toMatchObject({ code: 'storage-damaged' })
    peer.copy = () => 'unknown'
    await expect(get(2, 'exhaustive')).rejects.toMatchObject({ code: 'storage-damaged' })
    await expect(get(2, 'conclusive')).rejects.toMatchObject({ code: 'storage-damaged' })
    storage.values?.restore(nameOf(2), [withValue(versionsOf(2)[0], bytesOf(2, 9))])
    expect(await get(2, 'best-effort')).toEqual(['lost'])
    storage.values?.restore(nameOf(2), [withValue(versionsOf(2)[0], bytesOf(2, 1))])
    expect(await get(2)).toEqual([bytesOf(2, 1).toString()])
    peer.copy = (key) => bytesOf(Number(key), 1)
    await eventually(() => expect([storage.status.valueStats.unreadable, damaged.names.has(name)]).toEqual([0, false]))
    for (const key of range(5)) expect(await get(key)).toEqual([bytesOf(key, 1).toString()])
  })
})

it('a reference travels only without its file', () => {
  const { versions } = keyStateOf(1)
  const keyStateWith = (file: number) => ({
    versions: [withValue(versions[0], { file, offset: 0, length: 7, checksum: 9 })],
    seen: DotSet.of({ actor: ACTOR, counter: 1 }),
    tokenTombstones: [],
  })
  expect(() => encodeKeyState(keyStateWith(1))).toThrow('cannot leave its node')
  const bytes = encodeKeyState(keyStateWith(NO_FILE))
  const [lost] = decodeKeyState(bytes).versions
  expect(refOf(lost)).toEqual({ file: NO_FILE, offset: 0, length: 7, checksum: 9 })
  expect(() => lost.content.bytes).toThrow('no intact copy')
  bytes[bytes.length - 7] = 1
  expect(() => decodeKeyState(bytes)).toThrow(MalformedBytes)
})
