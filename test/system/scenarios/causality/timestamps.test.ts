// Scenarios T14 and T15 (last writer wins) and T17 (expiry): timestamps must not undo causal order or an expiry. Tests
// that start with "without the rule" show what goes wrong otherwise.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import { HybridClock, hybridFromMs, msFromHybrid } from '../../../../src/core/causality/hybrid-clock.ts'
import { isLive } from '../../../../src/core/causality/version.ts'
import { mergeKeyStates, type KeyState } from '../../../../src/core/causality/key-state.ts'
import { put, texts, version } from '../../../core/causality/model-replica.ts'

const A = 'aaaaaaaaaaaaaaaa'
const B = 'bbbbbbbbbbbbbbbb'
const lww = (...keyStates: KeyState[]): string[] => texts(keyStates.reduce((a, b) => mergeKeyStates(a, b, 'lww')))

describe('T14 a dot has one timestamp, fixed when the dot is allocated', () => {
  const first = put(version(A, 1, 'd', { timestamp: 1 }))
  const successor = put(version(B, 1, 'saw d', { timestamp: 5 }), DotSet.of({ actor: A, counter: 1 }))
  test('a resent write keeps its timestamp and stays superseded', () => {
    expect(lww(first, successor, first)).toEqual(['saw d'])
  })
  test('without the rule, a resent write with a new timestamp beats the write that superseded it', () => {
    const retimestamped = put(version(A, 1, 'd', { timestamp: 9 }))
    expect(lww(first, successor, retimestamped)).toEqual(['d'])
  })
})

describe('T15 a timestamp is later than every timestamp in its context', () => {
  const d = put(version(A, 1, 'd', { timestamp: 5 }))
  // A replica on which d was superseded by a version that has since been purged.
  const forgotten: KeyState = { versions: [], seen: DotSet.of({ actor: A, counter: 1 }), tokenTombstones: [] }
  const successor = (timestamp: number): KeyState =>
    put(version(B, 1, 'saw d', { timestamp }), DotSet.of({ actor: A, counter: 1 }))
  test('the result of merging does not depend on the order', () => {
    const timestamp = new HybridClock().tick(0, 5)
    expect(timestamp).toBeGreaterThan(5)
    for (const order of permutations([d, forgotten, successor(timestamp)])) expect(lww(...order)).toEqual(['saw d'])
  })
  test('without the rule, the order matters and d can beat the write that superseded it', () => {
    const results = permutations([d, forgotten, successor(3)]).map((order) => lww(...order).join())
    expect(new Set(results)).toEqual(new Set(['', 'd', 'saw d']))
  })
})

function permutations<T>([first, ...rest]: readonly T[]): T[][] {
  if (first === undefined) return [[]]
  return permutations(rest).flatMap((order) =>
    order.map((_, i) => order.toSpliced(i, 0, first)).concat([[...order, first]]),
  )
}

describe('T17 a value that was reported as expired stays expired', () => {
  const BOUND_MS = 500
  const value = version(A, 1, 'v', { expiresAtMs: 1000 })
  // The replicas have the true time, and one of two coordinators is 200 ms fast. The fast coordinator reads r0 and r1,
  // then the other reads r1 and r2.
  const scenario = (requestsCarryTime: boolean): boolean[] => {
    const primaries = [new HybridClock(), new HybridClock(), new HybridClock()]
    const judge = (
      coordinator: HybridClock,
      coordinatorMs: number,
      trueMs: number,
      asked: readonly number[],
    ): boolean => {
      for (const primary of asked) {
        const clock = primaries[primary]!
        if (requestsCarryTime) expect(clock.observe(coordinator.read(coordinatorMs), trueMs, BOUND_MS)).toBe(true)
        coordinator.observe(clock.read(trueMs), coordinatorMs, BOUND_MS)
      }
      return isLive(value, msFromHybrid(coordinator.read(coordinatorMs)))
    }
    const [fast, slow] = [new HybridClock(), new HybridClock()]
    return [judge(fast, 1100, 900, [0, 1]), judge(slow, 950, 950, [1, 2])]
  }
  test('a request advances the clocks of the replicas, which pass the time on to the next reader', () =>
    expect(scenario(true)).toEqual([false, false]))
  test('without the rule, only replies carry the time and the value is live again', () =>
    expect(scenario(false)).toEqual([false, true]))
  test('a timestamp beyond the skew bound is ignored', () => {
    const primary = new HybridClock()
    expect(primary.observe(hybridFromMs(900 + BOUND_MS) + 1, 900, BOUND_MS)).toBe(false)
    expect(msFromHybrid(primary.read(900))).toBe(900)
  })
})
