// The fast path of a read, which costs one small object for each key. It reads the local copy and asks as many other
// primaries as the quorum needs. It succeeds if they all hold the same versions, none has expired, and the cluster has
// not changed. `ReadRules.conclude` then builds the outcome from those versions, as the bucket's mode requires.
// Otherwise it hands over to the full round, which adopts the requests already sent (`round-after-fast-read.ts`).
//
// Invariant: the fast path reaches only the result that the full round would reach from the same answers.

import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates } from '../../../core/causality/key-state.ts'
import { sameVersions } from '../../../core/causality/key-state-digest.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { KeyName } from '../../../core/ring/partition.ts'
import { invariant } from '../../../errors.ts'
import type { LoadingRead, LocalRead } from '../../replica/replica.ts'
import type { Reader } from '../../replica/replica-service.ts'
import type { RequestBatch } from '../request-batch.ts'
import { type Call, sizeOf } from '../calls.ts'
import type { Item } from '../../../core/receiver.ts'
import type { EarlyHedges } from '../replicas/early-hedges.ts'
import type { FanOut, Timed } from '../replicas/fan-out.ts'
import { FastReadRequest } from './fast-read-request.ts'
import { type KeyPlan, keyNameIn } from '../plan.ts'
import { afterFastAnswer, type FastReadState } from './read-decisions.ts'
import { asksAll, catchingUpFor, distantAmong, lastResorts, rotated, slowLast, without } from './read-targets.ts'
import type { ReadingDeps } from './quorum-read.ts'
import { repairIfBehind } from './write-back.ts'
import type { SentReads } from './round-after-fast-read.ts'
import type { Answered, Expectation, ReadAnswer } from '../replicas/replica-answers.ts'

export interface ReadRules {
  /** The number of replicas that must agree. */
  readonly quorum: number
  /** Whether the replicas are read as the acceptors of an atomic bucket, so that only their votes count. */
  readonly isPaxosRead: boolean
  /** Finishes from the agreed state, or returns false if a full round is needed. `latestMs` is the latest clock. */
  conclude(at: number, keyState: KeyState, nowMs: number, latestMs: number): boolean
  /** Continues the read in a full round, which adopts its requests. */
  continueInRound(at: number, sent: SentReads): void
}

/** What the fast path needs of a call. */
interface ReadCall extends Pick<Call, 'items'> {
  readonly options: { readonly ignoresContext?: boolean }
}

/**
 * State shared by the reads of one call. A call has an item for each key that it reads, and `at` is an item's index.
 * `plan` is the plan of an arbitrary one of those keys.
 */
export class ReadFastPath {
  readonly deps: ReadingDeps
  readonly batch: RequestBatch
  readonly plan: KeyPlan
  readonly rules: ReadRules
  /** How many replicas each read asks. */
  readonly width: number
  /** Whether key states must include `seen`. Contexts, read repair and the digest of an unbatched read need it. */
  readonly withSeen: boolean
  readonly #local: Reader | null
  readonly #catchingUp: ReadonlySet<string>

  constructor(deps: ReadingDeps, batch: RequestBatch, plan: KeyPlan, call: ReadCall, rules: ReadRules) {
    const { isPaxosRead, quorum } = rules
    this.deps = deps
    this.batch = batch
    this.plan = plan
    this.rules = rules
    this.#catchingUp = catchingUpFor(deps.replicas, quorum, plan.n)
    this.width = !isPaxosRead && asksAll(deps, plan) ? plan.n : quorum
    const mayRepair = this.width > quorum
    const isSingleKeyCall = sizeOf(call) === 1
    const needsContext = call.options.ignoresContext !== true
    this.withSeen = !isPaxosRead && (mayRepair || isSingleKeyCall || needsContext)
    this.#local = deps.replicas.localReader(plan.name.bucket, {
      isPaxosRead,
      withSeen: this.withSeen,
      copies: true,
      loadBytesLeft: Infinity,
    })
  }

  /** Starts the read of one item. Returns false, having done nothing, if it needs a full round anyway. */
  tryStart({ key }: Item, at: number): boolean {
    const { ring, self, options } = this.plan
    const name = keyNameIn(this.plan, key)
    const { readers, others } = ring.quorumsOf(name.partition)
    if (others !== null || this.#local === null) return false
    const order = options.spread ? rotated(readers, self, this.deps.random.next()) : readers
    const targets = without(order, lastResorts(this.deps.replicas, self, readers, this.rules.quorum, this.#catchingUp))
    const own = targets.includes(self) ? this.#local(name, null) : null
    invariant(own !== 'as-expected', 'a replica answers "as expected" only to a read that expects a version')
    // The local copy cannot answer at once, for example because it is not durable yet.
    if (own === 'needs-full-read') return false
    const fanOut = this.deps.fanOuts.get(this.plan.deadlineAt, this.batch.startedAt)
    fanOut.run(new FastRead(this, name, targets, at, own))
    return true
  }
}

/** The read of one key. It counts equal answers until they are a quorum, and hands over at any other event. */
class FastRead extends FastReadRequest implements Timed {
  readonly name: KeyName
  /** What the replicas that have answered hold. `expectState` sets it to the local copy. */
  keyState: KeyState | null = null
  /**
   * `digest` and `expect` tell a peer which versions this node has, so that it need not send equal ones. The base class
   * sets and sends them, and calls `onReply` with each reply.
   */
  digest: string | null = null
  expect: Expectation | null = null
  readonly #fastPath: ReadFastPath
  /** The index of this read's item in the call. */
  readonly #at: number
  /** The local copy, if its values have to be loaded from disk. */
  readonly #loading: LoadingRead | null = null
  #state: FastReadState = 'open'
  /** Null unless the read has begun and is open. */
  #fanOut: FanOut | null = null
  /** How many replicas, including the local one, are known to hold `keyState`. */
  #agreeing = 0
  #latestTime = 0

  /** `primaries` are those that the read may ask. `own` is the local copy, or null if this node is not among them. */
  constructor(
    fastPath: ReadFastPath,
    name: KeyName,
    primaries: readonly string[],
    at: number,
    own: LocalRead | LoadingRead | null,
  ) {
    super(primaries)
    this.name = name
    this.#at = at
    this.#fastPath = fastPath
    if (own instanceof Promise) this.#loading = own
    else if (own !== null) this.#useLocalCopy(own)
  }

  protected get plan(): KeyPlan {
    return this.#fastPath.plan
  }

  begin(fanOut: FanOut): void {
    this.#fanOut = fanOut
    if (this.#loading === null) this.#askOthers()
    else this.#askOthersAfter(this.#loading)
  }

  #useLocalCopy({ keyState }: LocalRead): void {
    this.expectState(keyState)
    this.#agreeing = 1
  }

  #askOthersAfter(loading: LoadingRead): void {
    void loading.then((own) => {
      if (this.#state !== 'open') return
      if (own === 'needs-full-read') return this.#handOver()
      this.#useLocalCopy(own)
      this.#askOthers()
    })
  }

  #askOthers(): void {
    const { deps, width, rules, plan } = this.#fastPath
    // Reads that start together prefer the same peer, so that they share one message.
    const preferred = rules.quorum === 1 || plan.options.spread ? undefined : deps.replicas.preferredReader
    const { slow } = deps.replicas
    const distant = distantAmong(deps.replicas, plan, this.primaries, rules.quorum)
    let asked = this.#agreeing
    const asksPreferred =
      preferred !== undefined && this.primaries.includes(preferred) && !slow.has(preferred) && !distant.has(preferred)
    if (asked < width && asksPreferred && this.#tryAsk(preferred)) asked++
    for (const member of slowLast(slowLast(this.primaries, distant), slow)) {
      if (asked >= width) break
      if (member === plan.self || this.hasAsked(member)) continue
      if (this.#tryAsk(member)) asked++
    }
    if (asked < rules.quorum) this.#handOver()
    else if (this.#agreeing >= rules.quorum) this.#conclude()
  }

  #tryAsk(member: string): boolean {
    const { deps, rules } = this.#fastPath
    if (!deps.replicas.queueRead(member, this, rules.isPaxosRead)) return false
    this.noteAsked(member)
    return true
  }

  protected onReply(reply: ReadAnswer, member: string): void {
    if (reply.type !== 'answered') return this.#handOver()
    const { deps, plan } = this.#fastPath
    const held = this.keyState ?? EMPTY_KEY_STATE
    switch (afterFastAnswer(this.#state, reply)) {
      case 'compare':
        if (!this.#mergeIfEqual(reply, held)) return this.#handOver()
        return this.#count(reply)
      case 'hand-over':
        return this.#handOver()
      case 'repair-if-behind':
        return repairIfBehind(deps, { ...plan, name: this.name }, member, reply, held)
      case 'ignore':
    }
  }

  #count(reply: Answered): void {
    if (reply.time > this.#latestTime) this.#latestTime = reply.time
    this.#agreeing++
    if (this.#agreeing >= this.#fastPath.rules.quorum) this.#conclude()
  }

  /** Returns whether the replica has the same versions as those that answered before it, which are `held`. */
  #mergeIfEqual(reply: Answered, held: KeyState): boolean {
    const { plan, withSeen } = this.#fastPath
    const theirs = reply.keyState ?? EMPTY_KEY_STATE
    const isFirst = this.#agreeing === 0
    // The first answer is adopted as it is, unless it has token tombstones, which only a merge applies.
    if (isFirst && theirs.tokenTombstones.length === 0) {
      this.keyState = theirs
      return true
    }

    // A later answer must have the same versions. With `same`, the replica has compared them itself.
    if (!isFirst && !reply.same && !sameVersions(theirs, held)) return false

    // Equal versions can come with a different `seen`, which the merge adds.
    const sentState = reply.same ? null : reply.keyState
    if (sentState && (withSeen || isFirst))
      this.keyState = mergeKeyStates(held, sentState, policyOf(plan.settings).rule)
    // A token tombstone may have dropped a version in that merge.
    return sameVersions(this.keyState ?? EMPTY_KEY_STATE, theirs)
  }

  #conclude(): void {
    const { deps, batch, plan, rules } = this.#fastPath
    if (this.#state !== 'open') return
    if (!batch.isCurrent(plan)) return this.#handOver()
    const keyState = this.keyState ?? EMPTY_KEY_STATE
    const nowMs = keyState.versions.some(mayExpire) ? msFromHybrid(deps.hybrid.read(deps.clock.now())) : batch.wallMs
    const latestMs = Math.max(nowMs, msFromHybrid(this.#latestTime))
    if (!rules.conclude(this.#at, keyState, nowMs, latestMs)) return this.#handOver()
    this.#end('concluded')
  }

  onTime(): void {
    this.#handOver()
  }

  onSilence(hedges: EarlyHedges): void {
    if (this.#state !== 'open') return
    const { ring, self } = this.plan
    const primaries = ring.quorumsOf(this.name.partition).readers
    const isStuck = primaries.some((member) => this.hasAsked(member) && hedges.silent.has(member))
    const isLeft = (member: string): boolean =>
      member === self ? !this.primaries.includes(self) : !this.hasAsked(member) && hedges.isResponsive(member)
    const hasOther = primaries.some(isLeft)
    if (!isStuck || !hasOther) return
    // A Paxos read sends new requests, so it counts as a hedge here. Any other read continues in a round that adopts
    // the requests and counts its own hedge.
    if (!this.#fastPath.rules.isPaxosRead || hedges.tryHedge()) this.#handOver()
  }

  #handOver(): void {
    if (this.#state !== 'open') return
    this.#end('handed-over')
    this.#fastPath.rules.continueInRound(this.#at, this)
  }

  #end(state: 'concluded' | 'handed-over'): void {
    this.#state = state
    this.#fanOut?.release()
    this.#fanOut = null
  }
}

function mayExpire({ expiresAtMs }: KeyState['versions'][number]): boolean {
  return expiresAtMs !== null
}
