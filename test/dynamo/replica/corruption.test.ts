// After part of the WAL is lost, a record's causal history must not include the writes in the lost part.

import { describe, expect, test } from 'vitest'
import { type Dot, formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { ClocksAtLoss } from '../../../src/dynamo/storage/clocks-at-loss.ts'
import { CrashDisk } from '../storage/crash-disk.ts'
import { openStorage } from '../storage/fixture.ts'
import { claims, dotsOf as dots, named, REPAIR, replicaOn } from './primary-on-disk.ts'
import { A, B, version } from './memory-primary.ts'

describe('the clock used to restore the history of a record', () => {
  test('is the current clock for a record written after the last loss', () => {
    const losses = new ClocksAtLoss()
    expect(losses.clockFor(1, 5, dots(1, 2))).toEqual(dots(1, 2))
    losses.note(10, () => new Map([[1, dots(1)]]))
    expect(losses.clockFor(1, 10, dots(1, 2))).toEqual(dots(1, 2))
  })

  test('is the clock at the first loss after the record was written, or empty if there was none', () => {
    const losses = new ClocksAtLoss()
    losses.note(10, () => new Map([[1, dots(1)]]))
    losses.note(20, () => new Map([[1, dots(1, 2)]]))
    expect(losses.clockFor(1, 9, dots(1, 2, 3))).toEqual(dots(1))
    expect(losses.clockFor(1, 15, dots(1, 2, 3))).toEqual(dots(1, 2))
    expect(losses.clockFor(2, 9, dots(1, 2, 3)).isEmpty).toBe(true)
    losses.clear()
    expect(losses.clockFor(1, 9, dots(1, 2, 3))).toEqual(dots(1, 2, 3))
  })

  test('is empty beyond the limit on tracked losses', () => {
    const losses = new ClocksAtLoss()
    for (let i = 1; i <= 100; i++) losses.note(10 * i, () => new Map([[1, dots(i)]]))
    expect(losses.clockFor(1, 5, dots(500))).toEqual(dots(1))
    expect(losses.clockFor(1, 995, dots(500)).isEmpty).toBe(true)
    expect(losses.clockFor(1, 1000, dots(500))).toEqual(dots(500))
  })
})

// If a record from before a lost batch were read with the clock from after it, it would appear to supersede that
// batch's writes, and anti-entropy would remove them from the other replicas.
test.each(['a', 'b', 'c', 'd', 'e', 'f'])(
  'no corrupt byte makes a replica claim that a live version was superseded (%s)',
  async (seed) => {
    const { image, held } = await written(seed)
    let corrupted = 0
    for (const [name, bytes] of image) {
      for (let at = 0; at < bytes.length; at += 3) {
        const affected = Buffer.from(bytes)
        affected.writeUInt8(affected.readUInt8(at) ^ 0x55, at)
        const storage = await openStorage(CrashDisk.of(new Map([...image, [name, affected]])), LIMITS)
        if (storage.recovery.corrupted.length === 0 || storage.recovery.isNew) continue
        corrupted++
        await replicaOn(storage).maintenance.rebuildAfterCorruption('epoch')
        for (const { partition, key, dots: live } of held) {
          for (const dot of live)
            if (claims(storage, named(key, partition), dot))
              expect.fail(`${name} corrupted at ${at}: ${key} claims to have superseded ${formatDot(dot)}`)
        }
      }
    }
    expect(corrupted).toBeGreaterThan(100)
  },
)

const LIMITS = { segmentBytesMax: 900, checkpointBytesMin: 1500 }

interface Held {
  readonly partition: number
  readonly key: string
  readonly dots: readonly Dot[]
}

/** Writes siblings in random order and joins peers' clocks in between, as happens during a bootstrap. */
async function written(seed: string): Promise<{ image: ReadonlyMap<string, Uint8Array>; held: readonly Held[] }> {
  const disk = new CrashDisk()
  const storage = await openStorage(disk, LIMITS)
  const replica = replicaOn(storage)
  const random = new SeededRandom(seed)
  const keys = ['x', 'y', 'z'].map((key, partition) => ({ partition: partition % 2, bucket: 'b', key }))
  const counters = random.shuffle(Array.from({ length: 60 }, (_, i) => i + 1))
  for (const [i, counter] of counters.entries()) {
    const name = random.pick(keys)
    const seen = random.chance(0.3) ? (await replica.localRead(name, true)).keyState?.seen : undefined
    await replica.write(
      name,
      writeKeyState(version({ actor: A, counter }, `value ${counter}`), seen ?? DotSet.empty(), []),
      REPAIR,
    )
    if (i % 4 === 3) {
      const clock = storage.clockOf(name.partition).clone()
      await storage.synced(replica.sync.joinClock(name.partition, clock.union(DotSet.of({ actor: B, counter: i }))))
    }
  }
  await storage.synced(storage.lastLsn)
  const held = keys.map(({ partition, key }) => {
    const entry = storage.memtable.get(partition, 'b', key)
    return { partition, key, dots: entry ? decodeRecord(entry.bytes).versions.map(({ dot }) => dot) : [] }
  })
  return { image: disk.image(), held }
}
