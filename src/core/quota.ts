// The rule of `quotaBytes`, which every engine applies to the key that it is about to write.
//
// - Below its quota, a bucket takes every write.
// - From the quota on, it takes no new key, but a key that exists may grow a little. So a session can still be ended, a
//   job marked as done, and a lock handed over.
// - At its *ceiling*, nothing may grow. That bounds what many small steps add up to.

/** What one write may add to a key between the quota and the ceiling. */
export const SMALL_GROWTH_BYTES = 256

export function ceilingOf(quotaBytes: number): number {
  return 2 * quotaBytes + 2 ** 20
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
