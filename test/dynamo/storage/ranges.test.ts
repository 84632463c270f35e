// Checkpoints of many small ranges: recovery after random changes and crashes, and disk usage.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { CrashDisk } from './crash-disk.ts'
import { contentOf, ACTOR, openStorage, keyStateOf } from './fixture.ts'
import { checkpointsOf, filled, OPTIONS, PARTITIONS, complete } from './ranges.ts'

type Step = readonly [kind: number, partition: number, key: number, size: number]

const STEP: fc.Arbitrary<Step> = fc.tuple(
  fc.nat(15),
  fc.constantFrom(...PARTITIONS),
  fc.nat(5),
  fc.constantFrom(1, 40, 300, 5000),
)

function apply(storage: Storage, [kind, partition, index, size]: Step, counter: number): void {
  const key = `k${index}`
  const dot = { actor: ACTOR, counter }
  if (kind < 8) storage.putRecord(partition, 'b', key, Buffer.alloc(size, counter), [dot])
  else if (kind < 11) storage.putRecord(partition, 'b', key, null, [])
  else if (kind < 13) storage.joinClock(partition, DotSet.of(dot))
  else if (kind === 13) storage.setCatalog(key, size > 100 ? null : Buffer.alloc(size, counter))
  else if (kind === 14) storage.hints.add('n2', { bucket: 'b', key, partition }, 'siblings', keyStateOf(counter))
  else for (const hint of storage.hints.next('n2', 1)) storage.hints.remove(hint)
}

interface Run {
  readonly disk: CrashDisk
  readonly contents: string[]
  /** The index in `contents` of the last state reported durable. */
  readonly synced: number
}

async function runSteps(disk: CrashDisk, steps: readonly Step[], dieAt: number, close: boolean): Promise<Run> {
  const contents: string[] = []
  let synced = 0
  let isAlive = true
  disk.dieAt = dieAt
  const run = async (): Promise<void> => {
    const storage = await openStorage(disk, OPTIONS)
    expect(storage.recovery.corrupted).toEqual([])
    contents.push(contentOf(storage))
    for (const [i, step] of steps.entries()) {
      const before = storage.lastLsn
      apply(storage, step, i + 1)
      if (storage.lastLsn === before) continue
      contents.push(contentOf(storage))
      const index = contents.length - 1
      if (step[2] % 2 === 0) await storage.synced(storage.lastLsn).then(() => isAlive && (synced = index))
    }
    await storage.synced(storage.lastLsn).then(() => isAlive && (synced = contents.length - 1))
    if (close) await storage.close()
  }
  const failures: unknown[] = []
  void run().catch((error: unknown) => failures.push(error))
  await complete(4000)
  expect(failures).toEqual([])
  isAlive = false
  return { disk, contents, synced }
}

describe('checkpoint ranges', () => {
  it('recover everything durable, wherever the process crashes', async () => {
    let files = 0
    await fc.assert(
      fc.property(
        fc.array(fc.array(STEP, { minLength: 5, maxLength: 60 }), { minLength: 1, maxLength: 4 }),
        fc.integer({ min: 5, max: 400 }),
        fc.option(fc.nat()),
        async (runs, dieAt, seed) => {
          let disk = new CrashDisk()
          for (const [i, steps] of runs.entries()) {
            const isLast = i === runs.length - 1
            const result = await runSteps(disk, steps, isLast ? dieAt : Infinity, i % 2 === 0)
            files = Math.max(files, checkpointsOf(result.disk).length)
            const random = new SeededRandom(seed ?? 1)
            disk = seed === null ? CrashDisk.of(result.disk.image()) : result.disk.powerCut(random)
            if (!isLast || result.contents.length === 0) continue
            const again = await openStorage(disk)
            expect(again.recovery.corrupted).toEqual([])
            expect(result.contents.lastIndexOf(contentOf(again))).toBeGreaterThanOrEqual(result.synced)
          }
        },
      ),
      { numRuns: 120 },
    )
    expect(files).toBeGreaterThan(4)
  })

  it('are replaced one at a time, which frees the WAL', async () => {
    const { disk, storage } = await filled()
    await complete(4000)
    expect(checkpointsOf(disk).length).toBeGreaterThan(5)
    expect(storage.status.stats.walBytes).toBeLessThan(12_000)
    const before = checkpointsOf(disk)
    await storage.synced(storage.putRecord(16, 'b', 'k', Buffer.alloc(6000), []))
    await complete(4000)
    expect(checkpointsOf(disk).filter((name) => before.includes(name)).length).toBeLessThan(before.length)
    const again = await openStorage(disk.powerCut())
    expect(again.recovery.corrupted).toEqual([])
    expect(contentOf(again)).toBe(contentOf(storage))
  })

  it('keep disk use within twice the live data under steady overwrites, and shrink after removals', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk, { segmentBytesMax: 1 << 20, checkpointBytesMin: 16_000 })
    const random = new SeededRandom(3)
    const KEYS = 2000
    const counters = new Map<number, number>()
    const put = (index: number): void => {
      const key = `k${String(index).padStart(10, '0')}`
      const counter = (counters.get(index % 64) ?? 0) + 1
      counters.set(index % 64, counter)
      const dot = { actor: ACTOR, counter }
      storage.putRecord(16 * (index % 64) + 3, 'bucket', key, Buffer.alloc(123, counter), [dot])
    }
    const used = (): number => [...disk.names.values()].reduce((sum, file) => sum + file.size, 0)
    for (let i = 0; i < KEYS; i++) put(i)
    await storage.synced(storage.lastLsn)
    let max = 0
    for (let round = 0; round < 2000; round++) {
      for (let i = 0; i < 20; i++) put(random.integer(0, KEYS))
      await storage.synced(storage.lastLsn)
      await complete(30)
      if (round > 200) max = Math.max(max, used())
    }
    expect(max / (KEYS * 111)).toBeLessThan(2)
    await complete(4000)
    for (let i = 0; i < KEYS; i++)
      storage.putRecord(16 * (i % 64) + 3, 'bucket', `k${String(i).padStart(10, '0')}`, null, [])
    await storage.synced(storage.lastLsn)
    await complete(20_000)
    expect(used()).toBeLessThan(40_000)
  })
})
