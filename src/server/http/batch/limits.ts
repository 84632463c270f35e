// The limits of one batch. Those that all batches of a node share are in `HttpLimits`.

export const BATCH_OPERATIONS_MAX = 1000
export const BATCH_BYTES_MAX: number = 8 * 1024 * 1024

/** Limits the body of a transaction. It leaves room for `--value-bytes-max` of writes in base64. */
export function transactionBytesMax(valueBytesMax: number): number {
  return Math.max(BATCH_BYTES_MAX, 2 * valueBytesMax)
}

/** The deepest nesting of arrays and objects in a batch. An operation's metadata is at the fourth level. */
export const BATCH_DEPTH_MAX = 32
/** The most array elements and object members in a whole batch. Decoded, each takes far more memory than its bytes. */
export const BATCH_ITEMS_MAX = 100_000

/** Limits the results that hold values. It is twice the request limit, so one batch can usually read what one wrote. */
export const BATCH_VALUE_BYTES_MAX: number = 16 * 1024 * 1024
/** After reading this many bytes of values that did not fit, a batch stops reading. */
export const BATCH_DISCARDED_BYTES_MAX: number = 32 * 1024 * 1024
/** Charged to the body budget per operation, for its decoded form and a result without a value. */
export const BATCH_OPERATION_BYTES = 512

/** An operation that has not started after this time is not carried out. */
export const BATCH_START_MS_MAX = 60_000

/**
 * The largest batch whose operations are timed. A larger one is bulk work, which keeps a node busy by itself, so its
 * operations wait for each other even in a healthy cluster.
 */
export const TIMED_BATCH_MAX: { readonly operations: number; readonly bytes: number } = {
  operations: 256,
  bytes: 1024 * 1024,
}

/** The result of an update includes the value up to this size. */
export const UPDATED_VALUE_BYTES_MAX = 2048
