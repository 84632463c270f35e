// Every bound that the client port holds its clients to, with its default. Numbers only.

export interface HttpLimits {
  /** Longest body, bytes: values, and JSON alike. */
  readonly valueBytesMax: number
  /** Quorate-Meta-* names (without the prefix) and values of one request, bytes. */
  readonly metaBytesMax: number
  /** Request line and headers, bytes: a key (three characters a byte), a context, the metadata, and room for the rest. */
  readonly headerBytesMax: number
  /** From a request's first byte to its last. */
  readonly requestTimeoutMs: number
  /** From a request's first byte to the end of its headers. */
  readonly headersTimeoutMs: number
  /** How long an idle connection stays open. */
  readonly keepAliveMs: number
  /** How long an answer waits for a client that reads nothing of it; up to twice as long, as Node looks once in that time. */
  readonly unreadMs: number
  /** Bodies of all requests on keys that are under way, bytes: by default sixteen of the largest that a node can be set to take. */
  readonly bodyBytesMax: number
  /** Beyond that, for bodies of at most `SMALL_BODY_BYTES` alone: large ones that come slowly do not keep them out. */
  readonly smallBodyBytesMax: number
  /**
   * Client connections that are served. It also bounds the requests in progress, because each connection has one at a time.
   * Clients occupy at most `CONNECTION_DESCRIPTORS_EXTRA` file descriptors more than this.
   */
  readonly connectionsMax: number
}

export const HTTP_LIMITS: HttpLimits = {
  valueBytesMax: 1024 * 1024,
  metaBytesMax: 8 * 1024,
  headerBytesMax: 32 * 1024,
  requestTimeoutMs: 30_000,
  headersTimeoutMs: 10_000,
  keepAliveMs: 65_000,
  unreadMs: 90_000,
  bodyBytesMax: 256 * 1024 * 1024,
  smallBodyBytesMax: 16 * 1024 * 1024,
  connectionsMax: 10_000,
}

/** Connections beyond `connectionsMax` that are kept open to receive a 503, and for how long each. */
export const SURPLUS_CONNECTIONS_MAX = 32
export const SURPLUS_CONNECTION_MS = 2000
export const CONNECTION_DESCRIPTORS_EXTRA: number = SURPLUS_CONNECTIONS_MAX + 1

export const SMALL_BODY_BYTES: number = 64 * 1024

/** Those of the messages between nodes: what a client may name must never be more than a peer understands. */
export { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '../protocol/fields.ts'

/** Without Quorate-Timeout. */
export const OPERATION_TIMEOUT_MS = 5000
export const OPERATION_TIMEOUT_MS_MAX = 60_000

/** Seconds, a hundred years: what is later has no four-digit year any more. */
export const TTL_SECONDS_MAX = 3_155_760_000

export const IDEMPOTENCY_KEY_MAX = 64
export const EXPLAIN_BYTES_MAX = 4096

/** Values in one sibling listing, bytes. */
export const SIBLING_LISTING_BYTES_MAX: number = 1024 * 1024
