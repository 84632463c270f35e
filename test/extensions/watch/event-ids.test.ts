// Which stored cursors the id of a stream may name.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { EventIds, type Position } from '../../../src/extensions/watch/event-ids.ts'

function eventIds() {
  const saved = new Map<string, Uint8Array>()
  const clock = { now: () => 0, monotonic: () => 0 }
  const ids = new EventIds(clock, {
    here: (name) => saved.get(name),
    find: (name) => Promise.resolve(saved.get(name) ?? 'missing'),
    save: (name, { bytes }) => Promise.resolve(void saved.set(name, bytes)),
  })
  return { ids, saved }
}

function positionOf(...counters: number[]): Position {
  const seen = DotSet.of(...counters.map((counter) => ({ actor: '00001aaaaaaaaaaa', counter })))
  const cursor = { partitions: [{ seen, pass: null }], next: 0 }
  return { cursor, isCaughtUp: true, isFirstPage: true, scope: 'all', changesSeconds: 60 }
}

test('a stream shares only a cursor of the same partitions whose changes it has', async () => {
  const { ids } = eventIds()
  const { shared } = await ids.next(null, positionOf(1, 2))
  expect((await ids.next(null, positionOf(1, 2, 3))).shared).toBe(shared)
  expect((await ids.next(null, positionOf(1, 3))).shared).not.toBe(shared)
  expect((await ids.next(null, { ...positionOf(1, 2, 3), scope: 'other' })).shared).not.toBe(shared)
})

test('beyond the rate of saving, a stream that has caught up names only a shared cursor', async () => {
  const { ids, saved } = eventIds()
  await ids.next(null, positionOf(1))
  for (let counter = 2; counter < 3000; counter++) await ids.next(null, positionOf(1, counter))
  expect(saved.size).toBeLessThan(2100)
  expect(await ids.next(null, positionOf(1, 3000))).toMatchObject({ own: null, shared: { atMs: 0 } })
})
