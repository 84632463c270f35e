// Which cursors a node keeps in decoded form.

import { expect, test } from 'vitest'
import { CursorCache } from '../../../src/extensions/watch/cursor-cache.ts'
import { newCursor } from '../../../src/extensions/watch/feed-cursor.ts'

const identity = { question: ['kitchen', '', '0/1'], source: ['cluster', 'kitchen'], partitions: 64 }

test('a cached cursor is valid only for its own feed', () => {
  const cache = new CursorCache(Infinity, Infinity, () => 0)
  const cursor = newCursor(identity)
  const text = cache.encode(cursor, identity)
  expect(cache.decode(text, { ...identity })).toBe(cursor)
  expect(cache.decode(text, { ...identity, question: ['cellar', '', '0/1'] })).toBe('bad-cursor')
  expect(cache.decode(text, { ...identity, source: ['other', 'kitchen'] })).toHaveProperty('isFrom')
})

test('the oldest cursors make room, and one beyond the whole budget displaces none', () => {
  const cache = new CursorCache(1 << 20, Infinity, () => 0)
  const cursors = Array.from({ length: 10 }, (_, next) => ({ ...newCursor(identity), next }))
  const texts = cursors.map((cursor) => cache.encode(cursor, identity))
  const large = { ...identity, partitions: 1024 }
  cache.encode(newCursor(large), large)
  expect(cache.decode(texts[9]!, identity)).toBe(cursors[9])
  const oldest = cache.decode(texts[0]!, identity)
  expect(oldest).not.toBe(cursors[0])
  expect(oldest).toEqual(cursors[0])
})

test('a cursor outlasts the longest wait of its consumer, and is dropped later although there is room', () => {
  let now = 0
  const cache = new CursorCache(Infinity, Infinity, () => now)
  const cursor = newCursor(identity)
  const text = cache.encode(cursor, identity)
  now = 61_000
  cache.encode({ ...cursor, next: 1 }, identity)
  expect(cache.decode(text, identity)).toBe(cursor)
  now = 600_000
  cache.encode({ ...cursor, next: 2 }, identity)
  expect(cache.decode(text, identity)).not.toBe(cursor)
})
