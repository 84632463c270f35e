// The fast path of a read, which costs one small object for each key. It reads the local copy and asks as many other
// primaries as the quorum needs. It succeeds if they all hold the same versions, none has expired, and the cluster has
// not changed. `ReadRules.conclude` then builds the outcome from those versions, as the bucket's mode requires.
// Otherwise it hands over to the full round, which adopts the requests that have been sent (`read-handover.ts`).
//
// Invariant: the fast path reaches only the result that the full round would reach from the same answers.

import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates } from '../../core/causality/key-state.ts'
import { sameVersions } from '../../core/causality/key-state-digest.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { LocalRead } from '../replica/replica.ts'
import type { Reader } from '../replica/replica-service.ts'
import { AdoptableRequests } from './adoptable-requests.ts'
import type { RequestBatch } from './request-batch.ts'
import { type Call, sizeOf } from './calls.ts'
import type { Item } from '../../core/receiver.ts'
import type { EarlyHedges } from './early-hedges.ts'
import type { FanOut, Timed } from './fan-out.ts'
import { type KeyPlan, nameOfOtherKey } from './plan.ts'
import { asksAll, slowLast } from './read-targets.ts'
import type { ReadingDeps } from './reading.ts'
import { repairIfBehind } from './write-back.ts'
import type { SentReads } from './read-handover.ts'
import type { Answered } from './read-round.ts'
import type { Expectation, ReadAnswer, ReplicaRead } from './replica-answers.ts'
import type { Queued } from './replica-batches.ts'

export interface ReadRules {
  /** The number of replicas that must agree. */
  readonly quorum: number
  /** Whether the replicas are read as the acceptors of an atomic bucket, so that only their votes count. */
  readonly ofVotes: boolean
  /** Finishes from the agreed state, or returns false if a full round is needed. `latestMs` is the latest clock. */
  conclude(at: number, keyState: KeyState, nowMs: number, latestMs: number): boolean
  /** Continues the read in a full round, which adopts its requests. */
  inFull(at: number, sent: SentReads): void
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

  constructor(deps: ReadingDeps, batch: RequestBatch, plan: KeyPlan, call: Call<'get'>, rules: ReadRules) {
    const { ofVotes, quorum } = rules
    this.deps = deps
    this.batch = batch
    this.plan = plan
    this.rules = rules
    this.width = !ofVotes && asksAll(deps, plan) ? plan.n : quorum
    const mayRepair = this.width > quorum
    const mayTravelAlone = sizeOf(call) === 1
    const needsContext = call.options.ignoresContext !== true
    this.withSeen = !ofVotes && (mayRepair || mayTravelAlone || needsContext)
    this.#local = deps.replicas.localReader(plan.name.bucket, {
      ofVotes,
      withSeen: this.withSeen,
      copies: true,
      loadBytesLeft: Infinity,
    })
  }

  /** Starts the read of one item. Returns false, having done nothing, if it needs a full round anyway. */
  tryStart({ key }: Item, at: number): boolean {
    const { ring, self } = this.plan
    const name = nameOfOtherKey(this.plan, key)
    const { readers, others } = ring.quorumsOf(name.partition)
    if (others !== null || this.#local === null) return false
    const isPrimary = readers.includes(self)
    const own = isPrimary ? this.#local(name, null) : undefined
    invariant(own !== true, 'a replica answers "as expected" only to a read that expects a version')
    // The local copy cannot answer at once, for example because it is not durable yet.
    if (own === null) return false
    const fanOut = this.deps.fanOuts.get(this.plan.deadlineAt, this.batch.startedAt)
    fanOut.run(new FastRead(this, name, readers, at, own))
    return true
  }
}

/** One object is both the request and its expectation: each extra object that awaits a reply costs a cache miss. */
class FastRead
  extends AdoptableRequests<ReadAnswer>
  implements Timed, ReplicaRead, Expectation, Queued<ReplicaRead, ReadAnswer>
{
  readonly name: KeyName
  keyState: KeyState | null
  digest: string | null = null
  readonly expect: Expectation | null
  /** The local copy while its values are loaded from disk. */
  readonly #loading: Promise<LocalRead | null> | null
  readonly #fastPath: ReadFastPath
  /** The index of this read's item in the call. */
  readonly #at: number
  /** Null once the read has ended or handed over. */
  #fanOut: FanOut | null = null
  /** How many replicas, including the local one, are known to hold `keyState`. */
  #agreeing: number
  #hasConcluded = false
  #latestTime = 0

  /** `own` is undefined if this node is not a primary. */
  constructor(
    fastPath: ReadFastPath,
    name: KeyName,
    primaries: readonly string[],
    at: number,
    own?: LocalRead | Promise<LocalRead | null>,
  ) {
    super(primaries)
    this.name = name
    this.#at = at
    this.#fastPath = fastPath
    this.#loading = own instanceof Promise ? own : null
    this.keyState = own instanceof Promise ? null : (own?.keyState ?? null)
    this.expect = own === undefined ? null : this
    this.#agreeing = own === undefined ? 0 : 1
  }

  get question(): ReplicaRead {
    return this
  }

  get deadlineAt(): number {
    return this.#fastPath.plan.deadlineAt
  }

  get trace(): string | null {
    return this.#fastPath.plan.options.trace ?? null
  }

  begin(fanOut: FanOut): void {
    this.#fanOut = fanOut
    if (this.#loading === null) return this.#askOthers()
    void this.#loading.then((own) => {
      this.keyState = own?.keyState ?? null
      if (own === null) this.#handOver()
      else if (this.#fanOut !== null) this.#askOthers()
    })
  }

  #askOthers(): void {
    const { deps, width, rules, plan } = this.#fastPath
    // Reads that start together prefer the same peer, so that they share one message.
    const preferred = rules.quorum === 1 ? undefined : deps.replicas.preferredReader
    const { slow } = deps.replicas
    let asked = this.#agreeing
    const asksPreferred = preferred !== undefined && this.primaries.includes(preferred) && !slow.has(preferred)
    if (asked < width && asksPreferred && this.#tryAsk(preferred)) asked++
    for (const member of slowLast(this.primaries, slow)) {
      if (asked >= width) break
      if (member === plan.self || this.hasAsked(member)) continue
      if (this.#tryAsk(member)) asked++
    }
    if (asked < rules.quorum) this.#handOver()
    else if (this.#agreeing >= rules.quorum) this.#conclude()
  }

  #tryAsk(member: string): boolean {
    const { deps, rules } = this.#fastPath
    if (!deps.replicas.queueRead(member, this, rules.ofVotes)) return false
    this.noteAsked(member)
    return true
  }

  protected take(reply: ReadAnswer, member: string): void {
    const { deps, plan, rules } = this.#fastPath
    const held = this.keyState ?? EMPTY_KEY_STATE
    if (reply.type !== 'answered' || reply.bootstrapping) return this.#handOver()
    if (this.#hasConcluded) return repairIfBehind(deps, { ...plan, name: this.name }, member, reply, held)
    if (this.#fanOut === null) return
    if (reply.resyncing || !this.#mergeIfEqual(reply, held)) return this.#handOver()
    if (reply.time > this.#latestTime) this.#latestTime = reply.time
    this.#agreeing++
    if (this.#agreeing >= rules.quorum) this.#conclude()
  }

  /** Returns whether the replica has the same versions as those that answered before it, which are `held`. */
  #mergeIfEqual(reply: Answered, held: KeyState): boolean {
    const { plan, withSeen } = this.#fastPath
    const theirs = reply.keyState ?? EMPTY_KEY_STATE
    const isFirst = this.#agreeing === 0
    // A replica answers `same`, and sends no value, if it holds what the request told it to expect.
    if (!isFirst && !reply.same && !sameVersions(theirs, held)) return false
    // Equal versions are still merged, for their `seen` and their token tombstones.
    if (isFirst && theirs.tokenTombstones.length === 0) this.keyState = theirs
    else if (!reply.same && reply.keyState && (withSeen || isFirst))
      this.keyState = mergeKeyStates(held, theirs, policyOf(plan.settings).rule)
    // A token tombstone may have dropped a version in that merge.
    return sameVersions(this.keyState ?? EMPTY_KEY_STATE, theirs)
  }

  #conclude(): void {
    const { deps, batch, plan, rules } = this.#fastPath
    if (this.#fanOut === null || !batch.isCurrent(plan)) return this.#handOver()
    const keyState = this.keyState ?? EMPTY_KEY_STATE
    const nowMs = keyState.versions.some(mayExpire) ? msFromHybrid(deps.hybrid.read(deps.clock.now())) : batch.wallMs
    const latestMs = Math.max(nowMs, msFromHybrid(this.#latestTime))
    if (!rules.conclude(this.#at, keyState, nowMs, latestMs)) return this.#handOver()
    this.#hasConcluded = true
    this.#end()
  }

  onTime(): void {
    this.#handOver()
  }

  onSilence(hedges: EarlyHedges): void {
    if (this.#fanOut === null) return
    const { primaries } = this
    const isStuck = primaries.some((member) => this.hasAsked(member) && hedges.silent.has(member))
    const hasOther = primaries.some((member) => !this.hasAsked(member) && hedges.isHeard(member))
    if (!isStuck || !hasOther) return
    // A read of votes starts again, which is a hedge. Any other round adopts the requests, and counts its own hedge.
    if (!this.#fastPath.rules.ofVotes || hedges.tryHedge()) this.#handOver()
  }

  #handOver(): void {
    if (this.#fanOut === null) return
    this.#end()
    this.#fastPath.rules.inFull(this.#at, this)
  }

  #end(): void {
    this.#fanOut?.release()
    this.#fanOut = null
  }
}

function mayExpire({ expiresAtMs }: KeyState['versions'][number]): boolean {
  return expiresAtMs !== null
}
