// The operations on counters, sets and maps, as pure steps from one state to the next. `key-writer.ts` runs them.

import { growsTooMuch } from '../../core/quota.ts'
import type { Window } from '../../dynamo/coordinator/at-most-once/paused-writes.ts'
import { idempotencyTokenOf, writeNumberIn } from '../../dynamo/coordinator/at-most-once/idempotency.ts'
import type { DeleteOptions, IncrementOptions, UpdateOptions } from '../../dynamo/coordinator/operations.ts'
import { isInt64 } from '../key-commands/model/steps.ts'
import type { Actor } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { NO_META } from '../../core/causality/version.ts'
import type { IdempotencyToken } from '../../core/at-most-once/tokens.ts'
import { COMBINED_UPDATE_BYTES_MAX } from '../../core/combined-writes.ts'
import {
  type Carrier,
  change,
  type Collection,
  COLLECTION_BYTES_MAX,
  ELEMENTS_MAX,
  MAP,
  recall,
  remember,
  removesOrReplaces,
  SET,
  sizeOf,
  UPDATES_REMEMBERED,
} from './model/collection.ts'
import { COUNTER, type Counter, inheritingFloors, keptFromMsOf, valueOf } from './model/counter.ts'
import type { DataType } from './model/data-type.ts'
import { floorsIn, isBareFloor } from './model/floors.ts'
import {
  add,
  attemptsWith,
  compact,
  INCREMENTS_REMEMBERED,
  mayHaveForgotten,
  settle,
  type Settlement,
} from './model/tally.ts'
import { NONE_RETIRED } from '../../core/causality/actor.ts'
import { GROWTH_MAX } from '../../support/protocol/bounds.ts'

/** A data type, together with the steps that the coordinator applies to its state before each write. */
export interface Kind<State> extends DataType<State> {
  readonly name: 'counter' | 'set' | 'map'
  /** How many edits may share a write. Each takes time in proportion to the state, without yielding. */
  readonly editsPerWrite: number
  /**
   * Runs before the edits. `seen` is the read's dot set, and `ownsShare` says that the state includes this node's own
   * record.
   */
  readonly prepare: (state: State, seen: DotSet, write: Carrier, ownsShare: boolean) => State
  /**
   * The time to store as that of the state's latest removal (`model/data-type.ts`), or 0 if nothing of the state must
   * outlive its expiry. `earlierMs` is that time in the key's history.
   */
  readonly removedAtMsOf: (state: State, earlierMs: number, followsExpiry: boolean) => number
  /** Adds what the edits must know of an expired state that the write spares (`model/expiry.ts`). */
  readonly besideSpared?: (state: State, spared: State) => State
}

export type EditRefusal =
  | { readonly type: 'idempotency-mismatch' | 'integer-overflow' | 'retry-too-old' | 'bucket-full' }
  | { readonly type: 'collection-too-large'; readonly elements: number; readonly bytes: number }

export interface Edit<State> {
  /**
   * Whether the state remembers this idempotency key: `same` for an earlier attempt of this operation, `other` for a
   * different operation.
   */
  readonly recall: (state: State, write: Carrier) => 'same' | 'other' | null
  /** Applies the edit. `exists` says whether the key has a value, before the edit and after it. */
  readonly apply: (state: State, write: Carrier, exists: boolean) => { state: State; exists: boolean } | EditRefusal
  /** Whether the edit may remove or replace a part of this state. */
  readonly removesFrom: (state: State) => boolean
  /** The idempotent operations of this kind that the state remembers. Absent if the edit takes no idempotency key. */
  readonly windowOf?: (state: State) => Window
  /**
   * Whether the edit fails if the read before it fails. Other edits proceed with whatever state is known, even an empty
   * one.
   */
  readonly needsRead: boolean
  /** Whether the edit adds to this node's share of a counter. */
  readonly ownsShare: boolean
  /** Whether the edit needs the record of a primary replica that is not bootstrapping, to see its client's floor. */
  readonly needsFloors: boolean
  /** Whether a TTL in the request also applies to a key that exists. */
  readonly renewsExpiry: boolean
  /** Whether no client has asked for the edit, which only joins the key's siblings (`core/causality/joins.ts`). */
  readonly isJoin?: true
}

export const COUNTERS: Kind<Counter> = {
  ...COUNTER,
  name: 'counter',
  editsPerWrite: 128,
  removedAtMsOf: keptFromMsOf,
  besideSpared: inheritingFloors,
  prepare: ({ added, deleted }, seen, write, ownsShare) => ({
    added: compact(added, seen.retired, msOf(write), ownsShare ? write.dot : null),
    deleted: compact(deleted, NONE_RETIRED, msOf(write), null),
  }),
}

// Adds the read's dots. With only the state's own dots, `seen` would have a gap for every write to another key of the
// partition.
const widen = (state: Collection, seen: DotSet): Collection => ({ ...state, seen: state.seen.union(seen) })
// A state that was built after an expiry lacks the expired elements, so it counts as having removals. They need not be kept
// beyond its own expiry.
const removedAtMsOf = (_: Collection, earlierMs: number, followsExpiry: boolean): number =>
  Math.max(earlierMs, Number(followsExpiry))
const COLLECTIONS = { editsPerWrite: 32, prepare: widen, removedAtMsOf }
export const SETS: Kind<Collection> = { ...SET, ...COLLECTIONS, name: 'set' }
export const MAPS: Kind<Collection> = { ...MAP, ...COLLECTIONS, name: 'map' }

/**
 * The edit of an increment. `firstSentMs` is set for a retry: the earliest time at which a node may have applied its
 * first attempt. `settlement` is the result of a survey, which the increment's write also applies.
 */
export function incrementing(
  options: IncrementOptions,
  firstSentMs: number | null,
  settlement: Settlement | null,
): Edit<Counter> {
  const { by, idempotencyKey } = options
  const numbered = idempotencyKey === undefined ? undefined : writeNumberIn(idempotencyKey)
  const token = tokenOf(options, '')?.id ?? null
  return {
    needsRead: false,
    ownsShare: true,
    needsFloors: numbered !== undefined,
    renewsExpiry: false,
    removesFrom: () => false,
    windowOf: ({ added }) => {
      // A bare floor is from before an expiry, and would pass for proof that there has been none.
      const timesMs = added.attempts.filter((one) => !one.isDuplicate && !isBareFloor(one)).map(({ atMs }) => atMs)
      return { timesMs, lengthMax: INCREMENTS_REMEMBERED, forgottenUpToMs: added.forgottenUpToMs, endsWithValue: true }
    },
    recall: ({ added }, write) => {
      const attempts = token === null ? [] : attemptsWith(added, token, msOf(write))
      if (attempts.length === 0) return null
      return attempts.some(({ amount }) => amount === by) ? 'same' : 'other'
    },
    apply: (counter, write) => {
      const isLateCopy = numbered && numbered.number < (floorsIn(counter.added.attempts).get(numbered.client) ?? 0)
      if (isLateCopy) return { type: 'retry-too-old' }
      const isRetry = token !== null && firstSentMs !== null
      if (isRetry && mayHaveForgotten(counter.added, firstSentMs, msOf(write))) return { type: 'retry-too-old' }
      const sum = valueOf(counter) + by
      // Concurrent increments may together have overflowed. An increment towards the valid range is still allowed.
      const isInRange = isInt64(options.relaxesLimits ? sum / BigInt(GROWTH_MAX) : sum)
      const movesAwayFromZero = sum > 0n ? by > 0n : by < 0n
      if (!isInRange && movesAwayFromZero) return { type: 'integer-overflow' }
      const settled = settlement ? settle(counter.added, settlement, msOf(write)) : counter.added
      // A client's first write is often its only one, so its number would not help to drop attempts.
      const isWorthKeeping = numbered !== undefined && numbered.number > 1
      const added = add(settled, write.dot, by, token, msOf(write), isRetry, isWorthKeeping ? numbered : null)
      return { state: { ...counter, added }, exists: true }
    },
  }
}

export function updating(options: UpdateOptions): Edit<Collection> {
  const { remove, set, add: elements = [], growthBytesMax } = options
  const put = set ?? elements.map((element) => [element, ''] as const)
  const token = tokenOf(options, JSON.stringify([put, remove]))
  const isBackdated = set !== undefined && options.timestamp !== undefined
  const changes = { put, remove: remove.filter((name) => options.context?.spares?.(name) !== true), isBackdated }
  // An empty `add` or `set` creates the key, unless the update also removes something.
  const namesAdditions = (set ?? options.add) !== undefined
  const onlyRemoves = put.length === 0 && (remove.length > 0 || !namesAdditions)
  return {
    needsRead: remove.length > 0 || onlyRemoves || isBackdated || growthBytesMax !== undefined,
    ownsShare: false,
    needsFloors: false,
    renewsExpiry: true,
    removesFrom: (state) => removesOrReplaces(state, changes),
    windowOf: ({ updates }) => {
      const timesMs = updates.map(({ timestamp }) => msFromHybrid(timestamp))
      return { timesMs, lengthMax: UPDATES_REMEMBERED, endsWithValue: true }
    },
    recall: (state, { timestamp }) => token && recall(state, token, timestamp),
    apply: (before, write, exists) => {
      if (!exists && onlyRemoves) return { state: before, exists }
      const state = change(before, changes, write, options.context?.seen ?? null)
      const size = sizeOf(state)
      if (growthBytesMax !== undefined) {
        const mayCreate = options.exceedsQuota === 'small' && growthBytesMax > 0
        const growth = { isNewKey: !exists && !mayCreate, bytes: size.bytes - sizeOf(before).bytes }
        if (growsTooMuch(growth, growthBytesMax)) return { type: 'bucket-full' }
      }
      // Concurrent updates may have exceeded a limit together. Only growth is refused.
      const allowance = options.relaxesLimits ? GROWTH_MAX : 1
      const exceeds = (measure: 'elements' | 'bytes', most: number): boolean =>
        size[measure] > most * allowance && size[measure] > sizeOf(before)[measure]
      if (exceeds('elements', ELEMENTS_MAX) || exceeds('bytes', COLLECTION_BYTES_MAX))
        return { type: 'collection-too-large', ...size }
      const isCombinedSet = options.combines !== undefined && set !== undefined
      if (isCombinedSet && sizeOf(before).bytes > COLLECTION_BYTES_MAX - COMBINED_UPDATE_BYTES_MAX)
        return { type: 'collection-too-large', ...size }
      return { state: token ? remember(state, token, write.timestamp) : state, exists: true }
    },
  }
}

export function deleting<State>(kind: Kind<State>, { context, precondition }: DeleteOptions): Edit<State> {
  const scope = typeof context === 'object' && precondition === undefined ? context : null
  return {
    needsRead: true,
    ownsShare: false,
    needsFloors: false,
    renewsExpiry: false,
    removesFrom: () => true,
    recall: () => null,
    apply: (before, _write, exists) => {
      if (!exists) return { state: before, exists }
      const state = kind.clear(before, scope?.seen ?? null, scope?.spares)
      return { state, exists: !kind.isCleared(state) }
    },
  }
}

/** Changes nothing, so that its write only replaces the key's siblings with their join. */
export function joining<State>(): Edit<State> {
  return {
    isJoin: true,
    needsRead: true,
    ownsShare: false,
    needsFloors: false,
    renewsExpiry: false,
    removesFrom: () => false,
    recall: () => null,
    apply: (state, _write, exists) => ({ state, exists }),
  }
}

/** The actor that must be retired to bring the counter down to `most` shares. Null if it has no more than that. */
export function actorToRetire({ added: { shares } }: Counter, most: number): Actor | null {
  return shares.at(-most - 1)?.id.actor ?? null
}

function tokenOf(
  { bucket, key, idempotencyKey }: IncrementOptions | UpdateOptions,
  body: string,
): IdempotencyToken | null {
  if (idempotencyKey === undefined) return null
  return idempotencyTokenOf(bucket, key, idempotencyKey, { contentType: '', meta: NO_META, bytes: Buffer.from(body) })
}

function msOf({ timestamp }: Carrier): number {
  return Math.floor(msFromHybrid(timestamp))
}
