// The turns of one tenant's feed pages, on a clock that the test steps.

import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { FeedTurns, PAUSE_MS_MAX, TURN_MS_MAX } from '../../../src/extensions/watch/feed-turns.ts'

/** Asks for all turns at once, and returns when each page has started, or null if it has given up. */
async function startTimesOf(pages: { fillMs: number; pauseMs: number }[], waitMs: number) {
  let nowMs = 0
  const timers = new Set<{ atMs: number; callback: () => void }>()
  const after = (ms: number, callback: () => void) => {
    const timer = { atMs: nowMs + ms, callback }
    timers.add(timer)
    return { cancel: () => void timers.delete(timer) }
  }
  const turns = new FeedTurns({ after })
  const startTimes = pages.map(async ({ fillMs, pauseMs }) => {
    const end = await turns.take(waitMs)
    if (end === null) return null
    after(fillMs, () => end(pauseMs))
    return nowMs
  })
  for (await setImmediate(); timers.size > 0; await setImmediate()) {
    const [next] = [...timers].toSorted((a, b) => a.atMs - b.atMs)
    timers.delete(next)
    nowMs = next.atMs
    next.callback()
  }
  return await Promise.all(startTimes)
}

test('each page starts after the pause of the one before, or gives up at its time', async () => {
  const page = fc.record({ fillMs: fc.nat(TURN_MS_MAX - 1), pauseMs: fc.nat(2 * PAUSE_MS_MAX) })
  await fc.assert(
    fc.asyncProperty(fc.array(page), fc.integer({ min: 1, max: 3000 }), async (pages, waitMs) => {
      let dueMs = 0
      const expected = pages.map(({ fillMs, pauseMs }) => {
        const startMs = dueMs
        dueMs += fillMs + Math.min(pauseMs, PAUSE_MS_MAX)
        return startMs < waitMs ? startMs : null
      })
      expect(await startTimesOf(pages, waitMs)).toEqual(expected)
    }),
  )
})

test('a slow page does not hold up the next, but its pause follows a later one', async () => {
  const slow = { fillMs: TURN_MS_MAX + 10, pauseMs: 100 }
  const quick = { fillMs: 20, pauseMs: 5 }
  expect(await startTimesOf([slow, quick, quick], 1000)).toEqual([0, TURN_MS_MAX, TURN_MS_MAX + 20 + 105])
})
