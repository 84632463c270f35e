import { expect, test } from 'vitest'
import { effectiveQuorum, lowerLevel } from '../../../src/core/quorum/level.ts'

const LEVELS = ['one', 'quorum', 'all', 1, 2, 3, 4, 7] as const

test.each([1, 2, 3, 5, 7])('the lower of two levels exceeds neither in any cluster, with n=%i', (n) => {
  for (const a of LEVELS) {
    for (const b of LEVELS) {
      for (let size = 1; size <= n; size++) {
        const least = Math.min(effectiveQuorum(a, size), effectiveQuorum(b, size))
        const lower = effectiveQuorum(lowerLevel(a, b, n), size)
        if (n <= 3) expect(lower).toBe(least)
        else expect(lower).toBeLessThanOrEqual(least)
      }
    }
  }
})
