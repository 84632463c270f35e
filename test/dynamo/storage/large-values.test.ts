// A WAL entry references a large value until it is written, so the value's bytes must not change in the meantime,
// whatever else is stored.

import { describe, expect, it } from 'vitest'
import { Split, whole } from '../../../src/core/bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { KeyRecord } from '../../../src/core/causality/record.ts'
import { decodeRecord, splitRecord } from '../../../src/core/causality/record-encoding.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { CrashDisk } from './crash-disk.ts'
import { contentOf, ACTOR, openStorage, OTHER_ACTOR } from './fixture.ts'

const KEYS = 12
const BYTES = 200_000
const OPTIONS = { segmentBytesMax: 64 << 20 }

function version(actor: string, counter: number, bytes: Buffer | null): Version {
  const content = bytes && { contentType: 'text/plain', meta: [], bytes }
  return { dot: { actor, counter }, timestamp: 1000 + counter, expiresAtMs: null, token: null, content }
}

const record = (...versions: Version[]): KeyRecord => ({
  versions,
  past: DotSet.empty(),
  span: null,
  tokenTombstones: [],
})

/**
 * Stores enough small records to reach full-size arena segments. Then stores large values, each followed by a tombstone
 * sibling so that the value lies inside the arena instead of in a tail.
 */
async function filled(disk: CrashDisk): Promise<Storage> {
  const storage = await openStorage(disk, OPTIONS)
  for (let i = 0; i < 9000; i++)
    storage.putRecord(16, 'b', `f${i}`, splitRecord(record(version(ACTOR, i + 1, Buffer.alloc(1500, 1)))), [])
  for (let i = 0; i < KEYS; i++) {
    const value = version(OTHER_ACTOR, i + 1, Buffer.alloc(BYTES, 65 + i))
    storage.putRecord(16, 'b', `k${i}`, splitRecord(record(value, version(ACTOR, 20_000 + i, null))), [])
  }
  await storage.synced(storage.lastLsn)
  return storage
}

/** Purges the tombstones as a replica would, which turns each value into its record's tail. */
function purgeTombstones(storage: Storage): void {
  for (let i = 0; i < KEYS; i++) {
    const held = decodeRecord(storage.memtable.peek(16, 'b', `k${i}`)?.bytes ?? Buffer.alloc(0))
    const next = splitRecord({ ...held, versions: held.versions.slice(0, 1) })
    expect(next).toBeInstanceOf(Split)
    storage.putRecord(16, 'b', `k${i}`, next, [])
  }
}

/** Writes enough to reuse all freed arena memory. */
function churn(storage: Storage): void {
  for (let i = 0; i < 20_000; i++) {
    const value = version(ACTOR, 30_000 + i, Buffer.alloc(100 + (i % 7) * 4, 2))
    storage.putRecord(16, 'b', `g${i % 3000}`, splitRecord(record(value)), [])
  }
}

function wrongIn(storage: Storage): string[] {
  const wrong: string[] = []
  for (let i = 0; i < KEYS; i++) {
    const { bytes } = storage.memtable.get(16, 'b', `k${i}`) ?? { bytes: Buffer.alloc(0) }
    const value = decodeRecord(bytes).versions[0]?.content?.bytes ?? Buffer.alloc(0)
    if (!Buffer.alloc(BYTES, 65 + i).equals(value)) wrong.push(`k${i}`)
  }
  return wrong
}

describe('large values', () => {
  it('reach the WAL unchanged, whatever else is written in the same batch', async () => {
    const disk = new CrashDisk()
    const storage = await filled(disk)
    purgeTombstones(storage)
    churn(storage)
    await storage.synced(storage.lastLsn)
    expect(wrongIn(storage)).toEqual([])
    const again = await openStorage(disk.powerCut())
    expect(again.recovery).toMatchObject({ corrupted: [], tornBytes: 0 })
    expect(wrongIn(again)).toEqual([])
  })

  it('reach the WAL unchanged, however slow the disk is', async () => {
    const disk = new CrashDisk()
    const storage = await filled(disk)
    const gate = Promise.withResolvers<void>()
    let held = 0
    disk.delay = (operation) => (operation === 'append' && held++ === 0 ? gate.promise : Promise.resolve())
    purgeTombstones(storage)
    const innocent = storage.putRecord(
      16,
      'b',
      'innocent',
      splitRecord(record(version(ACTOR, 1, Buffer.from('x')))),
      [],
    )
    await expect.poll(() => held).toBeGreaterThan(0)
    churn(storage)
    gate.resolve()
    await storage.synced(innocent)
    const again = await openStorage(disk.powerCut())
    expect(again.recovery.corrupted).toEqual([])
    expect(again.memtable.has(16, 'b', 'innocent')).toBe(true)
    expect(wrongIn(again)).toEqual([])
  })

  it('survive a close or a disk failure while a large batch is being checksummed', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { segmentBytesMax: 64 << 20, checkpointBytesMin: 1 << 20 })
    const put = (to: Storage, i: number, counter: number): number =>
      to.putRecord(16, 'b', `k${i}`, splitRecord(record(version(ACTOR, counter, Buffer.alloc(5 << 20, counter)))), [])
    for (let i = 0; i < 4; i++) put(storage, i, i + 1)
    await Promise.resolve()
    storage.putRecord(16, 'b', 'k0', null, [])
    const content = contentOf(storage)
    await storage.close()
    const again = await openStorage(disk)
    expect([contentOf(again), again.recovery.corrupted]).toEqual([content, []])
    const last = put(again, 9, 99)
    disk.fault = (operation) => {
      if (operation === 'append' || operation === 'sync') throw Object.assign(new Error('EIO'), { code: 'EIO' })
    }
    await expect(again.synced(last)).rejects.toMatchObject({ code: 'storage-failed' })
    await again.close()
    disk.fault = () => {}
    const third = await openStorage(disk.powerCut())
    expect([contentOf(third), third.recovery.corrupted]).toEqual([content, []])
    expect(whole(third.memtable.get(16, 'b', 'k3')?.bytes ?? Buffer.alloc(0)).length).toBeGreaterThan(5 << 20)
  })
})
