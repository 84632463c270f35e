// The fast path of a PUT (`fast-path.ts`): all of write path 1, and the second half of path 2 (`key-coordinator.ts`).
// It sends the new version to all primaries, answers the caller when W of them have stored it as expected, and ends
// when all have. On any other answer it hands over to the full round of path 3 (`writing.ts`).

import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import type { Actor, Dot } from '../../core/causality/dot.ts'
import type { HybridTime } from '../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import type { Content } from '../../core/causality/version.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { Written } from '../replica/written.ts'
import { writeReceipt } from './answers.ts'
import type { RequestBatch } from './batch.ts'
import { type Call, optionsAt } from './calls.ts'
import { answer, type Item } from '../../core/receiver.ts'
import { invariant } from '../../errors.ts'
import type { FanOut } from './fan-out.ts'
import { allocate, type VersionDraft, lifetimeOf, writeAllocated } from './new-version.ts'
import { type FastPath, FastOperation } from './fast-path.ts'
import type { PutOutcome, Receipt } from './operations.ts'
import { type KeyPlan, nameOfOtherKey } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { OutgoingWrite, WriteAnswer } from './replica-answers.ts'
import type { Queued } from './replica-batches.ts'
import type { TimestampDeps } from './timestamps.ts'
import { storedOutcome } from './write-outcomes.ts'
import { type Acknowledgement, acknowledgementOf, metBy } from './write-result.ts'
import { type WriteAttempt, finishInBackground } from './writing.ts'

/** State shared by the writes of one call. `plan` is the plan of any one key whose partition is not moving. */
export class WriteFastPath implements FastPath<Item> {
  readonly deps: TimestampDeps
  readonly reach: QuorumReachability
  readonly batch: RequestBatch
  readonly plan: KeyPlan
  readonly call: Call<'put'>
  readonly context: CausalContext
  /** The receipt is the same for all writes that finish on the fast path, so it is built once. */
  receipt: Receipt | null = null
  #open = 0
  #actor: Actor | null = null
  readonly #ends: (() => void)[] = []

  constructor(
    deps: TimestampDeps,
    reach: QuorumReachability,
    batch: RequestBatch,
    plan: KeyPlan,
    call: Call<'put'>,
    context: CausalContext,
  ) {
    this.deps = deps
    this.reach = reach
    this.batch = batch
    this.plan = plan
    this.call = call
    this.context = context
  }

  /** `readAt` is the write's arrival time, given only if a read preceded it. */
  tryStart({ key, content, ttlMs }: Item, at: number, readAt?: HybridTime): boolean {
    const { deps, batch, plan, context } = this
    const { ring, settings } = plan
    const name = nameOfOtherKey(plan, key)
    const { readers, others } = ring.quorumsOf(name.partition)
    if (others !== null) return false
    // An item's metadata may name a content encoding, which not every member can store.
    if (this.call.items && (content as Content).meta.length > 0) return false
    for (const member of readers) if (!deps.replicas.reachable(member)) return false
    const arrivedAt = readAt ?? deps.hybrid.tick(batch.wallMs, 0, deps.clockBoundMs)
    const lifetimeMs = lifetimeOf(deps, settings, ttlMs, this.call.options.expiresAtMs, arrivedAt)
    const draft = { content: content as Content, context, token: null, arrivedAt, lifetimeMs, read: null }
    const attempt = allocate(deps, name.partition, draft, context, undefined)
    this.#hold(attempt.version.dot)
    const fanOut = readAt === undefined ? batch.fanOutOf(plan) : batch.fanOutAfter(plan)
    fanOut.run(new FastWrite(this, name, readers, at, draft, attempt))
    return true
  }

  /** Counts the call's writes as in progress until the last one is released. */
  #hold(dot: Dot): void {
    if (dot.actor !== this.#actor) this.#ends.push(this.deps.inProgress(dot))
    this.#actor = dot.actor
    this.#open++
  }

  release(): void {
    invariant(this.#open > 0, 'a fast write is released once')
    this.#open--
    if (this.#open > 0) return
    this.#actor = null
    for (const end of this.#ends.splice(0)) end()
  }
}

/** One object is both the operation and its request: each extra object that awaits a reply costs a cache miss. */
class FastWrite extends FastOperation<WriteAnswer> implements OutgoingWrite, Queued<OutgoingWrite, WriteAnswer> {
  readonly intent = 'client'
  readonly keyState: KeyState
  encoded: Uint8Array | undefined = undefined
  readonly #fastPath: WriteFastPath
  readonly #draft: VersionDraft
  readonly #attempt: WriteAttempt
  #acknowledged = 0
  #hadLiveValue = false
  /** In monotonic time. Null until the caller has its outcome. */
  #concludedAt: number | null = null

  constructor(
    fastPath: WriteFastPath,
    name: KeyName,
    primaries: readonly string[],
    at: number,
    draft: VersionDraft,
    attempt: WriteAttempt,
  ) {
    super(name, primaries, at)
    this.#fastPath = fastPath
    this.#draft = draft
    this.#attempt = attempt
    this.keyState = attempt.keyState
  }

  get question(): OutgoingWrite {
    return this
  }

  get batch(): RequestBatch {
    return this.#fastPath.batch
  }

  get deadlineAt(): number {
    return this.#fastPath.plan.deadlineAt
  }

  get durable(): boolean {
    return this.#fastPath.plan.settings.durability === 'durable'
  }

  get trace(): string | null {
    return this.#fastPath.plan.options.trace ?? null
  }

  /** Marks all primaries as asked before sending, because a synchronous answer may already trigger the handover. */
  begin(fanOut: FanOut): void {
    this.fanOut = fanOut
    for (const member of this.primaries) this.noteAsked(member)
    this.#fastPath.deps.replicas.queueWrite(this.primaries, this)
  }

  protected take(reply: WriteAnswer): void {
    if (this.fanOut === null) return
    if (!isPlainlyStored(reply)) return this.#handOver()
    const { deps, batch, plan, call } = this.#fastPath
    this.#hadLiveValue ||= reply.hadLiveValue
    this.#acknowledged++
    if (this.#acknowledged === plan.w) {
      const now = deps.clock.monotonic()
      const isTooSlow = !this.durable && now - batch.startedAt > VOLATILE_QUORUM_MS_MAX
      if (!batch.isCurrent(plan) || isTooSlow) return this.#handOver()
      this.#concludedAt = now
      answer(call, this.#outcome(), this.at)
    }
    if (this.#acknowledged < this.primaries.length) return
    const sinceOutcomeMs = this.#acknowledged === plan.w ? 0 : deps.clock.monotonic() - (this.#concludedAt ?? 0)
    deps.onFullyReplicated(sinceOutcomeMs)
    this.end()
    this.#fastPath.release()
  }

  #outcome(): PutOutcome | Promise<PutOutcome> {
    const fastPath = this.#fastPath
    const { deps, plan, call, context } = fastPath
    const attempt = this.#attempt
    const hadLiveValue = this.#hadLiveValue
    if (call.options.ignoresContext === true) {
      const receipt = (fastPath.receipt ??= writeReceipt(plan, metBy(plan, this.#written())))
      const version = attempt.version.dot
      return {
        type: 'stored',
        created: !hadLiveValue,
        context: EMPTY_CONTEXT,
        version,
        siblings: 1,
        etag: null,
        receipt,
      }
    }
    const result = metBy(plan, this.#written())
    const written = { result, effectivePlan: plan, hadLiveValue, attempt, context, isUnproven: false }
    return storedOutcome(deps, { plan, explanation: null }, call.options, written)
  }

  #written(): Acknowledgement[] {
    const written: Acknowledgement[] = []
    this.primaries.forEach((member, position) => {
      const reply = this.answerAt(position)
      if (reply?.type === 'written') written.push(acknowledgementOf(member, reply))
    })
    return written
  }

  /** At the hedge delay, hands over only if there are fallbacks to ask, since a full round would do nothing else. */
  onTime(isHedge: boolean): void {
    const { sloppy, fallbacks } = this.#fastPath.plan
    if (this.fanOut === null) return
    const hasFallbacks = sloppy && fallbacks.length > 0
    if (!isHedge || hasFallbacks) this.#handOver()
  }

  #handOver(): void {
    invariant(this.fanOut !== null, 'a fast write is handed over at most once, and not after its end')
    const { deps, reach, batch, call } = this.#fastPath
    const options = optionsAt(call, this.at)
    const started = { plan: batch.plan(options) as KeyPlan, explanation: null }
    this.end()
    if (this.#concludedAt !== null) finishInBackground(deps, started, this.#attempt, this)
    else {
      const written = writeAllocated(deps, reach, started, this.#draft, this.#attempt, this)
      const outcome = written.then((version) => storedOutcome(deps, started, options, version))
      answer(call, outcome, this.at)
    }
    this.#fastPath.release()
  }
}

/** Whether an up-to-date primary has stored the write for the first time, and refused no part of it. */
function isPlainlyStored(reply: WriteAnswer): reply is Written {
  if (reply.type !== 'written') return false
  return reply.stored && reply.refused.length === 0 && !reply.bootstrapping && !reply.resyncing
}
