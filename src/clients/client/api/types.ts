// The options and results of the client's calls. `client-api.ts` and `bucket-api.ts` have the calls themselves.

import type { DecodeError } from '../errors/errors.ts'

/** A number of replicas. */
export type Level = number | 'one' | 'quorum' | 'all'

/**
 * A number in the option's own unit, text with units (`500ms`, `60s`, `5m`, `1h30m`, `7d`, `2w`), or a
 * `Temporal.Duration` without months or years. A day has 24 hours.
 */
export type Duration = number | string | TemporalDuration

// Temporal's types are declared by their shape, so that a program compiles whether or not its `lib` has them.

/** A `Temporal.Duration`. */
export interface TemporalDuration {
  readonly [Symbol.toStringTag]: 'Temporal.Duration'
  readonly years: number
  readonly months: number
  readonly weeks: number
  readonly days: number
  readonly hours: number
  readonly minutes: number
  readonly seconds: number
  readonly milliseconds: number
  readonly microseconds: number
  readonly nanoseconds: number
}

/** A `Temporal.Instant` or `Temporal.ZonedDateTime`. */
export interface TemporalTime {
  readonly epochMilliseconds: number
}

export interface ClientOptions {
  /**
   * The access token, sent as `Authorization: Bearer`, without the white space around it. A function is called before
   * the first request, and again after a 401, once for all waiting calls. Those calls continue if the function returns
   * a different token. Otherwise they fail with an `AuthError`.
   *
   * They also fail if the function throws or returns no token. The error then has no `status`, and its `cause` is what
   * the function threw. The next call asks again, and running watches, feeds and locks keep trying. A `lock` call
   * without a `timeout` of its own gives up once the function has failed for the client's `timeout`. If the function
   * hangs, it is called again after `timeout` or 10 s, whichever is less. It runs in the async context in which the
   * client was created.
   */
  readonly token?: string | (() => string | PromiseLike<string>) | undefined
  /**
   * PEM certificates to trust for `https` URLs, instead of Node's own. With `ca` and an `http://` URL, the client uses
   * HTTPS for each member that serves it. With only `https://` URLs, it never uses plain HTTP.
   */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** A host name to accept in a node's certificate, besides the hosts of the given URLs. */
  readonly tlsName?: string | undefined
  /**
   * An undici dispatcher that sends the requests instead of `node:http`. The caller closes it, and sets the TLS options
   * on it instead of using `ca` and `tlsName`.
   */
  readonly dispatcher?: Dispatcher | undefined
  /** The default time limit of a call, retries included. A number is milliseconds. Default: 10 s. */
  readonly timeout?: Duration | undefined
  /**
   * With `true`, a call fails as soon as every node is down or lacks a quorum, instead of retrying until its timeout.
   * Use it for a cache that the application can do without. Locks and watches still wait. If all nodes freeze, the
   * first calls may still take their timeout. Calls work again within a second of a node's return.
   */
  readonly failFast?: boolean | undefined
  /**
   * With `false`, the client uses only the given URLs and never asks for members or the ring. It does not check which
   * cluster answers, but still probes `/healthz` to find slow nodes.
   *
   * Otherwise the client sends its token to an advertised address only after it has found its cluster there. It changes
   * clusters only if all given URLs lead to another and the other members refuse connections, as when a cluster without
   * disks is restarted.
   */
  readonly discover?: boolean | undefined
  /**
   * With `false`, every call is a request of its own.
   *
   * Otherwise calls that wait for one key may also become one write. The `context` of such a call leaves out the
   * elements and fields that later calls have added, and works in any client and over HTTP. These calls are never
   * combined:
   * - A call with an `idempotencyKey`, a `context`, a condition or an expiry within a second.
   * - A call near the limit of a number, set or map, and an `increment` that must read first.
   * - An `update` with your own codec, or whose function waits or may use the `entry` argument. Bound functions and
   *   those with rest parameters count as using it.
   *
   * Consecutive increments, changes of sets and maps, and atomic `set`s and `update`s are combined if they have the same
   * method and options and a similar deadline. `false` prevents that in maps and atomic buckets. A combined call that is
   * aborted or times out is `unknown`, because the write goes on for the others. The function of an `update` may get a
   * value that is not stored yet, and runs again if that value's write fails. Each function sees the `AsyncLocalStorage`
   * of its own caller.
   *
   * Waiting reads of a key share one request, and outside atomic buckets only the last of several waiting plain `set`s
   * is sent.
   */
  readonly batch?: boolean | undefined
  /**
   * The memory for the contexts that give read-your-writes and monotonic reads. Default: 16 MiB. A key takes about 200
   * bytes, and 0 turns this memory off. A read has only the guarantee of its quorum in these cases:
   * - The key no longer fits in this memory.
   * - The replicas that have the write are out of reach. The client then forgets the context.
   * - The last write incremented a counter, or changed a set or map together with other clients' changes.
   * - The bucket is a cache, and the write is older than a second plus `localCacheMs`.
   */
  readonly contextBytesMax?: number | undefined
  /**
   * With `false`, the client emits no process warning with one of these codes: `QUORATE_INEXACT_CONDITION`,
   * `QUORATE_RESERVED_KEY`, `QUORATE_SETTINGS_KEPT`, `QUORATE_HINTS_PENDING`, `QUORATE_OTHER_WRITER` and
   * `QUORATE_NO_CLUSTER`. It still emits `QUORATE_LOCK_TTL` and `QUORATE_TWO_CLUSTERS`. By default, a warning about a
   * bucket comes once, and a client gives at most 1000 of them.
   */
  readonly warnings?: boolean | undefined
}

/**
 * A `Dispatcher` of undici 6, 7 or 8, such as an `Agent` or a `ProxyAgent`. A request that calls share runs in the
 * async context of one of them.
 *
 * - **TLS.** Pass `ca` and `servername` in an `Agent`'s `connect`, or a `ProxyAgent`'s `requestTls`. Members are
 *   reached with the given URL's scheme, and their certificates must name their advertised address or `servername`.
 * - **Headers.** Metadata can exceed undici's 16 KiB, so set `maxHeaderSize`. For `http` nodes, a `ProxyAgent` of
 *   undici 8 needs it in the `Pool` that its `factory` returns.
 * - **Time limits.** The client's limits replace `headersTimeout` and `bodyTimeout`. undici does not work under fake
 *   timers.
 * - **HTTP/2** works with undici 8. Leave `allowH2` off in undici 6, where an abort can throw an uncaught exception.
 * - **`Pool` and `Client`** have one origin, so pass `discover: false`. Allow a connection for each watch.
 * - **Retries and redirects.** If undici repeats a write, the client cancels that, and counts the attempt as `unknown`.
 *   undici 6 sends it too early to cancel, so do not use its retries with atomic buckets.
 * - **Interceptors.** Leave out `responseError` and `dump`, which drop responses, `decompress`, which changes values,
 *   and `deduplicate`, which can answer a read with an older one.
 * - **A proxy's own answers.** A write is `not-applied` after a 4xx or a refused tunnel, and `unknown` after a 5xx.
 */
export interface Dispatcher {
  dispatch(options: object, handler: object): unknown
}

export interface WaitOptions {
  /** The time limit of the call, retries included. A number is milliseconds. */
  readonly timeout?: Duration | undefined
  readonly signal?: AbortSignal | undefined
}

export interface CallOptions extends WaitOptions {
  /** How many replicas must answer a read. Default: the handle's, or else the bucket's. */
  readonly r?: Level | undefined
  /** How many replicas must store a write. Default: the handle's, or else the bucket's. */
  readonly w?: Level | undefined
  /** Whether fallbacks count towards a quorum. Default: the handle's, or else the bucket's. */
  readonly sloppy?: boolean | undefined
}

export interface GetOptions extends CallOptions {
  /**
   * A context that the result must include, for example one from another process. Null requires no context, not even
   * the one that the client remembers.
   */
  readonly context?: string | null | undefined
}

/** Gets the error for a stored value that the handle cannot use. It may throw to end the call, and a promise is awaited. */
export type OnDecodeError = (error: DecodeError) => unknown

export interface DecodeOptions {
  /**
   * Lets `getMany`, `entries`, `page`, `changes` and `watch` go on without a value that the codec cannot read or the
   * schema refuses. `getMany` has `undefined` in its place, and the others leave its key out. If the key has other
   * siblings, they are returned, with a context that still covers the bad one. Default: the handle's, except in a
   * transaction. Without one, the call throws.
   */
  readonly onDecodeError?: OnDecodeError | undefined
}

export interface GetManyOptions extends CallOptions, DecodeOptions {}

/** What is stored beside a value. */
export interface ValueOptions extends CallOptions {
  /**
   * The time to live. A number is seconds. Null or `none` stores the value without expiry, whatever the bucket's
   * default.
   */
  readonly ttl?: Duration | null | undefined
  /**
   * The expiry as a `Date`, a `Temporal.Instant` or `ZonedDateTime`, or milliseconds since 1970, instead of `ttl`. Null
   * means no expiry. A past time expires at once, but one in 1970 is refused, because that is what seconds give.
   */
  readonly expiresAt?: Date | TemporalTime | number | null | undefined
  /**
   * Metadata to store with the value, at most 8 KiB. Names are case-insensitive and are read back in lower case. A value
   * cannot begin or end with white space.
   */
  readonly meta?: Readonly<Record<string, string>> | undefined
  /** The value's media type. Default: the codec's, except that `update` keeps the key's. */
  readonly contentType?: string | undefined
  /** Labels bytes that are already encoded. The client does not compress or decompress. */
  readonly contentEncoding?: string | undefined
}

export interface UpdateOptions extends ValueOptions {
  /**
   * Whether a key that has a value keeps its expiry, or stays without one. `ttl` and `expiresAt` then apply only to a new
   * key. By default, `update` keeps the expiry unless the call, the handle or the bucket has a TTL.
   *
   * The expiry is kept to the millisecond, whatever the client's clock shows. If the key expires before the write, the
   * function runs again without a value. A `touch` while the function runs holds.
   */
  readonly keepTtl?: boolean | undefined
  /** Whether the key keeps its metadata, to which `meta` is added. Default: true, unless the call gives `meta`. */
  readonly keepMeta?: boolean | undefined
}

/**
 * The options of an increment, and of a change to a set or map. An increment's expiry applies only if it creates the
 * key.
 *
 * An expiry holds against a concurrent change that names none, and applies to all elements of the key. Of two concurrent
 * expiries, the later write's holds.
 */
export interface ChangeOptions extends CallOptions, Pick<ValueOptions, 'ttl' | 'expiresAt'> {
  /** Calls with the same key count once. Default: a random one, which covers the call's own retries. */
  readonly idempotencyKey?: string | undefined
}

/**
 * The options of `transaction`. `timeout` covers all runs of its function.
 *
 * After a conflict, a client commits its waiting transactions as a group of at most 64 keys, 500 writes and 512 KiB. A
 * transaction that is larger, or that only reads or only writes, joins none. Reading a key that the same client is
 * committing counts as a conflict, and a commit does not wait for the client's other calls on its keys. A group starts
 * functions for at most 100 ms. Transactions that only read a common key run side by side.
 *
 * - A function may see writes that never commit, and then runs again. Its call returns only once the writes that it saw
 *   have committed. If one function throws, the others still commit. A watch or feed sees only the group's last value
 *   of a key.
 * - A call continues alone if its function takes over 100 ms, if its codec uses the version, timestamp or expiry of an
 *   uncommitted value, if it has waited for 5 s or half of its remaining time, or if a node refuses the group.
 * - If another client's write comes first, all functions run again. After four tries, a call tries once alone. Without a
 *   group, it first waits for a random time of at most 2 s or a fifth of its remaining time.
 * - If a call is aborted or times out after its group was sent, its writes are `unknown`. Before that they are dropped,
 *   and the later functions run again.
 * - If the group's outcome is `unknown`, or no node can cancel a refused commit, each call that writes gets that error.
 *   All take effect, or none.
 */
export interface TransactionOptions extends WaitOptions {
  /**
   * Calls with the same key within 24 hours count once: after one has written, the others return a copy of its result
   * and do not run their function. The result must be something that `structuredClone` can copy. The key has 1 to 64
   * printable ASCII characters.
   */
  readonly idempotencyKey?: string | undefined
}

/** `keepTtl` is false by default. With it, the transaction reads the key. */
export type TransactionSetOptions = Omit<UpdateOptions, keyof CallOptions | 'keepMeta'>

/** The expiry applies only if the increment creates the key. */
export type TransactionIncrementOptions = Pick<ValueOptions, 'ttl' | 'expiresAt'>

export interface RemoveOptions extends ChangeOptions {
  /** Removes only what the read that returned this context saw, and nothing if it is null. Default: what is stored now. */
  readonly context?: string | null | undefined
}

/**
 * The options of `getOrCompute`. `timeout` limits each request to the cluster. `signal` also ends the wait for a
 * computation.
 *
 * Concurrent calls in one client share the first one's function and options. The client renews the lease for up to a
 * minute.
 *
 * - If the function throws, a waiting call runs its own. If that fails too, the calls that waited for both get the second
 *   error.
 * - If the key is written or deleted meanwhile, the result is returned but not stored, and calls that began meanwhile
 *   start over.
 * - A value that the codec cannot read or the schema refuses is a miss. It is deleted, and computed again.
 * - If the token may only read, the function runs on a miss that nobody is computing, and nothing is stored.
 */
export interface ComputeOptions extends ValueOptions {
  /**
   * How long others wait if this process dies while it computes, from 0.1 to 60 s. The client renews the lease
   * meanwhile. A number is seconds. Default: 5 s.
   */
  readonly lease?: Duration | undefined
  /** Receives the errors that no caller sees: those of a background refresh, and of storing a computed value. */
  readonly onError?: ((error: unknown) => void) | undefined
}

export interface SetOptions extends ValueOptions {
  /**
   * Replace only what this context covers, and keep anything else as siblings. Null is a blind write, which replaces
   * nothing in a `siblings` bucket. Without this option, the write replaces whatever is stored. With it, the write's
   * context replaces the one that the client remembers.
   */
  readonly context?: string | null | undefined
  /**
   * Makes all writes with this key within 24 hours count as one. It costs a read and some space on the replicas.
   *
   * Without it, a conditional write gets one that does not make its key grow. A `siblings` or `lww` key remembers its
   * retry for five minutes, and a first attempt stays only in the replicas' memory. If they have forgotten it, as after
   * a restart, the retry fails as `unknown`.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * Write only if the key matches: an entry's `etag`, `*` for any value, or null for no value. Of several writes
   * with the same condition, at most one passes, unless `r` or `w` is below a majority.
   */
  readonly ifMatch?: string | null | undefined
  /** Write only if the key has no value. It is as exact as `ifMatch`. */
  readonly ifNoneMatch?: '*' | undefined
}

export type SetEntry<T, Options = SetOptions> = readonly [key: string, value: T, options?: Options]

export interface DeleteOptions extends CallOptions {
  /**
   * Delete only what this context covers. Null covers nothing, so the call returns false without a request. Without
   * this option, the call deletes whatever is stored.
   */
  readonly context?: string | null | undefined
  /** Delete only if the key matches, as for `set`. In a counter, set or map, a concurrent change survives the delete. */
  readonly ifMatch?: string | null | undefined
}

export interface LockOptions extends CallOptions {
  /**
   * How long the lock outlasts a holder that dies, such as `'30s'`. A number is seconds, not milliseconds. Default: the
   * handle's `ttl`, or else 30 s. It is from 100 ms to 7 days.
   *
   * The client renews the lock after a third of this time. To allow for the nodes' clocks, it gives the lock up early,
   * by 1 % of the TTL plus 500 ms. For a TTL below 2 s, a quarter of the TTL replaces the 500 ms.
   */
  readonly ttl?: Duration | undefined
  /** How long to wait for the lock. A number is milliseconds, and 0 tries once. Default: as long as the cluster answers. */
  readonly timeout?: Duration | undefined
}

export interface ListOptions extends CallOptions, DecodeOptions {
  readonly prefix?: string | undefined
  /** The most keys to return in all. Default: no limit. */
  readonly limit?: number | undefined
  /**
   * Keys per request, at most 1000, besides room for the records of transactions. `timeout` applies to each request.
   * Default: 1000.
   */
  readonly pageSize?: number | undefined
  /** Lists in the byte order of the keys' UTF-8. The bucket must be `ordered`. */
  readonly order?: 'asc' | 'desc' | undefined
  /** With `order`: the lowest key of the range, in either direction. */
  readonly start?: string | undefined
  /** With `order`: the range has only keys below this one, in either direction. */
  readonly end?: string | undefined
}

/** The options of `deletePrefix`. `timeout` applies to each page of keys. `r` and `w` can only raise the quorums. */
export interface DeletePrefixOptions extends Omit<CallOptions, 'sloppy'> {
  /** Only counts the keys. */
  readonly dryRun?: boolean | undefined
  /** Gets the number of keys so far, after each page. */
  readonly onProgress?: ((deleted: number) => void) | undefined
  /** Called at the end, in place of a process warning, if writes were waiting as hints, so that keys may come back. */
  readonly onHintsPending?: (() => void) | undefined
}

export interface KeysOptions extends Omit<ListOptions, 'onDecodeError'> {
  /** Lists what any reachable replica holds, which may be stale. It fails if some keys have no replica in reach. */
  readonly salvage?: boolean | undefined
}

export interface PageOptions extends ListOptions {
  /** The most entries and prefixes of the page together. Default: 100. */
  readonly limit?: number | undefined
  /**
   * Lists an `ordered` bucket as folders: the keys that contain this text after `prefix` are replaced by `prefixes`. It
   * makes `asc` the default order.
   */
  readonly delimiter?: string | undefined
  /** The cursor of the previous page, which had the same prefix, delimiter, order and range. */
  readonly cursor?: string | null | undefined
}

export interface FollowOptions extends DecodeOptions {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined
  /**
   * How long an idle request waits at a node: at most 60 s, by default 20 s. A number is seconds. A frozen node delays
   * a change by up to this time plus half of `timeout`.
   */
  readonly wait?: Duration | undefined
  /** How much longer than `wait` a request may take, retries included, before `onError` is called. */
  readonly timeout?: Duration | undefined
  /**
   * Called while no node can answer. The iteration keeps trying, unless this function throws or a retry cannot help, as
   * with a revoked token.
   */
  readonly onError?: ((error: Error) => void) | undefined
}

export interface WatchOptions extends FollowOptions {
  /** The `etag` of an entry that the caller has. The first entry then comes once the key differs from it. */
  readonly after?: string | null | undefined
}

export interface ChangesOptions extends FollowOptions {
  /** The cursor of the last page that was processed. Without one the feed starts with all keys; `'now'` skips them. */
  readonly cursor?: string | null | undefined
  readonly prefix?: string | undefined
  /** This consumer's share of the keys, from `'0/4'` to `'3/4'` for four consumers. */
  readonly shard?: string | undefined
  /** Changes per page, at most 1000. */
  readonly pageSize?: number | undefined
}

/**
 * Converts between a bucket's values and stored bytes.
 *
 * `increment` stores digits, and a read fails if the codec decodes them to something else. The codec may return the
 * number, an object, or a value that encodes to the same digits, and any value if its `contentType` is `text/plain`.
 * Reading a counter as another number fails too. Counters, sets and maps are stored as JSON. `json` and `msgpack`
 * decode both digits and JSON, and other codecs get the text.
 *
 * Binary values can look like digits. So an atomic `increment` first reads the key if the codec is `msgpack`, or your
 * own without a JSON or text type. That read cannot see a concurrent `set`.
 */
export interface Codec<T> {
  /** The media type of encoded values. Default: `application/octet-stream`. */
  readonly contentType?: string | undefined
  /** Converts a value to bytes. A string is stored as UTF-8. */
  encode(value: T): Uint8Array | string
  /** Converts stored bytes to a value. `stored` has the other fields of the sibling. */
  decode(bytes: Uint8Array, stored: Omit<Sibling<unknown>, 'value'>): T
}

/**
 * A built-in codec. All but `bytes` throw a `DecodeError` for a value that is compressed or that they could misread.
 *
 * - `json` (`application/json`) refuses what JSON would lose, such as `NaN`, bytes, a `Map` or an `Error`. It calls
 *   `toJSON`, so a `Date` becomes a string, and it leaves out undefined properties. A read rounds a number that has more
 *   digits than JavaScript keeps, so an `update` or a transaction that would write it back throws `bad-value`.
 * - `text` (`text/plain; charset=utf-8`) stores strings.
 * - `bytes` (`application/octet-stream`) stores a `Uint8Array`, and reads any value as a `Buffer`.
 * - `msgpack` (`application/msgpack`) also keeps bytes, `Date`, `NaN`, `Infinity` and a `bigint` of 64 bits. It
 *   reads a `Map` back as an object, and a `Set` as an array. It refuses invalid Unicode and a property `__proto__`.
 */
export type CodecName = 'json' | 'text' | 'bytes' | 'msgpack'

/** A [Standard Schema](https://standardschema.dev) whose input type is `T`, such as one of zod or valibot. */
export interface Schema<T> {
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => SchemaResult | PromiseLike<SchemaResult>
    readonly types?: { readonly input: T } | undefined
  }
}

export interface SchemaResult {
  readonly value?: unknown
  /** Undefined if the value is valid. */
  readonly issues?: readonly SchemaIssue[] | undefined
}

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** Resolves concurrent values. It gets two or more distinct values, oldest first. */
export type Merge<T> = (values: T[]) => T

/** The options of a handle. `r`, `w`, `sloppy`, `timeout` and `ttl` are defaults for the bucket's calls. */
export interface BucketOptions<T> extends Omit<CallOptions, 'signal'>, DecodeOptions {
  /** How values are converted to bytes. Default: `json`. */
  readonly codec?: CodecName | Codec<T> | undefined
  /**
   * Checks each value that is written or read, and gives the handle its input type. The handle stores and returns the
   * value itself, so defaults and transformations do not apply. A write throws `bad-value`, also if only the value that
   * the codec would read back is wrong, and a read throws a `DecodeError`. The error's `cause.issues` are the schema's.
   *
   * `add` and `setFields` check only the elements and fields that they are given. What a node computes, such as a sum
   * or a map after `removeFields`, is checked when it is read.
   */
  readonly schema?: Schema<T> | undefined
  /** Resolves siblings to one value. Without it, a read returns the newest value, and `update` throws. */
  readonly merge?: Merge<T> | undefined
  /**
   * Writes fail with `wrong-bucket-mode`, and change nothing, unless the bucket has this mode. Default: the mode that
   * the client last saw.
   */
  readonly expectConflict?: BucketSettings['conflict'] | undefined
  readonly ttl?: Duration | null | undefined
}

/** How a node carried out an operation. */
export interface Receipt {
  /** Set if the node answered from its local cache: the age of the answer in milliseconds. */
  readonly cached?: number
  readonly n: number
  readonly required: number
  readonly replied: number
  readonly hinted: number
  readonly durable: number
  readonly guarantee: 'strict' | 'sloppy' | 'eventual' | 'linearizable' | (string & {})
  /** The coordinator's name. */
  readonly node: string
  readonly ring: number
  /** On a delete: how many values it replaced. */
  readonly superseded?: number
}

/** One stored value of a key. */
export interface Sibling<T> {
  readonly value: T
  readonly version: string
  /** When the value was written. If it is the key's only value, the time may be rounded down to the second. */
  readonly timestamp: Date
  readonly contentType: string
  readonly contentEncoding: string | null
  readonly meta: Readonly<Record<string, string>>
  readonly expiresAt: Date | null
}

export interface Entry<T> {
  readonly key: string
  /** The merged value, or undefined if the key has none. */
  readonly value: T | undefined
  /** The distinct stored values, oldest first. Empty if the key has none. */
  readonly siblings: readonly Sibling<T>[]
  /**
   * The context that covers exactly these siblings; pass it to `set` or `delete` to replace them. Null if nothing is
   * known of the key.
   */
  readonly context: string | null
  /** The entity tag, without quotes. */
  readonly etag: string | null
  /** In an atomic bucket, a number that grows with every write of the key. Null elsewhere, and without a value. */
  readonly revision: number | null
  /** When the last sibling expires. */
  readonly expiresAt: Date | null
  /** The metadata of the newest sibling. */
  readonly meta: Readonly<Record<string, string>>
  readonly receipt: Receipt
}

/** An entry of a listing, which always has a value. */
export interface ListedEntry<T> extends Omit<Entry<T>, 'value' | 'receipt' | 'etag' | 'revision'> {
  readonly value: T
}

export interface Page<T> {
  /** The page's entries. Only the last page may have fewer entries and prefixes than `limit`. */
  readonly entries: ListedEntry<T>[]
  /** The beginnings of the keys that `delimiter` has left out, up to and including it. Empty without a delimiter. */
  readonly prefixes: string[]
  /** The cursor of the next page, valid in any client. Null on the last page, which may be empty. */
  readonly cursor: string | null
}

/** The latest state of a key that has changed. */
export type Change<T> =
  | (ListedEntry<T> & { readonly deleted: false })
  | { readonly key: string; readonly deleted: true; readonly value?: undefined }

export interface ChangePage<T> {
  readonly changes: readonly Change<T>[]
  /** The cursor of the next page, valid on any node. An empty page also advances it. */
  readonly cursor: string
  /** False once the consumer has caught up. */
  readonly more: boolean
}

/** The result of a `set`. `context`, `version` and `etag` are null if a later `set` replaced it before it was sent. */
export interface WriteResult {
  /** The context that covers this write and what it replaced. */
  readonly context: string | null
  readonly version: string | null
  /** The entity tag, without quotes. Null if the key has several values. */
  readonly etag: string | null
  /** The key's new revision. Null outside atomic buckets. */
  readonly revision: number | null
  /** Whether the key had no value. */
  readonly created: boolean
  /** How many values the key has now, as far as the replicas that answered know. */
  readonly siblings: number
  readonly receipt: Receipt
}

export type ChangeResult = Pick<WriteResult, 'context' | 'receipt'>

/** The elements of a set, or the names of a map's fields. */
export type Names<Name extends string = string> = readonly Name[] | ReadonlySet<Name>

export interface BucketSettings {
  readonly n: number
  readonly r: Level
  readonly w: Level
  readonly sloppy: boolean
  readonly conflict: 'siblings' | 'lww' | 'atomic' | 'counter' | 'set' | 'map'
  readonly durability: 'durable' | 'memory'
  readonly ttlSeconds: number | null
  readonly ttlJitter: number
  readonly eviction?: boolean
  readonly maxBytes?: number | null
  readonly staleWhileRevalidateSeconds?: number
  readonly negativeTtlSeconds?: number
  readonly localCacheMs?: number
  /** When values move to disk. A node leaves it out while it is `'auto'`, which moves them once memory runs short. */
  readonly values?: 'auto' | 'disk' | 'memory'
  /** Whether keys can be listed in byte order and by range. A node leaves it out while it is false. */
  readonly ordered?: boolean
  /** How long a consumer of the change feed may be away. A node leaves it out while it is 0, which means no feed. */
  readonly changesSeconds?: number
  /** Whether only a mirror may write, so that other writes fail with `standby`. A node leaves it out while it is false. */
  readonly standby?: boolean
  /** Beyond this size of all keys and values, writes fail with `bucket-full`. A node leaves it out while it is null. */
  readonly quotaBytes?: number | null
}

export interface BucketChanges extends Partial<
  Omit<
    BucketSettings,
    | 'ttlSeconds'
    | 'maxBytes'
    | 'staleWhileRevalidateSeconds'
    | 'negativeTtlSeconds'
    | 'localCacheMs'
    | 'changesSeconds'
    | 'quotaBytes'
  >
> {
  /** Settings to start from. */
  readonly preset?: 'sessions' | 'cache' | 'locks'
  /** The default TTL, such as `'10m'`; another name for `ttlSeconds`. */
  readonly ttl?: Duration | null
  readonly ttlSeconds?: Duration | null
  readonly maxBytes?: number | string | null
  readonly staleWhileRevalidateSeconds?: Duration
  readonly negativeTtlSeconds?: Duration
  readonly localCacheMs?: Duration
  readonly changesSeconds?: Duration
  readonly quotaBytes?: number | string | null
}

/** The settings that only a cache can have. */
type CacheSetting = 'maxBytes' | 'staleWhileRevalidateSeconds' | 'negativeTtlSeconds'

/** The settings of a bucket that is not a cache, apart from its mode. */
export type ModeSettings = Omit<BucketChanges, 'conflict' | 'eviction' | 'preset' | CacheSetting>

/** The settings of a cache. They override those of the preset `cache`. */
export type CacheSettings = Omit<BucketChanges, 'conflict' | 'eviction' | 'preset' | 'changesSeconds' | 'quotaBytes'>

export type AtomicSettings = Omit<ModeSettings, 'r' | 'w' | 'sloppy' | 'durability' | 'localCacheMs'>

export interface CreateBucketOptions extends WaitOptions {
  /**
   * Leaves the settings of an existing bucket as they are. Those that are fixed must still match. The mode must then be
   * given as `conflict`, and not by its alias `mode`.
   */
  readonly keepExisting?: boolean | undefined
}

export interface DeleteBucketOptions extends WaitOptions {
  /** Goes ahead while every key has a quorum. Absent members drop what they hold when they return. */
  readonly withoutAbsent?: boolean | undefined
}

export interface BucketInfo {
  readonly name: string
  readonly settings: BucketSettings
  /** False for a bucket that holds keys under the cluster's default settings. */
  readonly configured: boolean
}

export interface ListBucketsOptions extends WaitOptions {
  /** Also list buckets that hold keys but were never configured. */
  readonly all?: boolean | undefined
}

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'

export interface RequestOptions {
  /** One of the given URLs, or a member's name. Default: any node that is in reach. */
  readonly node?: string | undefined
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>> | undefined
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined
  /** How header values are sent and read. With `latin1`, each character is one byte. Default: `utf8`. */
  readonly headerEncoding?: 'utf8' | 'latin1' | undefined
  readonly body?: Uint8Array | string | undefined
  /** The time limit. A number is milliseconds; 0 means no limit. */
  readonly timeout?: Duration | undefined
  readonly signal?: AbortSignal | undefined
}

export interface NodeResponse {
  /** The URL of the node that answered. */
  readonly url: string
  readonly status: number
  /** Names are in lower case, and repeated headers are joined with commas. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Uint8Array
  text(): string
  json(): unknown
}
