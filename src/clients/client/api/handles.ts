// The handles that know their bucket's mode. At run time each is a `Bucket`; its type leaves out the calls that a node refuses
// in that mode, and the options that have no effect there.

import type { Bucket, Lock, Transaction } from './bucket-api.ts'
import type {
  AtomicSettings,
  BucketOptions,
  CacheSettings,
  CallOptions,
  ChangeOptions,
  ChangeResult,
  DecodeOptions,
  DeleteOptions,
  DeletePrefixOptions,
  Duration,
  Entry,
  GetManyOptions,
  ListedEntry,
  ListOptions,
  LockOptions,
  ModeSettings,
  Names,
  Page,
  PageOptions,
  SetEntry,
  SetOptions,
  TransactionOptions,
  UpdateOptions,
  ValueOptions,
  WaitOptions,
  WriteResult,
} from './types.ts'

/** The calls of every mode. A function that takes this type accepts any handle. */
export interface AnyBucket<T> extends Pick<
  Bucket<T>,
  | 'name'
  | 'get'
  | 'getEntry'
  | 'has'
  | 'getMany'
  | 'delete'
  | 'deleteMany'
  | 'deletePrefix'
  | 'clear'
  | 'keys'
  | 'entries'
  | 'page'
  | 'watch'
> {}

/** Keeps concurrent writes side by side, for the handle's `merge`. */
export interface SiblingsBucket<T> extends AnyBucket<T>, Pick<Bucket<T>, 'set' | 'setMany' | 'update' | 'changes'> {}

/** Keeps the write with the latest timestamp. */
export interface LwwBucket<T>
  extends AnyBucket<T>, Pick<Bucket<T>, 'set' | 'setMany' | 'update' | 'touch' | 'changes'> {}

/** An `lww` bucket with eviction. It has leases, and no change feed. */
export interface CacheBucket<T>
  extends AnyBucket<T>, Pick<Bucket<T>, 'set' | 'setMany' | 'update' | 'touch' | 'getOrCompute'> {}

/**
 * Counts every increment. A sum beyond 2^53 is read as a bigint instead of being rounded. An increment gets 503 if the
 * only reachable primaries are being rebuilt. Until a node has noticed a silent network partition, writes to counters,
 * sets and maps may fail as `unknown`.
 */
export interface CounterBucket
  extends Omit<AnyBucket<number>, 'delete'>, Pick<Bucket<number>, 'increment' | 'changes'> {
  /** Removes the increments that a read finds. Returns whether there was a value. */
  delete(key: string, options?: Omit<DeleteOptions, 'context'>): Promise<boolean>
}

/** Holds sets of strings, which merge element by element. */
export interface SetBucket<Element extends string = string>
  extends AnyBucket<Element[]>, Pick<Bucket<Element[]>, 'remove' | 'changes'> {
  /** Adds elements. */
  add(key: string, elements: Names<Element>, options?: ChangeOptions): Promise<ChangeResult>
}

/** Holds objects, which merge field by field. A key has only the fields that were set, so declare the others optional. */
export interface MapBucket<T> extends AnyBucket<T>, Pick<Bucket<T>, 'setFields' | 'removeFields' | 'changes'> {}

/**
 * The options of a call in an atomic bucket. An atomic key always needs a majority and has no siblings, so quorums and
 * contexts have no effect on it.
 */
export type AtomicOptions<Options> = Omit<Options, 'r' | 'w' | 'sloppy' | 'context'>

/** A bucket in which every operation on a key is linearizable. */
export interface AtomicBucket<T> extends Pick<Bucket<T>, 'name' | 'clear' | 'watch' | 'changes'> {
  get(key: string, options?: WaitOptions): Promise<T | undefined>
  /** Returns the value as type `V`, as `Transaction.get` does. The type is not checked at run time. */
  get<V>(key: string, options?: WaitOptions): Promise<V | undefined>
  get(key: string, options?: WaitOptions): Promise<T | undefined>
  /** Returns an entry also for a key without a value. Its `etag` is the condition for a compare-and-set. */
  getEntry(key: string, options?: WaitOptions): Promise<Entry<T>>
  /** Returns whether the key has a value, without decoding it. */
  has(key: string, options?: WaitOptions): Promise<boolean>
  /** Returns the values in the order of the keys. Only a transaction reads them at one instant. */
  getMany(keys: Iterable<string>, options?: AtomicOptions<GetManyOptions>): Promise<(T | undefined)[]>
  getMany<V>(keys: Iterable<string>, options?: AtomicOptions<GetManyOptions>): Promise<(V | undefined)[]>
  getMany(keys: Iterable<string>, options?: AtomicOptions<GetManyOptions>): Promise<(T | undefined)[]>
  /** Replaces what is stored. */
  set(key: string, value: T, options?: AtomicOptions<SetOptions>): Promise<WriteResult>
  /** Sets each key on its own; `transaction` sets several at one instant. An entry's own options override the common ones. */
  setMany(
    entries: Iterable<SetEntry<T, AtomicOptions<SetOptions>>>,
    options?: AtomicOptions<SetOptions>,
  ): Promise<WriteResult[]>
  // Also accepts an object. The overload above is needed to infer tuples in `keys.map(…)` if `T` is unknown.
  setMany(
    entries: Iterable<SetEntry<T, AtomicOptions<SetOptions>>> | Readonly<Record<string, T>>,
    options?: AtomicOptions<SetOptions>,
  ): Promise<WriteResult[]>
  /** A compare-and-set: `change` runs again if another write came first. Returns the new value. */
  update(
    key: string,
    change: (value: T | undefined, entry: Entry<T>) => T | PromiseLike<T>,
    options?: AtomicOptions<UpdateOptions>,
  ): Promise<T>
  /**
   * Runs `body` on several keys, and returns its result. Its writes take effect at one instant, or not at all if it throws.
   * It runs again if a key that it read has changed, until the timeout, so it must have no other effects.
   */
  transaction<R>(body: (tx: Transaction<T>) => R | PromiseLike<R>, options?: TransactionOptions): Promise<R>
  /** Stores the value if the key has none. Returns true for exactly one caller. */
  create(key: string, value: T, options?: AtomicOptions<ValueOptions>): Promise<boolean>
  /** Waits until this caller alone holds the key. The lock renews itself and is not reentrant. */
  lock(key: string, options?: AtomicOptions<LockOptions>): Promise<Lock>
  /** Deletes the key, and returns whether it had a value. */
  delete(key: string, options?: AtomicOptions<DeleteOptions>): Promise<boolean>
  /** Deletes each key on its own. Returns whether each had a value, in the order of the keys. */
  deleteMany(keys: Iterable<string>, options?: WaitOptions): Promise<boolean[]>
  /**
   * Deletes the keys that begin with `prefix`, which cannot be empty, and returns their number. It is not atomic: after
   * a failure the error's `deleted` says how far it got, and another call deletes the rest. It deletes held locks too,
   * but spares the records of transactions.
   */
  deletePrefix(prefix: string, options?: AtomicOptions<DeletePrefixOptions>): Promise<number>
  /** Changes only the expiry. Returns whether there was a value. */
  touch(key: string, ttl: Duration | null, options?: WaitOptions): Promise<boolean>
  /**
   * Adds `by` (default 1), exactly once however often it is retried, and returns the sum. A sum beyond 2^53 is returned as
   * a bigint instead of being rounded.
   */
  increment(key: string, by?: number, options?: AtomicOptions<ChangeOptions>): Promise<number>
  increment(key: string, by: bigint, options?: AtomicOptions<ChangeOptions>): Promise<bigint>
  /** Lists keys, in no useful order unless `order` is given. A listing is not a snapshot. */
  keys(options?: Omit<AtomicOptions<ListOptions>, 'onDecodeError'>): AsyncIterableIterator<string>
  entries(options?: AtomicOptions<ListOptions>): AsyncIterableIterator<ListedEntry<T>>
  /** Returns one page of entries, and the cursor of the next. */
  page(options?: AtomicOptions<PageOptions>): Promise<Page<T>>
}

/**
 * The options for opening a bucket. `r`, `w`, `sloppy`, `timeout` and `ttl` are defaults for the handle's calls.
 * `timeout` and `signal` also limit the opening.
 */
export interface OpenOptions<Settings = ModeSettings>
  extends CallOptions, DecodeOptions, Pick<BucketOptions<unknown>, 'ttl'> {
  /** The settings with which the bucket is created. A configured bucket keeps its own. */
  readonly settings?: Settings | undefined
}

export interface DataTypeOptions<T> extends OpenOptions, Pick<BucketOptions<T>, 'schema'> {}

export interface SiblingsBucketOptions<T> extends OpenOptions, Pick<BucketOptions<T>, 'codec' | 'merge' | 'schema'> {}

export interface LwwBucketOptions<T> extends OpenOptions, Pick<BucketOptions<T>, 'codec' | 'schema'> {}

export interface CacheBucketOptions<T> extends OpenOptions<CacheSettings>, Pick<BucketOptions<T>, 'codec' | 'schema'> {}

export interface AtomicBucketOptions<T>
  extends AtomicOptions<OpenOptions<AtomicSettings>>, Pick<BucketOptions<T>, 'codec' | 'schema'> {}
