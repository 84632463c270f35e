// The options and outcomes of a transaction.

import type { Content } from '../../../core/causality/version.ts'
import type {
  DeleteOutcome,
  Failure,
  GetOutcome,
  IncrementOutcome,
  KeyOptions,
  Precondition,
  PutOutcome,
  RetryOptions,
  TouchOutcome,
  WithReceipt,
} from '../../../dynamo/coordinator/operations.ts'
import { type Cells, isReading } from '../../key-commands/model/steps.ts'

declare module '../../../dynamo/coordinator/operations.ts' {
  interface Operations {
    /** Runs operations on several keys of an atomic bucket at one instant, or not at all. */
    transact(options: TransactOptions): Promise<TransactOutcome>
  }
}

/**
 * One operation on a key of an atomic bucket. Its fields are those of `PutOptions` and the other options. `check` only has a condition.
 */
export interface KeyOperation {
  readonly op: 'get' | 'check' | 'put' | 'delete' | 'touch' | 'increment'
  readonly key: string
  readonly precondition?: Precondition | undefined
  readonly content?: Content | undefined
  readonly by?: bigint | undefined
  readonly combines?: number | undefined
  readonly ttlMs?: number | null | undefined
  readonly expiresAtMs?: number | undefined
  readonly keepsTtl?: boolean | undefined
  readonly returnRepresentation?: boolean | undefined
  readonly ignoresContext?: boolean | undefined
}

/**
 * Gets the state of every key of its transaction, and returns those that it changes, by `applyStep`. It may run several
 * times, and on a state that never existed. Only its last run counts, and only if the outcome is `committed`.
 */
export type TransactionProgram = (cells: Cells, nowMs: number) => Promise<Cells>

/** A transaction with more keys is *wide*, and needs the feature `wideTransactions` on all members. */
export const NARROW_KEYS_MAX = 256

/** A transaction. `key` is the first of `keys` that it may lock, or else the first of all. */
export interface TransactOptions extends KeyOptions, RetryOptions {
  /** All keys of the transaction, sorted and without duplicates. */
  readonly keys: readonly string[]
  readonly ops: readonly KeyOperation[]
  /** Runs instead of `ops`. */
  readonly program?: TransactionProgram | undefined
  /** Whether `program` uses no stored value. The values are then not read, so their size does not matter. */
  readonly onlyOverwrites?: boolean | undefined
  /**
   * Whether the caller has another way to run a transaction that is too large. The transaction then gives up before its
   * first message if this node's own copies of its keys are too large, although those may be stale.
   */
  readonly hasFallback?: boolean | undefined
  /** The size of the keys and values that `program` was given to write, which a quota takes for its growth. */
  readonly argumentBytes?: number | undefined
  /** Whether `program` changes nothing, so that it needs no permission to write, and usually no locks. */
  readonly isReadOnly?: boolean | undefined
  /**
   * The keys that `program` only reads. They are never locked, but read at one instant while the others are. If that
   * fails, as when they keep changing, the program runs without them, and must then change nothing.
   */
  readonly unlockedKeys?: ReadonlySet<string> | undefined
  /** The time at the end of the timeout that is reserved for the commit. A lock acquired that late is of no use. */
  readonly commitMs?: number | undefined
  /** The limit on each value, and on all new values together. */
  readonly valueBytesMax: number
  /** In a full bucket: the one key that may be new. It may take what the other writes free and `extraBytes` more. */
  readonly exempt?: { readonly key: string; readonly extraBytes: number } | undefined
  /** At the bucket's ceiling: the keys whose lock is refused if it would create their register. */
  readonly storedOnly?: ReadonlySet<string> | undefined
}

export function mayWrite({
  ops,
  program,
  isReadOnly,
}: Pick<TransactOptions, 'ops' | 'program' | 'isReadOnly'>): boolean {
  return program === undefined ? !ops.every(isReading) : isReadOnly !== true
}

export interface Checked extends WithReceipt {
  readonly type: 'checked'
  /** Null if the key has no value. */
  readonly etag: string | null
}

export type OperationOutcome = GetOutcome | PutOutcome | DeleteOutcome | TouchOutcome | IncrementOutcome | Checked

export interface Committed<Result = OperationOutcome> extends WithReceipt {
  readonly type: 'committed'
  /** One for each operation. Null for a retry of a transaction that had committed. */
  readonly results: readonly Result[] | null
  /** The size of the values that a program was given. */
  readonly readBytes?: number
}

/** The operation at `index` failed, so nothing was written. */
export interface Aborted<Result = OperationOutcome> extends WithReceipt {
  readonly type: 'aborted'
  readonly index: number
  /** `precondition-failed`, `not-an-integer`, `integer-overflow`, or `not-found` for a touch. */
  readonly failure: Result
  /** Whether this repeats the outcome of an earlier attempt. The failure then lacks the key's ETag. */
  readonly isReplayed: boolean
}

/** Nothing was written. */
export interface TransactionTooLarge {
  readonly type: 'transaction-too-large'
  readonly detail: string
}

export type TransactOutcome = Committed | Aborted | TransactionTooLarge | Failure
