// The requests that `KvService` takes and the outcomes that it returns. They mirror the coordinator's, except that a
// causal context is the sealed token that a client holds, and that a request can be rejected before it reaches the
// coordinator.

import type { Method } from '../../dynamo/coordinator/calls.ts'
import type { Item } from '../../core/receiver.ts'
import type {
  Deleted,
  DeleteOptions,
  Failure,
  Found,
  GetOptions,
  IncrementOptions,
  IncrementOutcome,
  LeaseState,
  ListOptions,
  ListOutcome,
  NotFound,
  Page,
  PutOptions,
  Updated,
  UpdateOptions,
  RenewOutcome,
  Stored,
  Touched,
} from '../../dynamo/coordinator/operations.ts'
import type { SnapshotValue } from '../../extensions/snapshots/model/operations.ts'
import type {
  Aborted,
  Checked,
  Committed,
  TransactionProgram,
  TransactionTooLarge,
} from '../../extensions/atomic/model/operations.ts'
import type { ExecuteOutcome } from '../../extensions/key-commands/model/operations.ts'
import type { Step } from '../../extensions/key-commands/model/steps.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import type { Content } from '../../core/causality/version.ts'
import type { HandedDownName } from '../../support/key-options.ts'
import type { FirstWriteOutcome, NewBucketMode } from '../node/api.ts'
import type { NodeApi } from '../node/node.ts'
import type { Pass } from './allowance.ts'

/** The authenticated sender of a request. */
export interface Principal {
  /** The token's name when it was presented. Null if the client presented no valid token. */
  readonly name: string | null
  /** The hash of the valid token, `none` if there was no token, or `invalid`. */
  readonly credential: string
  /** The pass that the token's rate gave to this call. It decides whether the call is charged as a large one. */
  readonly pass?: Pass | undefined
}

/** The party that waits for an outcome. All operations of one batch have the same caller. */
export interface Caller {
  /** `half-closed`: it has closed its sending side, and may or may not still read. */
  readonly presence: 'connected' | 'half-closed' | 'gone'
  /** Its network address. */
  readonly address?: string | undefined
  /** When the caller's request began to arrive, in monotonic time. Absent if the caller sends several requests. */
  readonly arrivedAt?: number
  /** Whether it has asked that other callers go first. */
  readonly hasLowPriority?: boolean
  /** The number of the caller's running and waiting operations. Only admission control changes it, starting from 0. */
  operations: number
}

export interface BucketRequest {
  /** From `AccessControl.authenticate`. */
  readonly principal: Principal
  readonly bucket: string
  /** An operation that has to wait in a queue is dropped if its caller leaves. */
  readonly caller?: Caller | undefined
  /**
   * When the client stops waiting, in milliseconds since the epoch on this node's clock. It shortens the timeout, and a
   * request that would start later is rejected, because the client may have retried it elsewhere and written again
   * since.
   */
  readonly deadlineMs?: number | undefined
  /** The request is refused unless the bucket has this mode. */
  readonly expectConflict?: ConflictMode | undefined
}

/** Options that the service hands to the coordinator unchanged, and that `coordinator/operations.ts` describes. */
type HandedDown<Options, Names extends keyof Options> = { readonly [Name in Names]?: Options[Name] | undefined }

/** An option that is undefined takes the bucket's setting or the service's default. */
export interface KeyRequest
  extends
    BucketRequest,
    HandedDown<GetOptions & PutOptions, HandedDownName | 'relaxesLimits' | 'mirrorEpoch' | 'times' | 'salvage'> {
  readonly key: string
  readonly exceedsQuota?: boolean | undefined
  readonly timeoutMs?: number | undefined
  /** A W3C `traceparent` with its `tracestate` (`telemetry/trace-context.ts`), passed on to peers. */
  readonly trace?: string | null | undefined
  /** The token from an earlier outcome for this key. A write also accepts `latest`. */
  readonly context?: string | undefined
  /**
   * True if the request began to arrive before the front end started to drain. A draining node still serves such a
   * request.
   */
  readonly arrivedBeforeDrain?: boolean | undefined
  /** The protocol has no contexts, so none is sealed: the outcome's token is empty. */
  readonly ignoresContext?: boolean | undefined
  /**
   * Makes a `get` or `put` a request on several keys (`Call.items`). The request's own key and value are those of any
   * one item. Its other fields apply to every item, so it must have no context token, precondition, idempotency key,
   * lease token or content encoding.
   */
  readonly items?: readonly Item[] | undefined
}

export interface DeleteRequest
  extends
    KeyRequest,
    HandedDown<DeleteOptions, 'precondition' | 'idempotencyKey' | 'retryAgeMs' | 'combines' | 'hedgeGeneration'> {
  /** The text of a fence (`core/at-most-once/fence.ts`). */
  readonly fence?: string | undefined
  /** From a lease read. It makes a PUT a lease write, and a DELETE a negative entry. */
  readonly leaseToken?: string | undefined
}

export interface LeaseReadRequest extends KeyRequest {
  /** How long the caller would hold the lease. */
  readonly leaseMs: number
  /**
   * Called once if the read has to wait for another holder. Returns a signal that aborts when the caller has gone.
   * Without it, the read does not wait.
   */
  readonly beginWaiting?: (() => AbortSignal) | undefined
}

export interface RenewRequest extends KeyRequest {
  readonly leaseToken: string
  /** Counted from now. 0 releases the lease. */
  readonly leaseMs: number
}

/** `expiresAtMs` must be in the future. */
type Expiry = HandedDown<PutOptions, 'ttlMs' | 'expiresAtMs' | 'keepsTtl'>

export interface PutRequest extends DeleteRequest, Expiry {
  readonly content: Content
  /** How `content.bytes` is already encoded, such as `gzip`. `contentEncodingOf` reads it from a stored value. */
  readonly contentEncoding?: string | undefined
  /** Whether the outcome includes the versions that are live after the write. */
  readonly returnRepresentation?: boolean | undefined
}

/** A `ttlMs` of null removes the expiry. A request with neither that nor `expiresAtMs` is rejected. */
export interface TouchRequest extends DeleteRequest, Expiry {}

export interface IncrementRequest extends DeleteRequest, Expiry, Pick<IncrementOptions, 'by'> {}

/** A TTL replaces the key's expiry. Without one, the bucket's default applies only if the update creates the key. */
export type UpdateRequest = DeleteRequest & Expiry & Pick<UpdateOptions, 'add' | 'set' | 'remove'>

export interface ExecuteRequest extends KeyRequest, Pick<DeleteRequest, 'idempotencyKey'> {
  /** An `append` may limit the length further than the service does. The bucket's default TTL does not apply. */
  readonly steps: readonly Step[]
}

type OperationFields<Request> = Omit<Request, keyof BucketRequest>

/**
 * One operation, in the form of the single request of that name. Only its key, its operand, its expiry and its
 * precondition have an effect.
 */
export type TransactionOperation =
  | ({ readonly op: 'get' | 'check' | 'delete' } & OperationFields<DeleteRequest>)
  | ({ readonly op: 'put' } & OperationFields<PutRequest>)
  | ({ readonly op: 'touch' } & OperationFields<TouchRequest>)
  | ({ readonly op: 'increment' } & OperationFields<IncrementRequest>)

/** A transaction has either `ops`, or a `program` and its `keys`. */
export interface TransactRequest
  extends
    BucketRequest,
    Pick<KeyRequest, 'timeoutMs' | 'trace' | 'explain' | 'arrivedBeforeDrain'>,
    Pick<DeleteRequest, 'idempotencyKey' | 'retryAgeMs'> {
  readonly ops?: readonly TransactionOperation[]
  /** In any order. The program must itself keep each value within the limits. */
  readonly keys?: readonly string[]
  readonly program?: TransactionProgram
  /** See `TransactOptions`. */
  readonly onlyOverwrites?: boolean | undefined
  /** See `TransactOptions`. */
  readonly hasFallback?: boolean | undefined
  /** See `TransactOptions`. */
  readonly argumentBytes?: number | undefined
  /** See `TransactOptions`. */
  readonly commitMs?: number
  /** See `TransactOptions`. */
  readonly isReadOnly?: boolean | undefined
  /** See `TransactOptions`. They are among `keys`. */
  readonly unlockedKeys?: ReadonlySet<string> | undefined
}

/** The options that a listing hands down, unless they are undefined or false. */
export const LISTING_OPTIONS = [
  'r',
  'expectConflict',
  'fromOffset',
  'mayCount',
  'cursorPerKey',
  'wantsValues',
  'salvage',
  'forDeletion',
  'resizeRoom',
  'lines',
] as const

/** `fromOffset` must be below `LIST_OFFSETS`. */
export interface ListRequest extends BucketRequest, HandedDown<ListOptions, (typeof LISTING_OPTIONS)[number]> {
  readonly trace?: string | null | undefined
  readonly prefix?: string | undefined
  /** Undefined means hash order, or `asc` if there is a `start`, an `end` or a `delimiter`. */
  readonly order?: 'asc' | 'desc' | undefined
  /** The range includes `start` and excludes `end`, in both directions. Undefined or empty leaves that side open. */
  readonly start?: string | undefined
  readonly end?: string | undefined
  /** Undefined or empty lists every key as itself. */
  readonly delimiter?: string | undefined
  readonly limit?: number | undefined
  /** From the previous page. Undefined or empty starts at the beginning. */
  readonly cursor?: string | undefined
  /** The id of a snapshot, as of which the bucket is listed. */
  readonly snapshot?: string | undefined
  readonly timeoutMs?: number | undefined
}

export interface WatchRequest extends BucketRequest {
  readonly key: string
  /** Whether the request ends after one read, without waiting for a change. */
  readonly isBrief?: boolean
}

export interface FeedRequest extends BucketRequest, Pick<WatchRequest, 'isBrief'> {
  /** See `ChangesOptions`. */
  readonly skipsLost?: boolean
  readonly hasRoomFor?: (bytes: number) => boolean
  readonly prefix?: string | undefined
  /** The index counts from 0. */
  readonly shard?: { readonly index: number; readonly count: number } | undefined
  readonly limit?: number | undefined
  /** Applies to each step of reading a page, and not to the wait for changes. */
  readonly timeoutMs?: number | undefined
}

export type RejectReason =
  | 'unauthenticated'
  | 'forbidden'
  | 'bad-name'
  | 'bad-element'
  | 'name-too-long'
  | 'not-ready'
  | 'deadline-passed'
  | 'overloaded'
  | 'too-many-watchers'
  | 'bad-option'
  | 'bad-context'
  | 'bad-lease-token'
  | 'bad-metadata'
  | 'bad-encoding'
  | 'metadata-too-large'
  | 'value-too-large'
  | 'new-bucket'

/** Why a write to an unconfigured bucket is refused under `--new-buckets`. */
export interface FirstWriteRefusal {
  readonly bucket: string
  /** A mode that takes this write. */
  readonly suitable: string
  readonly outcome:
    | Exclude<FirstWriteOutcome, { readonly type: 'ready' }>
    /** The write expects `siblings`, but would create the bucket with this mode. */
    | { readonly type: 'other-mode'; readonly mode: NewBucketMode }
}

/** The request was not passed to the coordinator, so nothing was applied. */
export interface Rejected {
  readonly type: 'rejected'
  readonly reason: RejectReason
  /** A human-readable explanation. It names no header or command and does not repeat the client's input. */
  readonly detail: string
  /** With `bad-option`: set if the time of expiry is at fault. */
  readonly invalid?: 'expiry'
  /** With `deadline-passed`: this node's time. */
  readonly nowMs?: number
  /** In a transaction: the position of the operation that is at fault. */
  readonly index?: number
  /** With `new-bucket`. */
  readonly firstWrite?: FirstWriteRefusal
}

export function rejected(reason: RejectReason, detail: string): Rejected {
  return { type: 'rejected', reason, detail }
}

type WithToken<Outcome, Token> = Omit<Outcome, 'context'> & { readonly context: Token }

export type FoundResult = WithToken<Found, string>
/** `context` is null if no tombstone or expired version is known. */
export type NotFoundResult = WithToken<NotFound, string | null>
/** `context` is null if it is too large to seal. The write stands all the same. */
export type StoredResult = WithToken<Stored, string | null>
/** `context` is null if nothing is known of the key, or if it is too large to seal. */
export type DeletedResult = WithToken<Deleted, string | null>
/** `context` is null if it is too large to seal. */
export type TouchedResult = WithToken<Touched, string | null>

export type GetResult = FoundResult | NotFoundResult | Failure | Rejected
/** If a miss still has `wait`, the read gave up while another caller held the lease. */
export type LeaseResult = Omit<LeaseState, 'granted'> & { readonly token?: string }
export type LeaseReadResult = ((FoundResult | NotFoundResult) & { readonly lease: LeaseResult }) | Failure | Rejected
export type RenewResult = RenewOutcome | Rejected
export type PutResult = StoredResult | Failure | Rejected
export type DeleteResult = DeletedResult | Failure | Rejected
export type TouchResult = TouchedResult | NotFoundResult | Failure | Rejected
export type IncrementResult = IncrementOutcome | Rejected
export type UpdatedResult = WithToken<Updated, string | null>
export type UpdateResult = UpdatedResult | Failure | Rejected
export type ExecuteResult = ExecuteOutcome | Rejected
export type OperationResult = GetResult | PutResult | DeleteResult | TouchResult | IncrementResult | Checked
export type TransactResult =
  | Committed<OperationResult>
  | Aborted<OperationResult>
  | TransactionTooLarge
  | Failure
  | Rejected
/** A value as an item of a page shows it. */
export type ItemState = SnapshotValue & { readonly type: 'found'; readonly context: string | null }
export interface PageResult extends Omit<Page, 'found' | 'agreed'> {
  readonly found?: readonly ItemState[]
  readonly agreed?: readonly (GetResult | null)[]
}
export type ListResult = PageResult | Exclude<ListOutcome, Page> | Rejected

/** A context that is too large to seal is null here, because one such key must not stop a feed. */
export type WatchedState = WithToken<Found, string | null> | NotFoundResult
export type WatchResult = WatchedState | Failure

export interface ChangesPage {
  readonly type: 'changes'
  readonly changes: readonly { readonly key: string; readonly state: WatchedState }[]
  readonly lost?: readonly string[]
  readonly cursor: string
  readonly eventId?: string
  readonly more: boolean
}

export type ChangesFailure = Exclude<Awaited<ReturnType<NodeApi['changes']>>, { readonly type: 'changes' | 'no-turn' }>
export type ChangesResult = ChangesPage | ChangesFailure | Rejected

interface Signatures {
  get: [KeyRequest, GetResult]
  put: [PutRequest, PutResult]
  delete: [DeleteRequest, DeleteResult]
  touch: [TouchRequest, TouchResult]
  increment: [IncrementRequest, IncrementResult]
  update: [UpdateRequest, UpdateResult]
  /** Several steps on one key of an atomic bucket, as one linearizable write. */
  execute: [ExecuteRequest, ExecuteResult]
  /** Operations on several keys of an atomic bucket. */
  transact: [TransactRequest, TransactResult]
  /** One attempt; see `KvService.leaseRead`. */
  leaseRead: [LeaseReadRequest, LeaseReadResult]
  renewLease: [RenewRequest, RenewResult]
  list: [ListRequest, ListResult]
}

export type RequestOf<M extends Method> = Signatures[M][0]
export type ResultOf<M extends Method> = Signatures[M][1]
