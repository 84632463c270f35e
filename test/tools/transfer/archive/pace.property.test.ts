// The pace keeps the archive to its share of a node's time, and neither slows a small bucket nor starves a large one.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { SHARE, type Turn, waitingAt } from '../../../../src/tools/transfer/archive/pace.ts'

const EVERY_MS = 60_000
const POINTS = 200

/** Returns the times at which each bucket is read. A reading takes `slowness` times its work. */
function readingsOf(works: readonly number[], slowness: number): { times: number[][]; endMs: number } {
  const turns = new Map<string, Turn>()
  const times = works.map((): number[] => [])
  let startMs = 0
  for (let point = 0; point < POINTS; point++) {
    const waiting = waitingAt(startMs, turns, EVERY_MS)
    const due = [...works.entries()].filter(([at]) => !waiting.has(String(at)))
    const endMs = startMs + slowness * due.reduce((sum, [, workMs]) => sum + workMs, 0)
    for (const [at, workMs] of due) {
      turns.set(String(at), { startMs, endMs, workMs })
      times[at]!.push(startMs)
    }
    startMs = Math.max(startMs + EVERY_MS, endMs)
  }
  return { times, endMs: startMs }
}

test('all buckets keep to the share, small ones are in every point, and the others get their equal part', async () => {
  const works = fc.array(fc.oneof(fc.integer({ min: 1, max: 500 }), fc.integer({ min: 1, max: 60_000 })), {
    minLength: 1,
    maxLength: 8,
  })
  const property = fc.property(works, fc.integer({ min: 0, max: 20 }), (works, slowness) => {
    const { times, endMs } = readingsOf(works, slowness)
    const laterWorkMs = works.reduce((sum, workMs, at) => sum + workMs * (times[at]!.length - 1), 0)
    expect(laterWorkMs).toBeLessThanOrEqual(SHARE * endMs + 1)
    const longestPointMs = Math.max(EVERY_MS, slowness * works.reduce((sum, workMs) => sum + workMs))
    for (const [at, workMs] of works.entries()) {
      const fairMs = (workMs * works.length) / SHARE
      if (fairMs < EVERY_MS) expect(times[at]).toHaveLength(POINTS)
      const gaps = times[at]!.map((time, index, all) => (all[index + 1] ?? endMs) - time)
      expect(Math.max(...gaps)).toBeLessThanOrEqual(Math.max(fairMs, longestPointMs + EVERY_MS) + longestPointMs)
    }
  })
  await fc.assert(property, { numRuns: 40, seed: 159 })
})

test('waiting delays no small bucket, and a clock that is set back delays none at all', () => {
  const times = { startMs: 1_000_000, endMs: 5_000_000 }
  const turns = new Map([
    ['small', { ...times, workMs: 5 }],
    ['large', { ...times, workMs: 20_000 }],
  ])
  expect([...waitingAt(times.endMs, turns, EVERY_MS)]).toEqual(['large'])
  expect([...waitingAt(times.endMs + EVERY_MS, turns, EVERY_MS)]).toEqual([])
  expect([...waitingAt(0, turns, EVERY_MS)]).toEqual([])
})
