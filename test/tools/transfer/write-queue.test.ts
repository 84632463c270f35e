// The batches of an import or a restore: who gets them, in which order, and how far the writer reads ahead.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  type Batch,
  HELD_BYTES_MAX,
  type Queued,
  READ_AHEAD_FACTOR,
  WriteQueue,
} from '../../../src/tools/transfer/write-queue.ts'

const CONCURRENCY = 64

/** Writes 80 partitions in order. Returns the mean number of members at work, and the most records that were held. */
function restore(members: number, partitionKeys: number, bytes = 100): { busy: number; held: number } {
  const nameOf = (key: string): string => String(Math.floor(Number(key) / partitionKeys) % members)
  const queue = new WriteQueue(CONCURRENCY, { count: () => members, nameOf })
  const flying: Batch<Queued>[] = []
  const busy: number[] = []
  let [added, written, held] = [0, 0, 0]
  while (written < 80 * partitionKeys) {
    while (added < 80 * partitionKeys && queue.wantsMore) queue.add({ key: String(added++), bytes })
    for (let batch = queue.take(); batch !== null; batch = queue.take()) flying.push(batch)
    held = Math.max(held, added - written)
    busy.push(new Set(flying.map(({ member }) => member)).size)
    const ended = flying.shift()
    if (ended?.jobs.every(({ key }) => nameOf(key) === ended.member) !== true) throw new Error('no fitting batch')
    queue.release(ended)
    written += ended.jobs.length
  }
  return { busy: busy.reduce((a, b) => a + b) / busy.length, held }
}

test('records in hash order keep all members at work', () => {
  expect(restore(8, 100).busy).toBeGreaterThan(7)
})

test('large partitions and large values are read ahead only within the limits', () => {
  expect(restore(8, 2000).held).toBeLessThanOrEqual((READ_AHEAD_FACTOR + 1) * CONCURRENCY)
  expect(restore(8, 100, HELD_BYTES_MAX / 20).held).toBeLessThanOrEqual(21)
})

test('the writer does not read ahead if any member will do', () => {
  expect(restore(1, 100).held).toBeLessThanOrEqual(2 * CONCURRENCY)
})

test("a key's records go one at a time and in order, while the ring changes", async () => {
  const step = fc.tuple(fc.constantFrom('add', 'add', 'add', 'take', 'take', 'release', 'ring', 'clear'), fc.nat(7))
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 9 }), fc.array(step, { size: 'medium' }), (concurrency, steps) => {
      let members = 0
      const nameOf = (key: string): string | null => (members === 0 ? null : String(Number(key) % members))
      const queue = new WriteQueue(concurrency, { count: () => members, nameOf })
      const flying: Batch<Queued>[] = []
      let waiting: Queued[] = []
      const take = (): boolean => {
        const batch = queue.take()
        if (batch === null) return false
        flying.push(batch)
        for (const job of batch.jobs) expect(job).toBe(waiting.find(({ key }) => key === job.key))
        waiting = waiting.filter((job) => !batch.jobs.includes(job))
        const keys = flying.flatMap(({ jobs }) => jobs.map(({ key }) => key))
        expect(new Set(keys).size).toBe(keys.length)
        expect(keys.length).toBeLessThanOrEqual(concurrency)
        return true
      }
      for (const [action, number] of steps) {
        if (action === 'add') {
          const job = { key: String(number), bytes: number % 2 === 0 ? 1 : HELD_BYTES_MAX }
          waiting.push(job)
          queue.add(job)
        } else if (action === 'take') take()
        else if (action === 'ring') members = number
        else if (action === 'release') for (const batch of flying.splice(number % 3, 1)) queue.release(batch)
        else {
          queue.clear()
          waiting = []
        }
      }
      do {
        for (const batch of flying.splice(0)) queue.release(batch)
      } while (take())
      expect([waiting, queue.isIdle, queue.wantsMore]).toEqual([[], true, true])
    }),
    { numRuns: 300 },
  )
})
