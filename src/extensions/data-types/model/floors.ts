// A client that numbers its increments sends a *floor*, the number below which it no longer retries
// (`core/at-most-once/write-number.ts`). A tally stores the floor as a part of the attempt that carried it, so the floor is merged
// with that attempt and ages out with it.
//
// As soon as a floor is stored, delayed duplicates below it are refused. But the tally may drop its attempts below the
// floor only once the floor is *settled*: no further attempt below it can be made, and the tally has merged all that
// were. Until then another attempt of the same increment may exist, and it is recognized as a duplicate only while both
// attempts are listed. The README of `extensions/data-types` has the argument.
//
// Dropped attempts may live on in a concurrent version with a later expiry. So a floor outlives its counter's expiry.

import type { IncrementAttempt } from './increment-attempt.ts'

/** The highest floor of each client. */
export function floorsIn(attempts: readonly IncrementAttempt[]): Map<string, number> {
  const floors = new Map<string, number>()
  for (const { write } of attempts)
    if (write !== null) floors.set(write.client, Math.max(write.floor, floors.get(write.client) ?? 0))
  return floors
}

/** How many attempts could be dropped if every floor were settled. */
export function countBelowFloors(attempts: readonly IncrementAttempt[]): number {
  const floors = floorsIn(attempts)
  const below = attempts.filter(
    ({ write, isDuplicate }) => write !== null && !isDuplicate && write.number < (floors.get(write.client) ?? 0),
  )
  return below.length
}

/** Marks an attempt's floor as settled if it is at most the floor that `floors` gives for the same client. */
export function withFloorsSettled(
  attempts: readonly IncrementAttempt[],
  floors: ReadonlyMap<string, number>,
): readonly IncrementAttempt[] {
  return attempts.map((attempt) => {
    const { write } = attempt
    const isSettled = write !== null && write.floor <= (floors.get(write.client) ?? -1)
    return isSettled ? { ...attempt, isFloorSettled: true } : attempt
  })
}

/** Drops the attempts below a settled floor. `attempts` must hold no duplicates, which stay listed until subtracted. */
export function withoutSettled(attempts: readonly IncrementAttempt[]): IncrementAttempt[] {
  const highest = new Map<string, { readonly floor: number; readonly atMs: number }>()
  for (const { write, atMs, isFloorSettled } of attempts) {
    if (write === null || !isFloorSettled) continue
    if (write.floor >= (highest.get(write.client)?.floor ?? 0)) highest.set(write.client, { floor: write.floor, atMs })
  }
  return attempts.filter(({ write, atMs }) => {
    if (write === null) return true
    const settled = highest.get(write.client)
    // A floor that is older than the attempt would age out before it.
    return settled === undefined || write.number >= settled.floor || atMs > settled.atMs
  })
}

/**
 * The highest floor of each client, as attempts that add nothing and match no retry. They are not settled, because the
 * tally that takes them may lack attempts below them.
 */
export function bareFloors(attempts: readonly IncrementAttempt[]): IncrementAttempt[] {
  const floors = floorsIn(attempts)
  return attempts.flatMap((attempt) => {
    const { write } = attempt
    if (write === null || write.floor !== floors.get(write.client)) return []
    floors.delete(write.client)
    return [{ ...attempt, token: write.client, amount: 0n, isRetry: false, isDuplicate: false, isFloorSettled: false }]
  })
}

export function isBareFloor({ token, write }: IncrementAttempt): boolean {
  return token === write?.client
}

/** The time of the latest settled floor, or 0 if there is none. */
export function settledAtMsOf(attempts: readonly IncrementAttempt[]): number {
  return attempts.reduce((latest, { isFloorSettled, atMs }) => (isFloorSettled ? Math.max(latest, atMs) : latest), 0)
}
