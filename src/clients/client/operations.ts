// One operation on a key and its result, independent of whether it travels alone or in a batch.

import type { Outcome } from './errors/errors.ts'
import type { BucketSettings, Level, Receipt, Sibling } from './api/types.ts'

export type Fields = Readonly<Record<string, unknown>>

export type Mode = BucketSettings['conflict']

export type Meta = Readonly<Record<string, string>>

export interface Content {
  readonly bytes: Uint8Array
  readonly contentType: string
  readonly contentEncoding?: string | undefined
  readonly meta?: Meta | undefined
}

/** It also holds any other option of its call that `support/key-options.ts` marks with `isCallOption`. */
export interface Operation {
  readonly op: 'get' | 'put' | 'delete' | 'touch' | 'increment' | 'update' | 'renew' | 'release'
  readonly bucket: string
  readonly key: string
  /** A context token, or `latest`. A retry may change it. */
  context?: string | undefined
  readonly r?: Level | undefined
  readonly w?: Level | undefined
  readonly sloppy?: boolean | undefined
  /** The expected bucket mode. The node refuses the operation in a bucket of another mode. */
  readonly expectConflict?: Mode | undefined
  readonly content?: Content | undefined
  /** The time to live. Null: no expiry. Undefined: the bucket's default. */
  ttlMs?: number | null | undefined
  expiresAtMs?: number | undefined
  /** Whether the expiry was read from a node, and so is not on the client's clock. */
  readonly isExpiryKept?: boolean | undefined
  /** Sends a TTL of `keep` in place of that expiry (`keys/kept-expiry.ts`). */
  readonly keepsTtl?: boolean | undefined
  /** The key that makes retries count once. An atomic or conditional write without one gets a generated key. */
  idempotencyKey?: string | undefined
  /** If set, an idempotency key is generated in a bucket of any mode. */
  needsIdempotencyKey?: boolean | undefined
  /** On a retry under an idempotency key: the time since the first attempt. See also `retries/write-guard.ts`. */
  retryAgeMs?: number | undefined
  /** On an attempt that may be hedged: the only generation of the bucket in which it may apply. */
  hedgeGeneration?: number | undefined
  /** The text of the attempt's fence (`retries/fences.ts`). */
  fence?: string | undefined
  /** Whether the write can safely take effect twice, and so needs no idempotency key. */
  readonly isRepeatable?: boolean | undefined
  /**
   * If set, the operation copies a value exactly. Its content type and metadata, and those of its result, are header
   * values with one byte in each character, and a batch sends its expiry unchanged. A batch can only carry metadata
   * that is valid UTF-8.
   */
  readonly isCopy?: boolean
  /** The digits of an increment's amount. */
  readonly by?: string
  /** The number of calls that this write combines. Only a batch can carry this field. */
  readonly combines?: number | undefined
  /** Lets a small value be a new key in a bucket that has reached its quota. Only a single request can carry this field. */
  readonly exceedsQuota?: true | undefined
  readonly ifMatch?: string | undefined
  readonly ifNoneMatch?: '*' | undefined
  /** Makes a get a lease read. For a renewal, the new duration. */
  readonly leaseMs?: number | undefined
  /** Whether a lease read should wait at the node for another holder. */
  readonly waits?: boolean | undefined
  readonly leaseToken?: string | undefined
  /** Whether a get only asks if there is a value. Sent alone, it fetches at most `PRESENCE_BYTES_MAX` of each. */
  readonly isPresenceCheck?: boolean
  /** Whether a presence check should be sent alone, because a batch would fetch a large value whole. */
  readonly expectsLargeValue?: boolean
  /** Makes a get wait at the node until the ETag differs from `after`, which is `none` for no value. */
  readonly watch?: { readonly after: string | undefined; readonly waitMs: number }
}

export const PRESENCE_BYTES_MAX: number = 16 << 10

/** What a lease read adds to its result. */
export interface LeaseResult {
  readonly token: string | undefined
  readonly isNegative: boolean
  /** Whether the read missed while another caller holds the lease. */
  readonly isPending: boolean
}

export type StoredSibling = Sibling<Uint8Array>

export interface Success {
  readonly ok: true
  /** The HTTP status that a single request would have. It is 404 if a get or a touch found no value. */
  readonly status: number
  readonly context: string | null
  readonly etag: string | null
  readonly version: string | null
  /** The key's revision. Null outside atomic buckets. */
  readonly revision: number | null
  /** The values that a get found. */
  readonly values: readonly StoredSibling[]
  /** The value after an increment. */
  readonly sum?: number | bigint | undefined
  /** How many values the key has after a put. */
  readonly siblings: number
  readonly receipt: Receipt
  readonly lease?: LeaseResult
  /** Whether the revision and the entity tag were computed from those of a neighbouring write. */
  readonly isDerived?: boolean
}

export interface Failure {
  readonly ok: false
  readonly code: string
  readonly message: string
  readonly outcome: Outcome
  /**
   * Where the fault lies, which decides how to retry. `node`: this address does not serve now. `busy`: it sheds load.
   * `cluster`: the node works, but its replicas did not. `rate`: the token must wait, and all nodes work. `request`:
   * the same request would fail again.
   */
  readonly fault: 'node' | 'busy' | 'cluster' | 'rate' | 'request'
  readonly status?: number
  readonly retryAfterMs?: number
  readonly problem?: Fields
  /** The text of the receipt, if the failure has one. */
  readonly receipt?: string | undefined
  readonly cause?: unknown
  /** Whether the address is a node's peer or Redis port, so that no retry there can succeed. */
  readonly isWrongPort?: boolean
}

export type Result = Success | Failure

/** The result of an attempt that was withdrawn before a node could carry it out. */
export const NOT_SENT: Failure = {
  ok: false,
  code: 'not-sent',
  message: 'the request was not sent',
  outcome: 'not-applied',
  fault: 'cluster',
}

/** Stands for the result of an attempt that is still open. */
export const NO_RESPONSE: Failure = {
  ...NOT_SENT,
  code: 'timeout',
  message: 'no response yet',
  outcome: 'unknown',
  fault: 'node',
}

export const NO_VALUES: readonly StoredSibling[] = []
export const NO_META: Meta = Object.freeze({})

export function hasCondition({ ifMatch, ifNoneMatch }: Operation): boolean {
  return (ifMatch ?? ifNoneMatch) !== undefined
}

export function isLinearizable({ receipt }: Success): boolean {
  return receipt.guarantee === 'linearizable'
}

export function isFaultOfAddress({ fault }: Failure): boolean {
  return fault === 'node' || fault === 'busy'
}

export function isRecord(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function mapValues(meta: Meta, map: (value: string) => string): Meta {
  return Object.fromEntries(Object.entries(meta).map(([name, value]) => [name, map(value)]))
}

export const PROXY_WANTS_CREDENTIALS = 'the proxy asks for a valid user name and password (HTTP 407)'

const NODE_FAULTS = ['not-ready', 'too-many-connections', 'slow-request', 'tls-required']

/** Classifies a response that is not a success. `problem` is its parsed body. */
export function failureOf(status: number, problem: unknown, retryAfter?: string): Failure {
  const retryAfterMs = retryAfterMsOf(retryAfter)
  if (!isRecord(problem) || typeof problem['code'] !== 'string') {
    // The response comes from a proxy, which may have passed the request on before it failed.
    const isRefusal = status >= 400 && status < 500
    const fault = status === 429 ? 'busy' : [401, 403, 407, 413, 414, 431].includes(status) ? 'request' : 'node'
    const message =
      status === 407 ? PROXY_WANTS_CREDENTIALS : `the response (HTTP ${status}) is not from a Quorate node`
    const outcome = isRefusal ? 'not-applied' : 'unknown'
    return { ok: false, code: 'unexpected-response', message, outcome, fault, status, retryAfterMs }
  }
  const { code, detail, outcome: stated } = problem
  const isNodeFault = NODE_FAULTS.includes(code)
  const faultOf429 = code === 'rate-limited' ? 'rate' : 'busy'
  const fault = status === 429 ? faultOf429 : isNodeFault ? 'node' : status === 503 ? 'cluster' : 'request'
  const isRefused = status < 500 || retryAfter !== undefined || code === 'not-ready' || code === 'clock-ahead'
  const outcome = stated === 'unknown' || stated === 'not-applied' ? stated : isRefused ? 'not-applied' : 'unknown'
  const message = typeof detail === 'string' ? detail : code
  return { ok: false, code, message, outcome, fault, status, retryAfterMs, problem }
}

/** A response that has a success status but not the expected content. */
export function malformed(what: string, cause?: unknown): Failure {
  const message = `the response is not from a Quorate node: ${what}`
  return { ok: false, code: 'unexpected-response', message, outcome: 'unknown', fault: 'node', cause }
}

const RETRY_AFTER_MS_MAX = 60_000

function retryAfterMsOf(header: string | undefined): number {
  if (header === undefined) return 0
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now()
  return ms > 0 ? Math.min(ms, RETRY_AFTER_MS_MAX) : 0
}

/** Names a key within the client. The length keeps ('ab', 'c') apart from ('a', 'bc'). */
export function keyId(bucket: string, key: string): string {
  return `${bucket.length}:${bucket}${key}`
}
