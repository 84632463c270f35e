// The rule of `quotaBytes`, which every engine applies to the key that it is about to write.
//
// - Below its quota, a bucket takes every write.
// - From the quota on, it takes no new key, but a key that exists may grow a little. So a session can still be ended, a
//   job marked as done, and a lock handed over.
// - At its *ceiling*, nothing may grow. The ceiling limits the bucket's *held* size, which is what its records take as they
//   are stored, those of deleted keys included. So it bounds what the quota does not count, and what small steps add up to.
// - A call that stores no value may still leave a record for an absent key: a delete is remembered for its retries, and a
//   transaction locks each of its keys. Such records have a *margin* above the ceiling, so that deletes go on there. Once
//   that is used up, no key gets a record unless it has one.

/** What one write may add to a key between the quota and the ceiling. */
export const SMALL_GROWTH_BYTES = 256

export function ceilingOf(quotaBytes: number): number {
  return 2 * quotaBytes + 2 ** 20
}

/** The margin, as a share of the ceiling. It is larger than what the writes that are in progress usually overshoot. */
const MARGIN_SHARE = 1 / 4

/** Live keys above the ceiling do not use the margin, because a lowered quota must not stop their deletion. */
export function isMarginUsedUp({ heldBytes, deletedBytes }: Omit<CeilingUse, 'hasFeed'>, quotaBytes: number): boolean {
  const ceilingBytes = ceilingOf(quotaBytes)
  return Math.min(deletedBytes, heldBytes - ceilingBytes) >= ceilingBytes * MARGIN_SHARE
}

/** What takes the room of a bucket that has reached its ceiling. The sizes are of one copy. */
export interface CeilingUse {
  readonly heldBytes: number
  /** The part of `heldBytes` that deleted and expired keys take. */
  readonly deletedBytes: number
  readonly hasFeed: boolean
}

/** Says what takes the room, as a clause, and what frees it, as a sentence without its period. */
export function explainCeiling({ heldBytes, deletedBytes, hasFeed }: CeilingUse): { cause: string; advice: string } {
  const cause = `it holds ${heldBytes} bytes with the overhead of its keys, of which deleted and expired keys take ${deletedBytes}`
  if (2 * deletedBytes < heldBytes) return { cause, advice: 'Delete keys, or have quotaBytes raised' }
  const advice = hasFeed
    ? 'Its change feed keeps those for up to twice changesSeconds, so wait, have that shortened, or have quotaBytes raised'
    : 'Those go within a minute, or within a day if they had an idempotency key or were counters, sets or maps, so wait, or have quotaBytes raised'
  return { cause, advice }
}

/** What a write does to a key. */
export interface Growth {
  /** Whether the key gets a value and had none. */
  readonly isNewKey: boolean
  /** The bytes that the key gains, as a quota counts them. Negative if it shrinks. */
  readonly bytes: number
}

/** Whether a full bucket, in which a key may gain `growthBytesMax`, refuses the write. */
export function growsTooMuch({ isNewKey, bytes }: Growth, growthBytesMax: number): boolean {
  return isNewKey || bytes > growthBytesMax
}
