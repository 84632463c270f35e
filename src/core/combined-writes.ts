// A client may combine several of its queued writes to one key into a single write: the last of several puts, the sum
// of several increments, or all fields of several updates (`client/keys/combined-writes.ts`). A node then does not see
// the intermediate states, one of which might have exceeded a limit. So the node refuses a combined write when the key
// is near a limit, and the client then sends the original writes one by one.

/** The most writes that a client may combine into one. */
export const COMBINED_WRITES_MAX = 256

/**
 * The free space that a map must have to accept a combined update, and therefore the most bytes that the combined
 * updates may add up to.
 */
export const COMBINED_UPDATE_BYTES_MAX: number = 32 << 10

/**
 * Whether `sum` is far enough from the 64-bit limits that adding `COMBINED_WRITES_MAX` amounts of up to 2^53 each
 * cannot overflow.
 */
export function hasRoomForCombined(sum: bigint): boolean {
  return BigInt.asIntN(63, sum) === sum
}
