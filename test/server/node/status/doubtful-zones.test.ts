import { expect, test } from 'vitest'
import { textOf } from '../../../../src/core/findings.ts'
import type { ClusterState } from '../../../../src/server/node/api.ts'
import { doubtfulZones } from '../../../../src/server/node/status/doubtful-zones.ts'

/** Each word of `zones` is a member's zone, `-` for none, or `name=zone`. */
function textsFor(zones: string, factors = [3], leaving: readonly string[] = []): string[] {
  const members = zones.split(' ').map((word, at) => {
    const [name, zone] = word.includes('=') ? word.split('=') : [`m${at}`, word]
    return { name, weight: 1, zone: zone === '-' ? null : zone }
  })
  return doubtfulZones({ members, change: { leaving } } as unknown as ClusterState, factors).map(textOf)
}

test.for<[string, number[]]>([
  ['- - -', [3]],
  ['a a a', [3]],
  ['a b c a', [3]],
  ['a b', [3]],
  ['a a b b', [1, 2, 4]],
  ['x=x x.p2=x - -', [3]],
  ['x=x x.p2=x y=y y.p2=y', [3]],
  ['x=x X=X y=y', [3]],
  ['a a x=x', [3]],
  ['a b x=x', [3]],
])('the zones %s raise no doubt with n in %j', ([zones, factors]) => {
  expect(textsFor(zones, factors)).toEqual([])
})

test.for<[string, number[], RegExp]>([
  ['a b c -', [3], /^m3 has no zone, .* "quorate cluster set m3 --zone <zone>"\. .*members\/m3 /],
  ['a - - - - -', [3], /set m3 --zone <zone>", and the same for 2 more/],
  ['x=x y=x -', [3], /^m2 has no zone/],
  ['a A b', [3], /^The zones a and A .* "quorate cluster set m1 --zone a"/],
  ['EU eu EU', [3], /"quorate cluster set m1 --zone EU"\./],
  ['a a b', [3], /majority of its replicas in a, .* third zone/],
  ['a a b b', [2, 3], /n=3, .* in a or b,/],
  ['a a a b', [4], /n=4, .* in a,/],
])('the zones %s are doubtful with n in %j', ([zones, factors, expected]) => {
  expect(textsFor(zones, factors)).toEqual([expect.stringMatching(expected)])
})

test('a member that is leaving does not count', () => {
  expect(textsFor('a b c -', [3], ['m3'])).toEqual([])
  expect(textsFor('a b c a', [3], ['m2'])).toEqual([expect.stringContaining('only the zones a and b')])
})
