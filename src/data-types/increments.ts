// Gets a counter incremented from any node. Only a primary replica has a share, because it alone is sure to hold its own
// earlier writes, so every other node forwards the increment to one.
//
// Invariant: an increment goes to a second primary only if the first certainly applied nothing. An idempotency key does
// not make it safe: the two primaries may stay apart until one of them has forgotten it.

import { heldSince } from '../coordinator/held-up.ts'
import { PAUSE_MS_MIN } from '../coordinator/pauses.ts'
import type { Failure, IncrementOptions, IncrementOutcome } from '../coordinator/operations.ts'
import { type Plan, planAgain, startPlan } from '../coordinator/plan.ts'
import type { Loss } from '../coordinator/replica-answers.ts'
import type { Actor } from '../core/causality/dot.ts'
import { type Counter, valueOf } from '../core/data-types/counter.ts'
import { isMarker } from '../core/data-types/data-type.ts'
import { sleep } from '../ports/clock.ts'
import { type IncrementReply, type IncrementRequest, VERDICTS } from '../protocol/increment-messages.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { actorToRetire, incrementing } from './edits.ts'
import { type KeyWriter, type KeyWriterDeps, unanswered } from './key-writer.ts'

export interface IncrementDeps extends KeyWriterDeps {
  /** Asks for actor epochs to end until this actor is retired. */
  readonly wantRetired: (actor: Actor) => void
}

const PAUSE_MS = 25
/** A primary gives up this much earlier than its caller, so that the caller learns whether anything was applied. */
const REPLY_MS_MAX = 100
/** Well below a link's `inboundMax`: a link that stops reading would also hold back the writes that increments wait for. */
const FORWARDED_MAX = 1024
/** An actor is retired after four epochs, so this many shares per primary replica cannot be avoided. */
const SHARES_PER_PRIMARY = 4
const HELD_UP_LEVEL = 2

export class Increments {
  readonly #deps: IncrementDeps
  readonly #writer: KeyWriter<Counter>
  #forwarded = 0

  constructor(deps: IncrementDeps, writer: KeyWriter<Counter>) {
    this.#deps = deps
    this.#writer = writer
  }

  async increment(first: Plan, options: IncrementOptions): Promise<IncrementOutcome> {
    const { clock, clusterView, reachGraceMs, replicas } = this.#deps
    const startedAt = clock.monotonic()
    const givesUpAt = Math.min(first.deadlineAt, clock.monotonic() + reachGraceMs)
    let mayApply = false
    let attempt = options
    for (let plan = first; ; plan = planAgain(plan, clusterView())) {
      const { self, primaries, deadlineAt } = plan
      const answers = new Map(primaries.map((node) => [node, 'unreachable']))
      let failure: Failure | null = null
      for (const member of primaries.toSorted((a, b) => Number(b === self) - Number(a === self))) {
        if (!replicas.reachable(member) || clock.monotonic() >= deadlineAt) continue
        const askedAt = clock.monotonic()
        if (options.retryAgeMs)
          attempt = { ...attempt, retryAgeMs: options.retryAgeMs + Math.ceil(askedAt - startedAt) }
        const answer = await (member === self ? this.#here(plan, attempt) : this.#forward(member, plan, attempt))
        if (answer.type === 'failed' || answer.type === 'unreachable' || answer.type === 'refused') {
          answers.set(member, answer.type === 'refused' ? `refused:${answer.reason}` : answer.type)
          mayApply ||= answer.type === 'failed'
        } else if (answer.type === 'quorum-not-met' || answer.type === 'storage-full') {
          failure = answer
          mayApply ||= answer.outcome === 'unknown'
        } else return answer
        if (mayApply) break
        // That primary may have been paused.
        if (clock.monotonic() - askedAt >= PAUSE_MS_MIN) attempt = { ...attempt, delayedSince: startedAt }
      }
      // An increment that waits for a free slot may use all of its time.
      const endsAt = this.#forwarded >= FORWARDED_MAX ? deadlineAt : givesUpAt
      if (mayApply || failure?.type === 'storage-full' || clock.monotonic() + PAUSE_MS >= endsAt) {
        const asked = [...answers].map(([node, answer]) => ({ node, answer }))
        if (failure?.type === 'quorum-not-met' || failure?.type === 'storage-full')
          return mayApply ? { ...failure, outcome: 'unknown' } : failure
        return unanswered(plan, asked, mayApply)
      }
      await sleep(clock, PAUSE_MS)
    }
  }

  /** Serves another member's request, or says why this node cannot. `sentAtMs` is by that member's clock. */
  serve(request: IncrementRequest, budgetMs: number, sentAtMs: number): Promise<IncrementReply> | RefusalReason {
    const { clock, clockBoundMs } = this.#deps
    const [arrivedAt, transitMs] = [clock.monotonic(), Math.max(0, clock.now() - sentAtMs)]
    // The sender may have been paused before the request left it.
    const isDelayed = request.heldMs !== undefined || transitMs > clockBoundMs
    const options: IncrementOptions = {
      ...optionsOf(request, budgetMs - Math.min(REPLY_MS_MAX, budgetMs / 10)),
      arrivedAt,
      ...(isDelayed && { delayedSince: arrivedAt - transitMs - (request.heldMs ?? 0) }),
    }
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan.type === 'bad-quorum' ? 'stale-members' : 'not-serving'
    if (request.membersDigest !== this.#deps.clusterView()?.membersDigest) return 'stale-members'
    if (request.settingsVersion !== plan.settingsVersion || plan.settings.conflict !== 'counter')
      return 'stale-settings'
    return plan.primaries.includes(plan.self) ? this.#here(plan, options).then(replyOf) : 'not-home'
  }

  async #here(plan: Plan, options: IncrementOptions): Promise<IncrementOutcome> {
    const { clock, clockBoundMs } = this.#deps
    const firstSentMs = options.retryAgeMs === undefined ? null : clock.now() - options.retryAgeMs - clockBoundMs
    const edited = await this.#writer.submit(plan, options, incrementing(options, firstSentMs))
    if (edited.type !== 'edited') return edited
    const { state, version, etag, receipt, explain } = edited
    const old = actorToRetire(state, SHARES_PER_PRIMARY * plan.n)
    if (old !== null) this.#deps.wantRetired(old)
    const expiresAtMs = version === null || isMarker(version) ? null : version.expiresAtMs
    return { type: 'incremented', value: valueOf(state), etag, expiresAtMs, receipt, ...(explain && { explain }) }
  }

  async #forward(member: string, plan: Plan, options: IncrementOptions): Promise<IncrementOutcome | Loss> {
    const { clock, clusterView, replicas, pauses, membersBelow } = this.#deps
    const since = heldSince(pauses, options)
    if (this.#forwarded >= FORWARDED_MAX || (since !== null && membersBelow(HELD_UP_LEVEL).includes(member)))
      return { type: 'unreachable' }
    const request: IncrementRequest = {
      ...requestOf(options, clusterView()?.membersDigest ?? '', plan.settingsVersion),
      ...(since !== null && { heldMs: 1 + Math.ceil(clock.monotonic() - since) }),
    }
    const budgetMs = plan.deadlineAt - clock.monotonic()
    this.#forwarded++
    const answer = await new Promise<IncrementReply | Loss>((resolve) => {
      replicas.call(member, request, { budgetMs, trace: options.trace ?? null }, resolve)
    })
    this.#forwarded--
    return answer.type === 'increment' ? outcomeOf(answer, plan) : answer
  }
}

function requestOf(options: IncrementOptions, membersDigest: string, settingsVersion: number): IncrementRequest {
  const { bucket, key, by, ttlMs, precondition } = options
  return {
    type: 'increment',
    bucket,
    key,
    membersDigest,
    settingsVersion,
    by,
    idempotencyKey: options.idempotencyKey ?? null,
    retryAgeMs: options.retryAgeMs ?? null,
    r: options.r ?? null,
    w: options.w ?? null,
    sloppy: options.sloppy ?? null,
    explain: options.explain === true,
    hasTtl: ttlMs !== undefined,
    ttlMs: ttlMs ?? null,
    expiresAtMs: options.expiresAtMs ?? null,
    condition: precondition?.type ?? null,
    etags: precondition?.type === 'match' && precondition.etags !== '*' ? precondition.etags : null,
  }
}

function optionsOf(request: IncrementRequest, timeoutMs: number): IncrementOptions {
  const { bucket, key, by, idempotencyKey, r, w, sloppy, explain, ttlMs, expiresAtMs, condition, etags } = request
  return {
    bucket,
    key,
    by,
    timeoutMs,
    explain,
    ...(idempotencyKey !== null && { idempotencyKey }),
    ...(request.retryAgeMs !== null && { retryAgeMs: request.retryAgeMs }),
    ...(r !== null && { r }),
    ...(w !== null && { w }),
    ...(sloppy !== null && { sloppy }),
    ...(request.hasTtl && { ttlMs }),
    ...(expiresAtMs !== null && { expiresAtMs }),
    ...(condition !== null && { precondition: { type: condition, etags: etags ?? '*' } }),
  }
}

function replyOf(outcome: IncrementOutcome): IncrementReply {
  const { required, replied, hinted, durable, guarantee } = outcome.receipt
  const isDone = outcome.type === 'incremented'
  const verdicts: readonly string[] = VERDICTS
  return {
    type: 'increment',
    verdict: verdicts.includes(outcome.type) ? (outcome.type as IncrementReply['verdict']) : 'quorum-not-met',
    mayApply: 'outcome' in outcome && outcome.outcome === 'unknown',
    value: isDone ? outcome.value : 0n,
    etag: 'etag' in outcome ? outcome.etag : null,
    expiresAtMs: isDone ? outcome.expiresAtMs : null,
    counts: { required, replied, hinted, durable, guarantee },
    replicas: outcome.type === 'quorum-not-met' ? outcome.replicas : [],
    explain: outcome.explain ?? null,
  }
}

function outcomeOf(reply: IncrementReply, { n, self, ring }: Plan): IncrementOutcome {
  const { verdict: type, value, etag, expiresAtMs, counts, replicas, explain } = reply
  const reported = { receipt: { n, ...counts, node: self, ring: ring.version }, ...(explain && { explain }) }
  const outcome = reply.mayApply ? 'unknown' : 'not-applied'
  if (type === 'incremented') return { type, value, etag, expiresAtMs, ...reported }
  if (type === 'precondition-failed') return { type, etag, ...reported }
  if (type === 'storage-full') return { type, outcome, ...reported }
  if (type !== 'quorum-not-met') return { type, ...reported }
  const { required, replied: acknowledged } = counts
  return { type, operation: 'write', required, acknowledged, replicas, outcome, ...reported }
}
