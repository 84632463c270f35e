// The fixed limits of snapshots.

/**
 * The longest hold. A member resumes by itself after this time, so that a coordinator that dies cannot block writes.
 */
export const HOLD_MS_MAX = 250
/** A member drops a part that nobody has read for this long. */
export const UNUSED_MS_MAX = 60_000
/** A part that nobody has read for this long is evicted if another snapshot needs its slot or its memory. */
export const IDLE_MS = 5000
/** The most snapshot attempts that share one round of holds. */
export const ROUND_TRIES_MAX = 16
/** The most snapshot attempts that wait for a round at one member. */
export const WAITING_TRIES_MAX = 1024
/**
 * The most open snapshots on a member. Each saves its own copy of a key that changes. At four full rounds a second, it
 * takes longer than `IDLE_MS` to reach this limit, so abandoned snapshots cannot block new ones.
 */
export const OPEN_SNAPSHOTS_MAX = 512
/** The most buckets in all open snapshots together, each of which takes a few hundred bytes. */
export const OPEN_BUCKETS_MAX = 160_000
/** The default of the budget for saved records, as a share of the node's memory budget. */
export const MEMORY_SHARE_DEFAULT: number = 1 / 16
/** A reply or a page takes no further record once its registers have this size. */
export const PAGE_BYTES: number = 3 * 2 ** 20
/** The most records in one reply. */
export const RECORDS_MAX = 1000
