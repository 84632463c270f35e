import { describe, expect, test } from 'vitest'
import { readGuarantee, strictPrimariesNeeded, writeGuarantee } from '../../../src/core/quorum/guarantee.ts'
import { effectiveQuorum, resolveQuorum } from '../../../src/core/quorum/level.ts'

const upTo = (limit: number): number[] => Array.from({ length: limit }, (_, i) => i + 1)

describe('two strict operations', () => {
  // Subsets of sizes x and y of N replicas always overlap iff x + y > N, so it suffices to check the smallest sizes.
  const cases = upTo(9).flatMap((n) => upTo(n).flatMap((r) => upTo(n).map((w) => ({ n, r, w }))))

  test('overlap, for every N ≤ 9 and all bucket and request quorums', () => {
    for (const { n, r: bucketR, w: bucketW } of cases) {
      const writesOn: number[] = []
      const readsOn: number[] = []
      const readsCount: number[] = []
      for (const requestW of upTo(n)) {
        for (let primariesHolding = requestW; primariesHolding <= n; primariesHolding++) {
          const facts = { n, requestW, bucketR, bucketW, primariesHolding, fallbackCount: 0 }
          if (writeGuarantee(facts) === 'strict') writesOn.push(primariesHolding)
        }
      }
      for (const requestR of upTo(n)) {
        for (let primariesCounted = requestR; primariesCounted <= n; primariesCounted++) {
          for (const primariesHolding of upTo(n)) {
            const facts = { n, requestR, bucketW, primariesCounted, primariesHolding, fallbackCount: 0 }
            if (readGuarantee(facts) !== 'strict') continue
            readsOn.push(primariesHolding)
            readsCount.push(primariesCounted)
          }
        }
      }
      const fewestCounted = Math.min(...readsCount)
      expect(
        Math.min(...writesOn) + fewestCounted,
        `write then read, n=${n} r=${bucketR} w=${bucketW}`,
      ).toBeGreaterThan(n)
      expect(Math.min(...readsOn) + fewestCounted, `read then read, n=${n} r=${bucketR} w=${bucketW}`).toBeGreaterThan(
        n,
      )
      // The check is not vacuous: some operation is strict.
      expect(Math.min(...writesOn)).toBeLessThanOrEqual(n)
      expect(Math.min(...readsOn)).toBeLessThanOrEqual(n)
    }
  })
})

describe('the guarantee', () => {
  const write = { n: 3, requestW: 2, bucketR: 2, bucketW: 2, primariesHolding: 2, fallbackCount: 0 }
  const read = { n: 3, requestR: 2, bucketW: 2, primariesCounted: 2, primariesHolding: 2, fallbackCount: 0 }

  test('of a write', () => {
    expect(writeGuarantee(write)).toBe('strict')
    expect(writeGuarantee({ ...write, fallbackCount: 1, primariesHolding: 1 })).toBe('sloppy')
    expect(writeGuarantee({ ...write, requestW: 1, primariesHolding: 1 })).toBe('eventual')
    // Three replicas acknowledged, but W=1 promised only one.
    expect(writeGuarantee({ ...write, requestW: 1, primariesHolding: 3 })).toBe('eventual')
    expect(writeGuarantee({ ...write, bucketR: 1 })).toBe('eventual')
    expect(writeGuarantee({ ...write, bucketR: 1, requestW: 3, primariesHolding: 3 })).toBe('strict')
    // If the bucket's W is all, a read with R=1 may be strict, and a write with W=2 would not overlap it.
    expect(writeGuarantee({ ...write, bucketW: 3 })).toBe('eventual')
  })

  test('of a read', () => {
    expect(readGuarantee(read)).toBe('strict')
    expect(readGuarantee({ ...read, fallbackCount: 1 })).toBe('sloppy')
    expect(readGuarantee({ ...read, requestR: 1, primariesCounted: 1 })).toBe('eventual')
    // Without read repair, the newest version is on only one replica.
    expect(readGuarantee({ ...read, primariesHolding: 1 })).toBe('eventual')
    expect(readGuarantee({ ...read, requestR: 3, primariesCounted: 2 })).toBe('eventual')
    // With R=3 and W=1, N−R+1 = 1 replica is enough, because every strict read asks all three.
    expect(readGuarantee({ ...read, requestR: 3, bucketW: 1, primariesCounted: 3, primariesHolding: 1 })).toBe('strict')
  })

  test('strict needs max(N − R + 1, W) primary replicas', () => {
    expect(strictPrimariesNeeded(3, 2, 2)).toBe(2)
    expect(strictPrimariesNeeded(3, 1, 3)).toBe(3)
    expect(strictPrimariesNeeded(5, 5, 1)).toBe(1)
    expect(strictPrimariesNeeded(5, 2, 2)).toBe(4)
  })
})

describe('levels', () => {
  test('resolve against the effective N', () => {
    expect(upTo(6).map((n) => resolveQuorum('quorum', n))).toEqual([1, 2, 2, 3, 3, 4])
    expect(resolveQuorum('one', 3)).toBe(1)
    expect(resolveQuorum('all', 3)).toBe(3)
    expect(resolveQuorum(3, 3)).toBe(3)
    for (const bad of [0, 4, -1, 1.5, Number.NaN]) expect(resolveQuorum(bad, 3)).toBe('bad-quorum')
  })

  test('of a bucket are capped in a small cluster instead of failing', () => {
    expect(effectiveQuorum(2, 1)).toBe(1)
    expect(effectiveQuorum(2, 3)).toBe(2)
    expect(effectiveQuorum('quorum', 2)).toBe(2)
  })
})
