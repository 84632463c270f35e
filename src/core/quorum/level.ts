// Resolves a consistency level against the effective N. A resolved quorum is an integer from 1 to N.

import type { Level } from '../membership/bucket-settings.ts'

/** Resolves a request's level. A level above N is an error and is never silently lowered. */
export function resolveQuorum(level: Level, n: number): number | 'bad-quorum' {
  switch (level) {
    case 'one':
      return 1
    case 'quorum':
      return Math.floor(n / 2) + 1
    case 'all':
      return n
    default:
      return Number.isInteger(level) && level >= 1 && level <= n ? level : 'bad-quorum'
  }
}

/** Resolves a bucket's level, capped at N because the cluster may have fewer members than the bucket's n. */
export function effectiveQuorum(level: Level, n: number): number {
  const resolved = resolveQuorum(level, n)
  return resolved === 'bad-quorum' ? n : resolved
}

export function hasMajorityOf(members: readonly string[], counts: (member: string) => boolean): boolean {
  let count = 0
  for (const member of members) if (counts(member)) count++
  return 2 * count > members.length
}

/**
 * Returns a level that needs no more replicas than `a` and no more than `b`, at every effective N up to `n`. Returns
 * `a` if both qualify.
 */
export function lowerLevel(a: Level, b: Level, n: number): Level {
  const sizes = Array.from({ length: n }, (_, i) => i + 1)
  if (sizes.every((size) => effectiveQuorum(a, size) <= effectiveQuorum(b, size))) return a
  if (sizes.every((size) => effectiveQuorum(b, size) <= effectiveQuorum(a, size))) return b
  // Only `quorum` and a count above 2 can each be the lower one at some size.
  return 2
}

export function isMajority(count: number, n: number): boolean {
  return 2 * count > n
}
