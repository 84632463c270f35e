// The floors of clients that number their increments (`core/write-number.ts`). A floor has no entry of its own: it is a
// part of the attempt that brought it, so it is merged with that attempt and ages out with it.
//
// A floor refuses late copies from the moment that it is stored. It lets a tally drop the attempts below it only once it is
// *settled*, because until then another attempt of the same increment may exist that only the listed one can expose as a
// duplicate. The README of `extensions/data-types` has the argument.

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

/** Marks as settled every floor that is at most its client's in `floors`. */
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
