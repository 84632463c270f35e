// Limits on what a client may store and ask for, whichever protocol it speaks.

export interface ServiceLimits {
  /** Size of one value, in bytes. */
  readonly valueBytesMax: number
  /** Combined size of the metadata names and values of one value, in bytes. */
  readonly metaBytesMax: number
  /** The limit on watches and readers of change feeds together. By default `WATCHERS_MAX`. */
  readonly watchersMax?: number
}

export const SERVICE_LIMITS: ServiceLimits = { valueBytesMax: 1024 * 1024, metaBytesMax: 8 * 1024 }

/** Taken from the peer protocol, so that no client can use a name that a peer cannot decode. */
export { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '../../support/protocol/fields.ts'
/** With `relaxesLimits`, a collection or counter may reach this multiple of its limit. */
export { GROWTH_MAX } from '../../support/protocol/bounds.ts'

/** The timeout of a request that does not set one. */
export const OPERATION_TIMEOUT_MS = 5000
/** The longest that a request waits for the delivery of a bucket's hints. */
export const HINT_WAIT_MS_MAX = 2000
export const OPERATION_TIMEOUT_MS_MAX = 60_000

export { LOCAL_CACHE_MS_MAX, MAX_BYTES_MIN, TTL_SECONDS_MAX } from '../../core/membership/bucket-settings.ts'
export { LEASE_MS_MAX } from '../../core/causality/lease-token.ts'

export const IDEMPOTENCY_KEY_MAX = 64

export { STEPS_MAX } from '../../extensions/atomic/model/proposal.ts'
/** Limits the values in an atomic command's steps, and those in its results. Each side must fit into a frame. */
export const STEP_BYTES_MAX: number = 16 * 1024 * 1024

export { NARROW_KEYS_MAX } from '../../extensions/atomic/model/operations.ts'
export const TRANSACTION_KEYS_MAX = 1000
export const TRANSACTION_OPS_MAX = 1000

/** Keys in one page of a listing. */
export const LIST_LIMIT_DEFAULT = 100
export const LIST_LIMIT_MAX = 1000
export const SNAPSHOT_BUCKETS_MAX = 10_000
export const LIST_OFFSETS: number = 2 ** 52
export const CURSOR_CHARS_MAX = 8192

export const WATCHERS_MAX = 8000
/** Lower than `WATCHERS_MAX`, because each reader of a feed may hold a page of several MiB. */
export const FEED_READERS_MAX = 256
/** Changes in one page of a feed, which is also the default. */
export const CHANGES_LIMIT_MAX = 1000
export const CHANGES_CURSOR_CHARS_MAX: number = 1024 * 1024
export const SHARDS_MAX = 1024

/** Admission control does not count the bytes of a value up to this size, only its operation. */
export const SMALL_VALUE_BYTES = 4096
