// The kept states stay within their memory limit, and never show in a result.

import { expect, test } from 'vitest'
import { change, type Collection, SET } from '../../../src/extensions/data-types/model/collection.ts'
import { contentOf } from '../../../src/extensions/data-types/model/data-type.ts'
import { RecentStates } from '../../../src/extensions/data-types/recent-states.ts'

const carrier = { dot: { actor: '00001aaaaaaaaaaa', counter: 1 }, timestamp: 1 }

function setOf(count: number): Collection {
  return change(SET.empty, { put: Array.from({ length: count }, (_, n) => [`e${n}`, '']), remove: [] }, carrier, null)
}

function read(recent: RecentStates<Collection>, key: string, state: Collection): Collection {
  return recent.decode(
    key,
    [{ ...carrier, expiresAtMs: null, token: null, content: contentOf(SET.encode(state), 0) }],
    0,
  )
}

test('the least recently kept state makes room, and a tiny or oversized one is not kept', () => {
  const recent = new RecentStates(SET, 2.5 * SET.pack!(setOf(500))!.memoryBytes)
  const kept = new Map(['a', 'b', 'a', 'a', 'c'].map((key) => [key, recent.keep(key, setOf(500))]))
  kept.set('tiny', recent.keep('tiny', setOf(10)))
  kept.set('oversized', recent.keep('oversized', setOf(3000)))
  const reused = [...kept].filter(
    ([key, state]) => read(recent, key, state).elements.chunks[0] === state.elements.chunks[0],
  )
  expect(reused.map(([key]) => key)).toEqual(['a', 'c'])
})

test('a key shows its stored versions, whatever state was kept for it', () => {
  const recent = new RecentStates(SET)
  recent.keep('k', setOf(500))
  expect([...read(recent, 'k', setOf(499)).elements]).toEqual([...setOf(499).elements])
  expect(recent.decode('k', [], 0).elements.size).toBe(0)
})
