// The order in which a read asks replicas that are not equally far.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { nearFirst } from '../../../src/dynamo/coordinator/read/read-targets.ts'
import { isClearlyFarther } from '../../../src/dynamo/link/distances.ts'

interface Situation {
  readonly distances: Readonly<Record<string, number>>
  readonly self?: string
  readonly quorum?: number
  readonly eviction?: boolean
  /** Each letter is a member. */
  readonly slow?: string
  readonly unwritable?: string
  readonly catchingUp?: string
  readonly unreachable?: string
}

function orderOf(primaries: string, situation: Situation): string {
  const { distances, self = 'x', quorum = 2, eviction = false, slow, unwritable, unreachable = '' } = situation
  const replicas = {
    distances: new Map(Object.entries(distances)),
    slow: new Set(slow),
    unwritable: new Set(unwritable),
    catchingUp: new Set(situation.catchingUp),
    reachable: (member: string) => !unreachable.includes(member),
  }
  return nearFirst(replicas, { self, settings: { eviction } }, primaries.split(''), quorum).join('')
}

const UNEVEN = { a: 150, b: 40, c: 1 }

test.for<[string, Situation, string]>([
  ['puts last what its quorum does not need', { distances: UNEVEN }, 'bca'],
  ['counts the local replica as the nearest', { distances: { a: 150, b: 40 }, self: 'c' }, 'bca'],
  ['asks the nearest at R=1', { distances: UNEVEN, quorum: 1 }, 'cab'],
  ['keeps the order if it needs all', { distances: UNEVEN, quorum: 3 }, 'abc'],
  ['keeps the order if it needs one of two far replicas', { distances: { a: 160, b: 150, c: 1 } }, 'abc'],
  [
    'keeps the order of near replicas, however far another member is',
    { distances: { a: 9, b: 5, c: 1, d: 99 } },
    'abc',
  ],
  ['keeps the order in a bucket with eviction', { distances: UNEVEN, eviction: true }, 'abc'],
  ['does not take an unmeasured replica for distant', { distances: { b: 1, c: 1, d: 150 } }, 'abc'],
  ['does not take an unmeasured replica for near', { distances: { a: 150, c: 1 } }, 'abc'],
  ['does not count on an unreachable replica', { distances: UNEVEN, quorum: 1, unreachable: 'c' }, 'bca'],
  ['does not count on an unwritable replica', { distances: UNEVEN, quorum: 1, unwritable: 'c' }, 'bca'],
  ['does not count on a replica that is catching up', { distances: UNEVEN, quorum: 1, catchingUp: 'c' }, 'bca'],
  ['prefers a distant replica to a slow one', { distances: UNEVEN, slow: 'c' }, 'abc'],
  ['prefers the nearer of two slow replicas', { distances: UNEVEN, slow: 'ab' }, 'cba'],
])('a read %s', ([, situation, expected]) => {
  expect(orderOf('abc', situation)).toBe(expected)
})

test('the replicas that a read asks first are not clearly farther than the nearest quorum', async () => {
  const roundTrips = fc.array(fc.nat(200), { minLength: 5, maxLength: 5 })
  await fc.assert(
    fc.property(roundTrips, fc.integer({ min: 1, max: 5 }), (ms, quorum) => {
      const distances = Object.fromEntries(ms.map((one, at) => ['abcde'[at]!, one]))
      const order = orderOf('abcde', { distances, quorum }).split('')
      expect(order.toSorted().join('')).toBe('abcde')
      const waitMs = Math.max(...order.slice(0, quorum).map((member) => distances[member]!))
      expect(isClearlyFarther(waitMs, ms.toSorted((a, b) => a - b)[quorum - 1]!)).toBe(false)
    }),
  )
})
