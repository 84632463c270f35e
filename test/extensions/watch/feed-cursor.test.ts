// The encoding of a cursor, and how large a cursor may become when it is decoded.

import { expect, onTestFinished, test, vi } from 'vitest'
import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { CursorCache } from '../../../src/extensions/watch/cursor-cache.ts'
import { decodeCursor, encodeCursor, type FeedCursor } from '../../../src/extensions/watch/feed-cursor.ts'
import { NO_WATERMARKS } from '../../../src/extensions/watch/rollbacks.ts'

/** All partitions have the same clock, so the cursor compresses as well as any can. */
function cursorOf(partitions: number, actors: number, intervalsEach: number): FeedCursor {
  const seen = DotSet.empty()
  for (let number = 1; number <= actors; number++) {
    const actor = number.toString(16).padStart(16, '0')
    for (let at = 0; at < intervalsEach; at++) seen.add({ actor, counter: 2 * at + 1 })
  }
  return {
    partitions: Array.from({ length: partitions }, () => ({ seen, pass: null })),
    next: 0,
    watermarks: NO_WATERMARKS,
  }
}

function sentBack(cursor: FeedCursor): ReturnType<typeof decodeCursor> {
  const identity = { question: ['kitchen'], source: ['cluster'], partitions: cursor.partitions.length }
  return decodeCursor(encodeCursor(cursor, identity), identity)
}

test('watermarks come back unchanged or not at all', () => {
  const identity = { question: ['kitchen'], source: ['cluster'], partitions: 3 }
  const marks = [{ storage: '0123456789ab', run: '00112233445566ff', number: 7, lsn: 2 ** 40 }]
  const watermarks = { membersVersion: 5, marks }
  // The lengths differ, so that the first part ends at each place in a group of base64.
  for (let actors = 1; actors <= 12; actors++) {
    const plain = cursorOf(3, actors, 1)
    const text = encodeCursor({ ...plain, watermarks }, identity)
    expect(decodeCursor(text, identity)).toMatchObject({ watermarks })
    expect(decodeCursor(text.slice(0, -2), identity)).toBe('bad-cursor')
  }
})

test.each([
  [1, 400_000],
  [1024, 400],
])('a short cursor of %i clocks with %i intervals each is refused', (partitions, intervals) => {
  expect(sentBack(cursorOf(partitions, 1, intervals))).toBe('bad-cursor')
})

test.each([
  [65_536, 5, 1],
  [1024, 500, 1],
  [1024, 10, 10],
])('a cursor of %i partitions and %i actors with %i intervals each is accepted', (partitions, actors, intervals) => {
  expect(sentBack(cursorOf(partitions, actors, intervals))).toHaveProperty('partitions.length', partitions)
})

/** A clock with one dot of each of `count` actors. */
function clockOf(firstActor: number, count: number): DotSet {
  const writer = new ByteWriter(16 * count)
  writer.varint(count)
  for (let number = firstActor; number < firstActor + count; number++) {
    writer.actor(number.toString(16).padStart(16, '0'))
    for (const field of [1, 0, 0]) writer.varint(field)
  }
  return DotSet.decode(new ByteReader(writer.finish()))
}

test.each([
  [1, 40_000],
  [400, 100],
])('a cursor of %i clocks with %i different actors each is refused before all are read', (length, actors) => {
  const partitions = Array.from({ length }, (_, at) => ({ seen: clockOf(at * actors, actors), pass: null }))
  const read = vi.spyOn(ByteReader.prototype, 'actor')
  onTestFinished(() => read.mockRestore())
  expect(sentBack({ partitions, next: 0, watermarks: NO_WATERMARKS }) === 'bad-cursor').toBe(true)
  expect(read.mock.calls.length).toBeLessThan(20_000)
})

test('large cursors share a budget, in which each counts once, and do not lock out small ones', () => {
  const cache = new CursorCache(Infinity, 1 << 20, () => 0)
  const large = cursorOf(1024, 40, 1)
  const other = cursorOf(1024, 40, 1)
  const holders = [cache.hold(large), cache.hold(large)]
  expect(cache.hold(cursorOf(1024, 3, 1))).not.toBeNull()
  for (const holder of holders) {
    expect(cache.hold(other)).toBeNull()
    holder![Symbol.dispose]()
  }
  expect(cache.hold(other)).not.toBeNull()
})
