// Stories T14, T15 (last writer wins) and T17 (expiry): what a time may decide, and what it must never undo.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { HybridClock, hybridFromMs, msFromHybrid } from '../../../src/core/causality/hybrid-clock.ts'
import { isLive } from '../../../src/core/causality/version.ts'
import { mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'
import { put, texts, version } from '../../core/causality/model-replica.ts'

const A = 'aaaaaaaaaaaaaaaa'
const B = 'bbbbbbbbbbbbbbbb'
const lww = (...keyStates: KeyState[]): string[] => texts(keyStates.reduce((a, b) => mergeKeyStates(a, b, 'lww')))

describe('T14 a dot has one stamp, taken with it', () => {
  const first = put(version(A, 1, 'd', { timestamp: 1 }))
  const successor = put(version(B, 1, 'saw d', { timestamp: 5 }), DotSet.of({ actor: A, counter: 1 }))
  test('a retry that carries the stamp of its dot stays superseded', () => {
    expect(lww(first, successor, first)).toEqual(['saw d'])
  })
  test('else a retry with a new stamp beats the write that had seen it', () => {
    const retimestamped = put(version(A, 1, 'd', { timestamp: 9 }))
    expect(lww(first, successor, retimestamped)).toEqual(['d'])
  })
})

describe('T15 a stamp is later than any that its context saw', () => {
  const d = put(version(A, 1, 'd', { timestamp: 5 }))
  // A home where d was superseded and what superseded it collected since.
  const forgotten: KeyState = { versions: [], seen: DotSet.of({ actor: A, counter: 1 }), tokenTombstones: [] }
  const successor = (timestamp: number): KeyState =>
    put(version(B, 1, 'saw d', { timestamp }), DotSet.of({ actor: A, counter: 1 }))
  test('then merging does not depend on the order', () => {
    const timestamp = new HybridClock().tick(0, 5)
    expect(timestamp).toBeGreaterThan(5)
    for (const order of permutations([d, forgotten, successor(timestamp)])) expect(lww(...order)).toEqual(['saw d'])
  })
  test('else it does, and d may beat the write that had seen it', () => {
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

describe('T17 what was called expired stays so', () => {
  const BOUND_MS = 500
  const value = version(A, 1, 'v', { expiresAtMs: 1000 })
  // Two coordinators, one fast by 200 ms; three homes with the true time. The fast one asks r0 and r1, then the slow one r1 and r2.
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
  test('the question itself tells the homes the time, and they tell the next reader', () =>
    expect(scenario(true)).toEqual([false, false]))
  test('else, with times merged from replies alone, it is live again', () =>
    expect(scenario(false)).toEqual([false, true]))
  test('a clock beyond the bound is not believed', () => {
    const primary = new HybridClock()
    expect(primary.observe(hybridFromMs(900 + BOUND_MS) + 1, 900, BOUND_MS)).toBe(false)
    expect(msFromHybrid(primary.read(900))).toBe(900)
  })
})
