// Runs a GET, PUT or DELETE of one key as a sequence of steps: plan, read if needed, allocate a dot, write, and build
// one of the outcomes in `operations.ts`. This file determines which versions a write supersedes. A touch is passed on
// to `touching.ts`, and a lease holder's write to `lease-writing.ts`.
//
// Most GETs and PUTs take the fast path in `fast-path.ts`, and rarely need more.
//
// Invariant: the dot is allocated before anything is sent.

import { areDuplicateAttempts, isObsoleteAttempt, isTouchOfAttempt } from '../../core/causality/attempts.ts'
import { contentEncodingOf } from '../../core/causality/content-encoding.ts'
import { EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { Lease } from '../../core/causality/lease-token.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { isLive, originOf } from '../../core/causality/version.ts'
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
import { ExpiryRecorder } from './expiry-recorder.ts'
import { Explanation } from './explanation.ts'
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
import { type WriteAttempt, type StartedRequest, unknown, write } from './writing.ts'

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
    const plan = options.explain || options.context || options.spread ? null : batch.plan(options)
    if (plan === null || 'type' in plan) return null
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

  async get(options: GetOptions, inFlight: RequestsInFlight<ReadAnswer> | null = null): Promise<GetOutcome> {
    const started = this.#start(options, inFlight)
    if ('type' in started) return started
    if (options.salvage) return salvage(this.#deps, started.plan)
    const { explanation } = started
    const mustInclude = options.context?.seen ?? null
    const effective = await readUnderCurrentSettings(
      this.#deps,
      this.#reach,
      started.plan,
      unchanged,
      mustInclude,
      explanation,
      inFlight,
    )
    if (effective.found.type === 'context-not-reached' && effective.plan.settings.eviction) {
      // The context's versions may have been evicted. A miss is never stale, so report one, unless a fallback answered.
      if (effective.found.receipt.hinted === 0)
        return { ...effective.found, type: 'not-found', context: options.context ?? null }
    }
    if (effective.found.type !== 'read') return effective.found
    const { plan } = effective
    const recorded = this.#expiries.record(plan, effective.found)
    const found = recorded instanceof Promise ? await recorded : recorded
    const outcome: GetOutcome = isValueLost(found)
      ? { type: 'value-lost', receipt: readReceipt(plan, found) }
      : answerOf(plan, found, options.context)
    return explanation ? { ...outcome, explain: explanation.entries } : outcome
  }

  /** Returns the fast path for the call's writes, or null if they need full rounds. */
  writeFastPath(call: Call<'put'>, batch: RequestBatch): FastPath<Item> | null {
    const deps = this.#deps
    const { options } = call
    const { context = EMPTY_CONTEXT, precondition, idempotencyKey, lease, explain, returnRepresentation } = options
    if (idempotencyKey !== undefined || lease || explain || returnRepresentation || options.relaxesLimits) return null
    const plan =
      contentEncodingOf(options.content) !== undefined || !deps.replicas.full.isEmpty ? null : batch.plan(options)
    if (plan === null || 'type' in plan || plan.others !== null) return null
    if (context === 'latest' || precondition) return this.#fastPathAfterRead(call, batch, plan)
    return needsPreparing(deps, context) ? null : new WriteFastPath(deps, this.#reach, batch, plan, call, context)
  }

  /** A fast-path read, then a fast-path write under its context. Not for `lww`, which must also check the order. */
  #fastPathAfterRead(call: Call<'put'>, batch: RequestBatch, plan: KeyPlan): FastPath<Item> | null {
    const deps = this.#deps
    const { options } = call
    if (policyOf(plan.settings).ordersByTimestamp) return null
    const arrivals: HybridTime[] = []
    return new ReadFastPath(deps, batch, plan, call, {
      onStart: (at) => (arrivals[at] = this.#arrival()),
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

  async put(
    options: PutOptions,
    inFlight: RequestsInFlight<ReadAnswer> | null = null,
    since?: HybridTime,
  ): Promise<PutOutcome> {
    const started = this.#start(options, inFlight)
    if ('type' in started) return started
    const { content, context = EMPTY_CONTEXT, precondition, idempotencyKey } = options
    if (contentEncodingOf(content) !== undefined) {
      const members = this.#deps.membersBelow(LEVEL_OF.contentEncoding)
      const refusal = { type: 'upgrade-required', feature: 'storing a content encoding', members } as const
      if (members.length > 0) return { ...refusal, ...emptyResult(started.plan, started.plan.w) }
    }
    if (options.lease) return this.#putWithLease(started, options, options.lease)
    const arrivedAt = since ?? this.#arrival()
    if (context === 'latest' || precondition !== undefined || idempotencyKey !== undefined)
      return this.#putAfterRead(started, options, arrivedAt, inFlight)
    const lifetimeMs = this.#lifetimeMs(started.plan, options, arrivedAt)
    const draft = { content, context, token: null, arrivedAt, lifetimeMs, read: null }
    return this.#stored(started, options, await writeNewVersion(this.#deps, this.#reach, started, draft))
  }

  /** The read determines which versions the PUT supersedes, or finds the earlier attempt that it retries. */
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
    if (attempt)
      return this.#stored(started, options, await writeAgain(this.#deps, this.#reach, started, attempt, context))
    const draft = {
      content,
      context,
      token,
      arrivedAt,
      lifetimeMs: this.#lifetimeMs(started.plan, options, arrivedAt),
      read,
    }
    return this.#stored(started, options, await writeNewVersion(this.#deps, this.#reach, started, draft))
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

  async delete(options: DeleteOptions): Promise<DeleteOutcome> {
    const started = this.#start(options)
    if ('type' in started) return started
    if (options.lease) return this.#deleteWithLease(started, options.lease)
    const arrivedAt = this.#arrival()
    const { explanation } = started
    const given =
      options.context === undefined || options.context === 'latest' || options.precondition ? null : options.context
    const question = (plan: KeyPlan): KeyPlan =>
      baseReadPlan(given ? plan : byPrimaries(plan), this.#deps.clock.monotonic())
    const { plan, found } = await readUnderCurrentSettings(
      this.#deps,
      this.#reach,
      started.plan,
      question,
      null,
      explanation,
    )
    if (found.type !== 'read') return found
    const versions = shown(found)
    const failed = preconditionFails(options.precondition, versions, found.keyState.versions)
    if (failed)
      return {
        type: 'precondition-failed',
        etag: versions.length ? entityTag(versions) : null,
        receipt: readReceipt(plan, await this.#expiries.record(plan, found)),
        ...(explanation && { explain: explanation.entries }),
      }
    const context = given ?? contextOf(found.keyState)
    // A visible version also represents its duplicate attempts, and the client's context may name any of them. A
    // context that has seen a value covers its later touches too. In `lww`, the attempt that the context names may have
    // lost to another attempt; then only the idempotency token shows that both are the same write.
    const gone = found.keyState.versions.filter(
      (v) =>
        context.seen.has(v.dot) ||
        context.seen.has(originOf(v)) ||
        isObsoleteAttempt(v, context.tokenTombstones) ||
        isTouchOfAttempt(v, found.keyState.tokenTombstones, context.tokenTombstones),
    )
    const superseded = versions.filter((shown) =>
      gone.some((v) => v === shown || areDuplicateAttempts(v, shown)),
    ).length
    // After a miss in a bucket with eviction, a replica may still hold a value, or a lease holder may be about to write
    // one.
    const isMiss = plan.settings.eviction && versions.length === 0
    // No tombstone is needed if the context covers no live version and no dot that this read has not seen.
    if (!isMiss && superseded === 0 && context.seen.isSubsetOf(found.keyState.seen)) {
      const recorded = await this.#expiries.record(plan, found)
      const nowMs = msFromHybrid(this.#deps.hybrid.read(this.#deps.clock.now()))
      const made = recorded.keyState.versions.find((version) => !isLive(version, nowMs))
      if (made && (recorded.guarantee !== 'strict' || plan.w > plan.bucketW)) {
        // The existing tombstone may come from an attempt that missed W. Replicate it to W before reporting the delete.
        const again: WriteAttempt = { version: made, keyState: recorded.keyState, intent: 'repair' }
        const { result, effectivePlan } = await write(this.#deps, this.#reach, { plan, explanation }, again)
        if (result.verdict.state === 'lost') {
          const diagnostics = {
            receipt: writeReceipt(effectivePlan, result),
            ...(explanation && { explain: explanation.entries }),
          }
          return lost(effectivePlan, { ...result, verdict: unknown(result.verdict) }, diagnostics)
        }
      }
      const receipt = { ...readReceipt(plan, recorded), superseded: 0 }
      return {
        type: 'deleted',
        version: null,
        context: context.seen.isEmpty ? null : context,
        receipt,
        ...(explanation && { explain: explanation.entries }),
      }
    }
    const draft = { content: null, context, token: null, arrivedAt, lifetimeMs: null, read: found }
    const written = await writeNewVersion(this.#deps, this.#reach, { plan, explanation }, draft)
    if (written === 'context-too-large') return { type: written, ...emptyResult(plan, plan.w) }
    return deletedOutcome(started, written, superseded)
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
    return 'type' in plan ? plan : { plan, explanation: options.explain ? new Explanation(this.#deps.clock) : null }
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

function unchanged(plan: KeyPlan): KeyPlan {
  return plan
}
