// Which round trips count as a difference in distance.

import { expect, test } from 'vitest'
import { SlowMembers } from '../../../src/dynamo/link/slow-members.ts'

const HEARTBEAT_MS = 500
const times = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms)

function measure(roundTrips: Readonly<Record<string, readonly number[]>>): SlowMembers {
  const members = new SlowMembers(HEARTBEAT_MS)
  for (const [member, samples] of Object.entries(roundTrips)) {
    members.addPeer(member, 'first')
    for (const [at, ms] of samples.entries()) members.sample(member, at * HEARTBEAT_MS, at * HEARTBEAT_MS + ms)
  }
  return members
}

function distancesOf(members: SlowMembers, linked: readonly string[] = ['a', 'b']): Record<string, number> {
  members.evaluate('self', new Set(linked), linked, 0)
  return Object.fromEntries(members.distances)
}

test.for<[string, number[], number[], Record<string, number>]>([
  ['is far', times(3, 1), times(3, 150), { a: 1, b: 150 }],
  ['is farther than another far one', times(3, 80), times(3, 150), { a: 80, b: 150 }],
  ['has moved away', times(20, 1), [...times(10, 1), ...times(10, 15)], { a: 1, b: 15 }],
  ['is a little farther on one network', times(10, 0.25), times(10, 8), {}],
  ['is a little farther across zones', times(10, 40), times(10, 60), {}],
  ['is often late', times(10, 1), [1, ...times(9, 150)], {}],
  ['has come near', times(10, 1), [...times(9, 150), 1], {}],
  ['has moved as far as the other', times(10, 60), [1, ...times(10, 60)], {}],
  ['has not answered yet', times(10, 1), [], {}],
  ['has answered only twice', times(10, 1), times(2, 150), {}],
])('the distances when a peer %s', ([, a, b, expected]) => {
  expect(distancesOf(measure({ a, b }))).toEqual(expected)
})

test('a peer has no distance while it has no link, or after it has restarted', () => {
  const members = measure({ a: times(10, 1), b: times(10, 150) })
  expect(distancesOf(members, ['a'])).toEqual({})
  expect(distancesOf(members)).toEqual({ a: 1, b: 150 })
  members.addPeer('b', 'second')
  expect(distancesOf(members)).toEqual({})
})
