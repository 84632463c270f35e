// The limits of snapshots that are no settings.

/** A member resumes by itself after this time, so that a coordinator that dies cannot block writes. */
export const HOLD_MS_MAX = 250
/** A member drops a part that nobody has read for this long. */
export const UNUSED_MS_MAX = 60_000
/** Every first change of a key is saved once for each open snapshot. */
export const OPEN_SNAPSHOTS_MAX = 16
/** The default of the budget for saved records, as a share of the node's memory budget. */
export const MEMORY_SHARE_DEFAULT: number = 1 / 16
/** A reply or a page takes no further record once its registers have this size. */
export const PAGE_BYTES: number = 3 * 2 ** 20
/** The most records in one reply. */
export const RECORDS_MAX = 1000
