// What happens when the arena runs out of segment numbers or memory.
import { expect, it, vi } from 'vitest'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { Arena } from '../../../src/dynamo/storage/memtable/arena.ts'
import type { RecordCount } from '../../../src/dynamo/storage/memtable/memtable.ts'
import { PackedMemtable } from '../../../src/dynamo/storage/memtable/packed-memtable.ts'
import { ACTOR, openStorage, keyStateOf } from './fixture.ts'

const record = (counter: number): Buffer =>
  encodeRecord({
    versions: keyStateOf(counter).versions,
    past: keyStateOf(counter).seen.subtract(keyStateOf(counter).seen),
    span: null,
    tokenTombstones: [],
  })

it('a storage that is nearly out of segment numbers is full, but still accepts records such as tombstones', async () => {
  const storage = await openStorage(null)
  vi.spyOn(PackedMemtable.prototype, 'addressesUsed', 'get').mockReturnValue(1)
  expect(storage.space.isFull).toBe(true)
  storage.putRecord(19, 'b', 'k', record(1), [])
})

it('allocate leaves the reserved segment numbers to compaction', () => {
  const arena = new Arena({ sizeAt: () => 262_148, compact: () => {} })
  let taken = 0
  let takenWhenFull = Infinity
  // Nothing is written, so this uses virtual memory only. Each item takes a whole segment number, so the limit comes at
  // 4 GiB instead of 16.
  expect(() => {
    for (;;) {
      arena.allocate(262_148)
      taken++
      if (arena.addressesUsed >= 1) takenWhenFull = Math.min(takenWhenFull, taken)
    }
  }).toThrow(RangeError)
  expect(taken).toBeLessThanOrEqual(16_384 - 16)
  expect(taken - takenWhenFull).toBeGreaterThanOrEqual(200)
  expect(() => arena.allocateSurvivor(64)).not.toThrow()
})

it('a putRecord that throws changes nothing', async () => {
  const storage = await openStorage(null)
  vi.spyOn(PackedMemtable.prototype, 'put').mockImplementation(() => {
    throw new RangeError('the arena has run out of segment numbers')
  })
  const lsn = storage.lastLsn
  const dot = { actor: ACTOR, counter: 1 }
  expect(() => storage.putRecord(19, 'b', 'k', record(1), [dot])).toThrow(RangeError)
  expect.soft(storage.clockOf(19).has(dot)).toBe(false)
  expect.soft(storage.lastLsn).toBe(lsn)
})

it('a compaction step that runs out of memory does not lose the item that it was moving', () => {
  let fail = true
  const live = new Set<number>()
  const arena: Arena = new Arena({
    sizeAt: (buffer, offset) => buffer.readUInt32LE(offset),
    compact: (ref, buffer, offset, bytes) => {
      if (!live.has(ref)) return
      if (fail) {
        fail = false
        throw new RangeError('Array buffer allocation failed') // what allocateSurvivor() throws
      }
      const moved = arena.allocateSurvivor(bytes)
      buffer.copy(arena.bufferOf(moved), arena.offsetOf(moved), offset, offset + bytes)
      live.delete(ref)
      live.add(moved)
      arena.free(ref, bytes)
    },
  })
  const put = (): number => {
    const ref = arena.allocate(1024)
    arena.bufferOf(ref).writeUInt32LE(1024, arena.offsetOf(ref))
    live.add(ref)
    return ref
  }
  const refs = Array.from({ length: 200 }, put)
  let failed = 0
  for (let i = 0; i < 200; i += 2) {
    live.delete(refs[i] as number)
    arena.free(refs[i] as number, 1024)
    try {
      arena.compactSome(1024)
    } catch {
      failed++
    }
  }
  expect(failed).toBe(1)
  for (const ref of live) expect(() => arena.bufferOf(ref)).not.toThrow()
})

it("a write whose allocation fails leaves its bucket's counts as they were", async () => {
  const storage = await openStorage(null)
  storage.putRecord(19, 'b', 'k', record(1), [])
  const add = vi.fn<RecordCount['add']>()
  storage.memtable.countsOf('b').set(19, { add })
  // A record of the same size would be overwritten in place, without an allocation.
  const larger = record(1_000_000)
  for (const key of ['k', 'new']) {
    vi.spyOn(Arena.prototype, 'allocate').mockThrowOnce(new RangeError('Array buffer allocation failed'))
    expect(() => storage.putRecord(19, 'b', key, larger, [])).toThrow('allocation failed')
  }
  expect(add).not.toHaveBeenCalled()
  storage.putRecord(19, 'b', 'k', larger, [])
  expect(add.mock.calls.map(([, , sign]) => sign)).toEqual([-1, 1])
})
