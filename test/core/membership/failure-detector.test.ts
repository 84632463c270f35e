import { describe, expect, test } from 'vitest'
import { FailureDetector, type Rumor } from '../../../src/core/membership/failure-detector.ts'

const PARAMS = { minMs: 500, maxMs: 2000 }
const NAMES = ['a', 'b', 'c', 'd', 'e']

function detector(self: string, names: readonly string[] = NAMES): FailureDetector {
  const made = new FailureDetector(self, PARAMS)
  made.setMembers(names)
  return made
}

/** Delivers every rumor to every detector until there are no new ones, and returns them all. */
function talk(all: readonly FailureDetector[], now: number): readonly Rumor[] {
  const reported: Rumor[] = []
  for (;;) {
    const news = all.flatMap((each) => each.news())
    if (news.length === 0) return reported
    reported.push(...news)
    for (const rumor of news) for (const each of all) each.receive(rumor, now)
  }
}

describe('the failure detector', () => {
  test('waits longest for a single suspicion, and less once it is confirmed', () => {
    const [a, b] = [detector('a'), detector('b')]
    a.suspect('e', 0)
    expect(a.livenessOf('e')).toBe('suspected')
    a.expire(1999)
    expect(a.livenessOf('e')).toBe('suspected')
    talk([a, b], 1999)
    b.suspect('e', 1999)
    expect(talk([a, b], 1999)).toEqual([
      { member: 'e', liveness: 'suspected', incarnation: 0, confirmers: ['a', 'b'] },
      { member: 'e', liveness: 'suspected', incarnation: 0, confirmers: ['a', 'b'] },
    ])
    a.expire(1999)
    expect(a.livenessOf('e')).toBe('unreachable')
    // Each node's timeout starts when that node learns of the suspicion.
    b.expire(1999)
    expect(b.livenessOf('e')).toBe('suspected')
    talk([a, b], 1999)
    expect(b.livenessOf('e')).toBe('unreachable')
  })

  test('uses the minimum timeout once all other members confirm', () => {
    const all = ['a', 'b', 'c', 'd'].map((name) => detector(name))
    for (const each of all) each.suspect('e', 0)
    talk(all, 0)
    for (const each of all) each.expire(499)
    expect(all.map((each) => each.livenessOf('e'))).toEqual(Array(4).fill('suspected'))
    for (const each of all) each.expire(500)
    expect(all.map((each) => each.livenessOf('e'))).toEqual(Array(4).fill('unreachable'))
  })

  test('lets a paused member refute each new suspicion', () => {
    const [a, e] = [detector('a'), detector('e')]
    for (const incarnation of [1, 2, 3]) {
      a.suspect('e', 0)
      a.expire(5000)
      expect(a.suspicionOf('e')).toMatchObject({ liveness: 'unreachable', incarnation: incarnation - 1 })
      talk([a, e], 5000)
      expect(a.livenessOf('e')).toBe('alive')
      expect(a.suspicionOf('e')).toBeNull()
    }
  })

  test('ignores rumors with an outdated incarnation', () => {
    const a = detector('a')
    const alive: Rumor = { member: 'e', liveness: 'alive', incarnation: 4, confirmers: [] }
    a.receive(alive, 0)
    a.suspect('e', 0)
    a.news()
    a.receive(alive, 1)
    a.receive({ ...alive, incarnation: 3 }, 1)
    expect([a.livenessOf('e'), a.news()]).toEqual(['suspected', []])
    a.receive({ ...alive, incarnation: 5 }, 1)
    a.receive({ member: 'e', liveness: 'unreachable', incarnation: 4, confirmers: [] }, 2)
    expect(a.livenessOf('e')).toBe('alive')
  })

  test('repeats a refutation when the old suspicion arrives again', () => {
    const e = detector('e')
    const complaint: Rumor = { member: 'e', liveness: 'suspected', incarnation: 0, confirmers: ['a'] }
    const refutation = { member: 'e', liveness: 'alive', incarnation: 1, confirmers: [] }
    e.receive(complaint, 0)
    expect(e.news()).toEqual([refutation])
    e.receive(complaint, 0)
    expect(e.news()).toEqual([refutation])
  })

  test('lets a restarted node refute with an incarnation above that of its previous run', () => {
    const [a, old] = [detector('a'), detector('e')]
    a.suspect('e', 0)
    talk([a, old], 0)
    a.suspect('e', 0)
    talk([a, old], 0)
    const fresh = detector('e')
    const complaint: Rumor = { member: 'e', liveness: 'suspected', incarnation: 2, confirmers: ['b'] }
    a.receive(complaint, 0)
    fresh.receive(complaint, 0)
    talk([a, fresh], 0)
    expect(a.livenessOf('e')).toBe('alive')
  })

  test('ignores rumors about non-members and forgets members that left', () => {
    const a = detector('a')
    a.receive({ member: 'z', liveness: 'unreachable', incarnation: 1, confirmers: [] }, 0)
    expect([a.livenessOf('z'), a.news()]).toEqual(['alive', []])
    a.suspect('e', 0)
    a.setMembers(['a', 'b'])
    a.setMembers(NAMES)
    expect(a.livenessOf('e')).toBe('alive')
  })

  test('needs no confirmation in a cluster of two', () => {
    const a = detector('a', ['a', 'b'])
    a.suspect('b', 0)
    a.expire(500)
    expect(a.livenessOf('b')).toBe('unreachable')
  })
})
