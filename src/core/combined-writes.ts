// A client may send several of its waiting writes of one key as one: the last of some puts, the sum of some increments, or
// all fields of some updates (`client/keys/combined-writes.ts`). A node then does not see the states in between, one of
// which might have exceeded a limit. So it refuses a combined write near a limit, and the client sends the parts one by
// one.

/** How many writes one may combine. */
export const COMBINED_WRITES_MAX = 256

/** The room that a map must have for a combined update, and therefore the most that its parts may add up to. */
export const COMBINED_UPDATE_BYTES_MAX: number = 32 << 10

/** Whether no `COMBINED_WRITES_MAX` amounts of up to 2^53 can make this number overflow. */
export function hasRoomForCombined(sum: bigint): boolean {
  return BigInt.asIntN(63, sum) === sum
}
