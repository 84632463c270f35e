// Coordinates a GET, PUT or DELETE of one key (Dynamo, section 4.5). `node/dispatch.ts` first asks `readFastPath` or
// `writeFastPath`, and calls `get` or `put` for each operation that they decline.
//
// A write is planned, reads the key if it must, gets a dot, is sent to the replicas, and ends in one of the outcomes of
// `operations.ts`. Two questions choose among the four write paths: whether the write must read the key first, and
// whether it is usual enough for the fast path (`fast-path.ts`).
//
//   1. Fast write               A PUT with the client's context or none. `writeFastPath`, then `fast-write.ts`.
//   2. Fast read, fast write    A PUT with `latest` or a precondition, unless the bucket is `lww`.
//                               `#fastPathAfterRead`, then `fast-read.ts` and `fast-write.ts`.
//   3. Full write               A PUT like that of path 1 which the fast path declines, as when a primary is
//                               unreachable. `put`, then `new-version.ts`, `writing.ts` and `write-round.ts`.
//   4. Full read, full write    Any other PUT, such as one with an idempotency key, and every DELETE. `#putAfterRead`
//                               or `delete`, then `reading.ts`, and on as path 3. A touch (`touching.ts`) and a lease
//                               write (`lease-writing.ts`) also go this way, with their own reads and versions.
//
// With `latest` in place of a context, a client asks to supersede whatever the key holds.
//
// Path 3 is the write of the paper, so read it first. Paths 1 and 2 are shortcuts for 3 and 4, and hand over to them
// when a replica differs, refuses or is slow. A GET has two paths in the same way: `fast-read.ts`, and `get`.
//
// Invariant: the dot is allocated before anything is sent.

import { contentEncodingOf } from '../../core/causality/content-encoding.ts'
import { EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { Lease } from '../../core/causality/lease-token.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import { LEVEL_OF } from '../../core/feature-levels.ts'
import {
  contextOf,
  lost,
  emptyResult,
  isValueLost,
  preconditionFails,
  readReceipt,
  shown,
  answerOf,
  valuesOf,
  writeReceipt,
} from './answers.ts'
import type { RequestBatch } from './batch.ts'
import { type Call, optionsAt } from './calls.ts'
import { answer, type Eventually, type Item } from '../../core/receiver.ts'
import { alreadyDeleted, countSuperseded, givenContextOf, mayCoverUnread, tombstoneToReplicate } from './deleting.ts'
import { ExpiryRecorder } from './expiry-recorder.ts'
import { diagnosticsOf, Explanation } from './explanation.ts'
import { idempotencyTokenOf } from './idempotency.ts'
import { writeWithLease, writePlaceholder } from './lease-writing.ts'
import { lifetimeOf, needsPreparing, writeAgain, writeNewVersion, type WrittenVersion } from './new-version.ts'
import type { RequestsInFlight, FastPath } from './fast-path.ts'
import type {
  DeleteOptions,
  DeleteOutcome,
  Failure,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  IncrementOutcome,
  KeyOptions,
  PutOptions,
  PutOutcome,
  TouchOptions,
  TouchOutcome,
} from './operations.ts'
import { baseReadPlan, byPrimaries, type KeyPlan, startPlan } from './plan.ts'
import { readBase } from './put-base.ts'
import { QuorumReachability } from './quorum-reachability.ts'
import { ReadFastPath } from './fast-read.ts'
import { agreedResult, readUnderCurrentSettings } from './reading.ts'
import type { ReadAnswer } from './replica-answers.ts'
import { salvage } from './salvage.ts'
import type { TimestampDeps } from './timestamps.ts'
import { type TouchDeps, Touching } from './touching.ts'
import { WriteFastPath } from './fast-write.ts'
import { deletedOutcome, storedOutcome } from './write-outcomes.ts'
import { withUnknownOutcome } from './write-result.ts'
import { type StartedRequest, write } from './writing.ts'

export interface KeyCoordinatorDeps extends TimestampDeps, TouchDeps {
  /** How long to wait for links to come up before reporting that a quorum is unreachable. */
  readonly reachGraceMs: number
  /** The members whose feature level is lower than this. */
  readonly membersBelow: (level: number) => readonly string[]
}

export class KeyCoordinator {
  readonly #deps: KeyCoordinatorDeps
  readonly #reach: QuorumReachability
  readonly #expiries: ExpiryRecorder
  readonly #touching: Touching

  constructor(deps: KeyCoordinatorDeps) {
    this.#deps = deps
    this.#reach = new QuorumReachability(deps.replicas, deps.clock, deps.reachGraceMs)
    this.#expiries = new ExpiryRecorder(deps, this.#reach)
    this.#touching = new Touching(deps, this.#reach, this.#expiries)
  }

  /** Returns the fast path for the call's reads, or null if they need full rounds. */
  readFastPath(call: Call<'get'>, batch: RequestBatch): FastPath<Item> | null {
    const deps = this.#deps
    const { options } = call
    if (options.explain || options.context || options.spread) return null
    const plan = batch.plan(options)
    if ('type' in plan) return null
    return new ReadFastPath(deps, batch, plan, call, {
      quorum: plan.r,
      ofVotes: false,
      conclude: (at, keyState, nowMs, latestMs) => {
        const found = agreedResult(deps, plan, batch.startedAt, keyState, nowMs, latestMs)
        if (found === null || isValueLost(found)) return false
        call.resolve(options.ignoresContext ? valuesOf(plan, found) : answerOf(plan, found), at)
        return true
      },
      inFull: (at, inFlight) => answer(call, this.get(optionsAt(call, at), inFlight), at),
    })
  }

  /** A GET in full rounds. `inFlight` are the requests of the fast path, if it has handed the read over. */
  async get(options: GetOptions, inFlight: RequestsInFlight<ReadAnswer> | null = null): Promise<GetOutcome> {
    const started = this.#start(options, inFlight)
    if ('type' in started) return started
    if (options.salvage) return salvage(this.#deps, started.plan)
    const { explanation } = started
    const mustInclude = options.context?.seen ?? null
    const { plan, found: read } = await readUnderCurrentSettings(
      this.#deps,
      this.#reach,
      started.plan,
      unchanged,
      mustInclude,
      explanation,
      inFlight,
    )
    // The context's versions may have been evicted. A miss is never stale, so report one, unless a fallback answered.
    if (read.type === 'context-not-reached' && plan.settings.eviction && read.receipt.hinted === 0)
      return { ...read, type: 'not-found', context: options.context ?? null }
    if (read.type !== 'read') return read
    const recorded = this.#expiries.record(plan, read)
    const found = recorded instanceof Promise ? await recorded : recorded
    const outcome: GetOutcome = isValueLost(found)
      ? { type: 'value-lost', receipt: readReceipt(plan, found) }
      : answerOf(plan, found, options.context)
    return explanation ? { ...outcome, explain: explanation.entries } : outcome
  }

  /** Returns path 1 or 2 for the call's writes, or null if they need full rounds. */
  writeFastPath(call: Call<'put'>, batch: RequestBatch): FastPath<Item> | null {
    const deps = this.#deps
    const { options } = call
    const { context = EMPTY_CONTEXT, precondition } = options
    if (needsFullRound(options) || !deps.replicas.full.isEmpty) return null
    const plan = batch.plan(options)
    if ('type' in plan || plan.others !== null) return null
    if (context === 'latest' || precondition) return this.#fastPathAfterRead(call, batch, plan)
    if (needsPreparing(deps, context)) return null
    return new WriteFastPath(deps, this.#reach, batch, plan, call, context)
  }

  /**
   * Path 2: a fast-path read, then a fast-path write under its context. Not for `lww`, which must also check the order.
   */
  #fastPathAfterRead(call: Call<'put'>, batch: RequestBatch, plan: KeyPlan): FastPath<Item> | null {
    const deps = this.#deps
    const { options } = call
    if (policyOf(plan.settings).ordersByTimestamp) return null
    const arrivals: HybridTime[] = []
    return new ReadFastPath(deps, batch, plan, call, {
      onStart: (at) => {
        arrivals[at] = this.#arrival()
      },
      quorum: plan.r,
      ofVotes: false,
      conclude: (at, keyState, nowMs, latestMs) => {
        const found = agreedResult(deps, plan, batch.startedAt, keyState, nowMs, latestMs)
        if (found === null || preconditionFails(options.precondition, shown(found), keyState.versions)) return false
        const context = contextOf(keyState)
        if (needsPreparing(deps, context) || !deps.replicas.full.isEmpty) return false
        const writing = new WriteFastPath(deps, this.#reach, batch, plan, call, context)
        return writing.tryStart(call.items?.[at] ?? options, at, arrivals[at])
      },
      inFull: (at, inFlight) => answer(call, this.put(optionsAt(call, at), inFlight, arrivals[at]), at),
    })
  }

  /** Paths 3 and 4. If path 2 has handed its read over, it passes its requests and the write's arrival time. */
  async put(
    options: PutOptions,
    inFlight: RequestsInFlight<ReadAnswer> | null = null,
    arrivedEarlierAt?: HybridTime,
  ): Promise<PutOutcome> {
    const started = this.#start(options, inFlight)
    if ('type' in started) return started
    const { content, context = EMPTY_CONTEXT, precondition, idempotencyKey } = options
    const refusal = this.#encodingRefusal(started.plan, options)
    if (refusal) return refusal
    if (options.lease) return this.#putWithLease(started, options, options.lease)
    const arrivedAt = arrivedEarlierAt ?? this.#arrival()
    const mustReadFirst = context === 'latest' || precondition !== undefined || idempotencyKey !== undefined
    if (mustReadFirst) return this.#putAfterRead(started, options, arrivedAt, inFlight)
    const lifetimeMs = this.#lifetimeMs(started.plan, options, arrivedAt)
    const draft = { content, context, token: null, arrivedAt, lifetimeMs, read: null }
    const written = await writeNewVersion(this.#deps, this.#reach, started, draft)
    return this.#stored(started, options, written)
  }

  /** Refuses a value with a content encoding while some member could not store it. */
  #encodingRefusal(plan: KeyPlan, { content }: PutOptions): Failure | null {
    if (contentEncodingOf(content) === undefined) return null
    const members = this.#deps.membersBelow(LEVEL_OF.contentEncoding)
    if (members.length === 0) return null
    return { type: 'upgrade-required', feature: 'storing a content encoding', members, ...emptyResult(plan, plan.w) }
  }

  /** Path 4. The read determines which versions the PUT supersedes, or finds the earlier attempt that it retries. */
  async #putAfterRead(
    first: StartedRequest,
    options: PutOptions,
    arrivedAt: HybridTime,
    inFlight: RequestsInFlight<ReadAnswer> | null,
  ): Promise<PutOutcome> {
    const { bucket, key, content, context: given, precondition, idempotencyKey } = options
    const idempotencyToken =
      idempotencyKey === undefined ? null : idempotencyTokenOf(bucket, key, idempotencyKey, content)
    const request = { given, precondition, idempotencyToken, retry: options, inFlight }
    const base = await readBase(this.#deps, first, request, this.#reach, this.#expiries)
    if ('type' in base) return base
    const { started, attempt, context, token, read } = base
    if (attempt) {
      const repeated = await writeAgain(this.#deps, this.#reach, started, attempt, context)
      return this.#stored(started, options, repeated)
    }
    const lifetimeMs = this.#lifetimeMs(started.plan, options, arrivedAt)
    const draft = { content, context, token, arrivedAt, lifetimeMs, read }
    const written = await writeNewVersion(this.#deps, this.#reach, started, draft)
    return this.#stored(started, options, written)
  }

  #stored(
    started: StartedRequest,
    options: PutOptions,
    written: WrittenVersion | 'context-too-large',
  ): Eventually<PutOutcome> {
    return written === 'context-too-large'
      ? { type: written, ...emptyResult(started.plan, started.plan.w) }
      : storedOutcome(this.#deps, started, options, written)
  }

  /** Stores the placeholder that protects a lease from eviction marks (`lease-writing.ts`). */
  reserve(plan: KeyPlan, lease: Lease): Promise<Lease | undefined> {
    return writePlaceholder(this.#deps, this.#reach, plan, lease)
  }

  async #putWithLease(started: StartedRequest, options: PutOptions, lease: Lease): Promise<PutOutcome> {
    const lifetimeMs = this.#lifetimeMs(started.plan, options, this.#arrival())
    const written = await writeWithLease(this.#deps, this.#reach, started, {
      lease,
      content: options.content,
      lifetimeMs,
    })
    return 'type' in written ? written : storedOutcome(this.#deps, started, options, written)
  }

  async #deleteWithLease(started: StartedRequest, lease: Lease): Promise<DeleteOutcome> {
    const lifetimeMs = started.plan.settings.negativeTtlSeconds * 1000 || null
    const written = await writeWithLease(this.#deps, this.#reach, started, { lease, content: null, lifetimeMs })
    return 'type' in written ? written : deletedOutcome(started, written, written.hadLiveValue ? 1 : 0)
  }

  /** Path 4: reads the key, and writes a tombstone if there is anything to supersede. */
  async delete(options: DeleteOptions): Promise<DeleteOutcome> {
    const deps = this.#deps
    const reach = this.#reach
    const started = this.#start(options)
    if ('type' in started) return started
    if (options.lease) return this.#deleteWithLease(started, options.lease)
    const arrivedAt = this.#arrival()
    const { explanation } = started

    // Without a context from the client, the read decides what is deleted, so only primaries may answer it.
    const given = givenContextOf(options)
    const readPlanOf = (plan: KeyPlan): KeyPlan =>
      baseReadPlan(given ? plan : byPrimaries(plan), deps.clock.monotonic())
    const { plan, found } = await readUnderCurrentSettings(deps, reach, started.plan, readPlanOf, null, explanation)
    if (found.type !== 'read') return found
    const visible = shown(found)
    if (preconditionFails(options.precondition, visible, found.keyState.versions)) {
      const etag = visible.length > 0 ? entityTag(visible) : null
      const recorded = await this.#expiries.record(plan, found)
      return { type: 'precondition-failed', etag, ...diagnosticsOf(readReceipt(plan, recorded), explanation) }
    }

    const context = given ?? contextOf(found.keyState)
    const superseded = countSuperseded(found.keyState, visible, context)
    const needsTombstone = superseded > 0 || mayCoverUnread(plan, found.keyState, visible, context)
    if (needsTombstone) {
      const draft = { content: null, context, token: null, arrivedAt, lifetimeMs: null, read: found }
      const written = await writeNewVersion(deps, reach, { plan, explanation }, draft)
      if (written === 'context-too-large') return { type: written, ...emptyResult(plan, plan.w) }
      return deletedOutcome(started, written, superseded)
    }

    // There is nothing to delete. Before that is reported, an earlier expiry or tombstone must be on a quorum.
    const recorded = await this.#expiries.record(plan, found)
    const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
    const tombstone = tombstoneToReplicate(plan, recorded, nowMs)
    if (tombstone) {
      const { result, effectivePlan } = await write(deps, reach, { plan, explanation }, tombstone)
      if (result.verdict.state === 'lost') {
        const diagnostics = diagnosticsOf(writeReceipt(effectivePlan, result), explanation)
        return lost(effectivePlan, withUnknownOutcome(result), diagnostics)
      }
    }
    return alreadyDeleted(plan, recorded, context, explanation)
  }

  touch(options: TouchOptions): Promise<TouchOutcome> {
    const started = this.#start({ ...options, sloppy: false })
    return 'type' in started ? Promise.resolve(started) : this.#touching.touch(started, options, this.#arrival())
  }

  /** Buckets with plain values cannot count: concurrent increments would overwrite each other. */
  increment(options: IncrementOptions): Promise<IncrementOutcome> {
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return Promise.resolve(plan)
    const { conflict } = plan.settings
    return Promise.resolve({ type: 'increment-unsupported', conflict, ...emptyResult(plan, plan.w) })
  }

  // ── steps ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #start(options: KeyOptions, inFlight: RequestsInFlight<ReadAnswer> | null = null): StartedRequest | Failure {
    const plan = inFlight?.batch.plan(options) ?? startPlan(this.#deps, options)
    if ('type' in plan) return plan
    const explanation = options.explain ? new Explanation(this.#deps.clock) : null
    return { plan, explanation }
  }

  /** The arrival time orders a write among others, however long its preliminary read takes. */
  #arrival(): HybridTime {
    const { clock, clockBoundMs, hybrid } = this.#deps
    return hybrid.tick(clock.now(), 0, clockBoundMs)
  }

  #lifetimeMs({ settings }: KeyPlan, { ttlMs, expiresAtMs }: PutOptions, arrivedAt: HybridTime): number | null {
    return lifetimeOf(this.#deps, settings, ttlMs, expiresAtMs, arrivedAt)
  }
}

/** Whether the PUT uses a feature that the fast path lacks. */
function needsFullRound(options: PutOptions): boolean {
  const { idempotencyKey, lease, explain, returnRepresentation, relaxesLimits, content } = options
  if (idempotencyKey !== undefined || lease || explain || returnRepresentation || relaxesLimits) return true
  return contentEncodingOf(content) !== undefined
}

function unchanged(plan: KeyPlan): KeyPlan {
  return plan
}
