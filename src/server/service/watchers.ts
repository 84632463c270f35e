// Watches of keys and readers of change feeds: the requests that stay open. They hold no admission slot, so their
// number has limits of its own. Each is authorized when it opens and again whenever the tokens change.
//
// Invariant: a watcher gets no callback after it has ended, whether by its owner, a revoked token or a drain.

import type { GetOutcome, WrongBucketMode } from '../../dynamo/coordinator/operations.ts'
import { asWritten } from '../../core/causality/touch.ts'
import type { NodeApi } from '../node/node.ts'
import type { Pass } from './allowance.ts'
import { checkNames, checkPrefix, checkRange, checkReady } from './checks.ts'
import { countChanges, countRequest } from './costs.ts'
import {
  CHANGES_CURSOR_CHARS_MAX,
  CHANGES_LIMIT_MAX,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  SHARDS_MAX,
  WATCHERS_MAX,
} from './limits.ts'
import { type MethodDeps, seal } from './methods.ts'
import {
  type BucketRequest,
  type ChangesPage,
  type ChangesResult,
  type FeedRequest,
  type WatchedState,
  type Rejected,
  rejected,
  type WatchRequest,
  type WatchResult,
} from './requests.ts'
import { type WatcherKind as Kind, WatcherPlaces } from './watcher-places.ts'

export type WatchersNode = Pick<NodeApi, 'watch' | 'changes'>

type OpenRequest = WatchRequest | FeedRequest

export interface Watcher {
  readonly type: 'open'
  /** The owner must eventually call this, and may call it more than once. */
  close(): void
}

export interface KeyWatcher extends Watcher {
  /** Gives the listener the result of a new read, even if nothing has changed. Call it only while the watcher is open. */
  readonly readAgain: () => void
  /** Counts a state that the client gets as one read. The states that a stream skips cost nothing. */
  readonly count: (state: WatchedState) => void
}

export interface Feed extends Watcher {
  /** Waits up to `waitMs` for a first change, but returns at once when the feed is closed. See `ChangesOptions`. */
  next(cursor: string | null, waitMs: number, lastEventId?: string | null): Promise<ChangesResult>
}

/** Called at most once, if the service ends a watcher. */
type OnEnd = (why: Rejected) => void

type ReadPage = (cursor: string | null, waitMs: number) => ReturnType<NodeApi['changes']>

interface Entry {
  readonly request: BucketRequest
  readonly end: OnEnd
}

const DRAINING = rejected('not-ready', 'the node is shutting down; go on through another node')

export class Watchers {
  readonly #node: WatchersNode
  readonly #deps: MethodDeps
  readonly #open: Record<Kind, Set<Entry>> = { watch: new Set(), changes: new Set() }
  readonly #waitingPlaces: WatcherPlaces
  /** Requests that do not wait have places of their own, which idle watchers cannot fill. */
  readonly #briefPlaces: WatcherPlaces
  /** The result for each outcome. All watchers of a key get the same outcome, so its context is sealed only once. */
  readonly #results = new WeakMap<GetOutcome, WatchResult>()
  /** The sealed changes of each page, which several consumers of a feed may share. */
  readonly #changes = new WeakMap<object, ChangesPage['changes']>()
  #isDraining = false

  constructor(node: WatchersNode, deps: MethodDeps) {
    this.#node = node
    this.#deps = deps
    const { watchersMax = WATCHERS_MAX } = deps.limits
    this.#waitingPlaces = new WatcherPlaces(watchersMax)
    this.#briefPlaces = new WatcherPlaces(watchersMax)
    deps.access.onTokens(() =>
      this.#endAll(({ principal, bucket }, operation) =>
        deps.access.authorize(principal, 'read', { operation, bucket }),
      ),
    )
  }

  get counts(): Readonly<Record<Kind, number>> {
    return { watch: this.#open.watch.size, changes: this.#open.changes.size }
  }

  /** The listener gets the key's state, never synchronously, and then each change or failure. See `NodeApi.watch`. */
  watch(
    request: WatchRequest,
    listener: (result: WatchResult) => void,
    onEnd: OnEnd,
  ): KeyWatcher | Rejected | WrongBucketMode {
    const { bucket, key } = request
    const refusal = this.#refusalOf('watch', request, checkNames(bucket, key))
    if (refusal !== null) return refusal
    const onOutcome = (outcome: GetOutcome): void => {
      let result = this.#results.get(outcome)
      if (result === undefined) {
        const isState = outcome.type === 'found' || outcome.type === 'not-found'
        this.#results.set(outcome, (result = isState ? this.#stateOf(bucket, key, outcome) : outcome))
      }
      listener(result)
    }
    let stop = this.#node.watch({ bucket, key }, onOutcome)
    const readAgain = (): void => {
      stop()
      stop = this.#node.watch({ bucket, key }, onOutcome)
    }
    const count = (state: WatchedState): void =>
      void countRequest(this.#deps, 'get', request, { bucket }, state.type === 'found' ? state.versions : undefined)
    return { type: 'open', readAgain, count, close: this.#add('watch', request, () => stop(), onEnd) }
  }

  follow(request: FeedRequest, onEnd: OnEnd = () => {}): Feed | Rejected | WrongBucketMode {
    const { principal, bucket, prefix = '', shard = null, skipsLost, hasRoomFor } = request
    const { limit = CHANGES_LIMIT_MAX, timeoutMs = OPERATION_TIMEOUT_MS } = request
    const invalid =
      checkNames(bucket) ??
      checkPrefix(prefix) ??
      checkRange('the limit', limit, CHANGES_LIMIT_MAX) ??
      checkRange('the timeout in milliseconds', timeoutMs, OPERATION_TIMEOUT_MS_MAX) ??
      (shard === null || isShard(shard) ? null : rejected('bad-option', `the shard must be ${SHARD_WANTED}`))
    const refusal = this.#refusalOf('changes', request, invalid)
    if (refusal !== null) return refusal
    const closed = new AbortController()
    /** The pass for the first page, which the front end has asked for. */
    let firstPass = principal.pass
    let hasMore = false
    const next: Feed['next'] = async (cursor, waitMs, lastEventId) => {
      if (cursor !== null && cursor.length > CHANGES_CURSOR_CHARS_MAX) return { type: 'bad-cursor' }
      const { signal } = closed
      const rate = this.#deps.access.rateOf(principal)
      const pass =
        firstPass ?? (rate && (await rate.waitToEnter({ kind: 'page', mayIdle: !hasMore }, () => !signal.aborted)))
      const options = { bucket, lastEventId, prefix, shard, timeoutMs, skipsLost, hasRoomFor, signal }
      const tenant = this.#deps.access.tenantOf(principal) ?? ''
      const pacing = rate && { tenant, workPerSecond: rate.feedWorkPerSecond }
      const keysMax = Math.min(limit, rate?.feedPageKeysMax ?? limit)
      const read: ReadPage = (from, ms) =>
        this.#node.changes({ ...options, cursor: from, limit: keysMax, waitMs: ms, pacing })
      const deposit = firstPass
      firstPass = undefined
      let outcome = await (deposit ? readFirstPage(read, cursor, waitMs, deposit) : read(cursor, waitMs))
      // A stream that is open is slowed instead of refused.
      while (outcome.type === 'no-turn' && deposit === undefined && !signal.aborted)
        outcome = await read(cursor, waitMs)
      const rejection = this.#deps.access.authorize(principal, 'read', { operation: 'changes', bucket })
      if (rejection !== null || this.#isDraining) return rejection ?? DRAINING
      if (outcome.type === 'no-turn') return noTurn(tenant)
      if (outcome.type !== 'changes') return outcome
      const charged = { ...request, principal: { ...principal, pass } }
      countChanges(countRequest(this.#deps, 'changes', charged, { bucket }), outcome.changes)
      pass?.end()
      hasMore = outcome.more
      const changes =
        this.#changes.get(outcome.changes) ??
        outcome.changes.map(({ key, outcome: read }) => ({ key, state: this.#stateOf(bucket, key, read) }))
      this.#changes.set(outcome.changes, changes)
      return { ...outcome, changes }
    }
    return { type: 'open', next, close: this.#add('changes', request, () => closed.abort(), onEnd) }
  }

  /** Ends all watchers, and refuses new ones. */
  drain(): void {
    this.#isDraining = true
    this.#endAll(() => DRAINING)
  }

  #refusalOf(kind: Kind, request: OpenRequest, invalid: Rejected | null): Rejected | WrongBucketMode | null {
    const { node, access } = this.#deps
    const { principal, bucket, expectConflict: expected } = request
    const rejection =
      access.authorize(principal, 'read', { operation: kind, bucket }) ??
      invalid ??
      (this.#isDraining ? DRAINING : checkReady(node))
    if (rejection !== null) return rejection
    const { settings, configured } = node.getBucket(bucket)
    if (expected !== undefined && expected !== settings.conflict)
      return { type: 'wrong-bucket-mode', expected, conflict: settings.conflict, configured }
    return this.#placesFor(request).refusalOf(kind, access.tenantOf(principal))
  }

  #placesFor({ isBrief }: OpenRequest): WatcherPlaces {
    return isBrief === true ? this.#briefPlaces : this.#waitingPlaces
  }

  /** Returns the function that closes the watcher. */
  #add(kind: Kind, request: OpenRequest, stop: () => void, onEnd: OnEnd): () => void {
    const places = this.#placesFor(request)
    const tenant = this.#deps.access.tenantOf(request.principal)
    places.take(kind, tenant)
    const close = (): void => {
      if (!this.#open[kind].delete(entry)) return
      places.release(kind, tenant)
      stop()
    }
    const end: OnEnd = (why) => {
      close()
      onEnd(why)
    }
    const entry = { request, end }
    this.#open[kind].add(entry)
    return close
  }

  #endAll(whyEnded: (request: BucketRequest, kind: Kind) => Rejected | null): void {
    for (const kind of ['watch', 'changes'] as const)
      for (const { request, end } of this.#open[kind]) {
        const why = whyEnded(request, kind)
        if (why !== null) end(why)
      }
  }

  #stateOf(bucket: string, key: string, read: Extract<GetOutcome, { type: WatchedState['type'] }>): WatchedState {
    const context = seal({ bucket, key }, read.context, this.#deps)
    return read.type === 'found' ? { ...read, versions: asWritten(read.versions), context } : { ...read, context }
  }
}

/** The first page of a token with a rate has a deposit, which must not be held while it waits for a change. */
async function readFirstPage(read: ReadPage, cursor: string | null, waitMs: number, pass: Pass): ReturnType<ReadPage> {
  const first = await read(cursor, 0)
  if (waitMs === 0 || first.type !== 'changes' || first.changes.length > 0 || first.more) return first
  pass.end()
  // A consumer without a cursor must start over, and not expire, if its bucket is cleared meanwhile.
  const later = await read(cursor === null ? null : first.cursor, waitMs)
  return later.type === 'no-turn' ? first : later
}

function noTurn(tenant: string): Rejected {
  return rejected(
    'too-many-watchers',
    `the token "${tenant}" has a rate, and its readers of change feeds need more than their share of this node's time; close some of them, use another node or retry`,
  )
}

export const SHARD_WANTED: string = `an index and a count of at most ${SHARDS_MAX}, from 0/4 to 3/4 for four shards`

export function isShard({ index, count }: NonNullable<FeedRequest['shard']>): boolean {
  return Number.isInteger(index) && Number.isInteger(count) && index >= 0 && index < count && count <= SHARDS_MAX
}
