import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { placeFrom, placeOf, sameActors, sharedActors } from '../../../src/core/causality/actor-list.ts'

const actor = fc.integer({ min: 1, max: 90 }).map((n) => n.toString(16).padStart(16, '0'))
const anyActors = fc.uniqueArray(actor, { maxLength: 80 }).map((actors) => actors.sort())

test('a shared list equals the requested one, regardless of earlier requests', async () => {
  await fc.assert(
    fc.property(fc.array(anyActors, { maxLength: 8 }), fc.nat(80), (lists, cut) => {
      const shared = lists.map((actors) => [sharedActors(actors, Math.min(cut, actors.length)), actors] as const)
      for (const [list, actors] of shared) expect(list).toEqual(actors.slice(0, cut))
      for (const actors of lists) actors.fill('ffffffffffffffff')
      for (const [list] of shared) expect(list).not.toContain('ffffffffffffffff')
    }),
  )
  const actors = ['000000000000000a', '000000000000000b', '000000000000000c']
  expect(sharedActors(actors, 2)).toBe(sharedActors([...actors], 2))
})

test('placeOf and placeFrom find an actor or its insertion point', async () => {
  await fc.assert(
    fc.property(anyActors, actor, fc.nat(80), (actors, wanted, from) => {
      const at = actors.indexOf(wanted)
      const place = placeOf(actors, wanted)
      if (at >= 0) expect(place).toBe(at)
      else expect([...actors.slice(0, ~place), wanted, ...actors.slice(~place)]).toEqual([...actors, wanted].sort())
      if (at < 0 || at >= from) expect(Math.max(-1, placeFrom(actors, from, wanted))).toBe(at)
    }),
  )
})

test('two lists are the same iff they have the same actors', async () => {
  await fc.assert(
    fc.property(anyActors, anyActors, (a, b) => {
      expect(sameActors(a, b)).toBe(a.join() === b.join())
      expect(sameActors(a, [...a])).toBe(true)
    }),
  )
})
