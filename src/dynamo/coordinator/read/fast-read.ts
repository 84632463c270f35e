// The fast path of a read. A full round (`read-round.ts`) can merge replicas that differ, replace those that fail, and
// repair them afterwards. For that it needs a tally, several other objects and a promise for each key, which is much of
// the cost of a small read. Yet nearly every read finds that the replicas agree, and needs none of it.
//
// So a read first only counts equal answers. It reads the local copy, and asks as many other primaries as the quorum
// needs. If they all hold the same versions, none has expired, and the cluster has not changed, `ReadRules.conclude`
// builds the outcome from those versions. At any other event the read hands over to a full round, which adopts the
// requests already sent (`round-after-fast-read.ts`).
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
import type { Queued } from '../replicas/single-requests.ts'
import { AdoptableRequests } from './adoptable-requests.ts'
import { type KeyPlan, keyNameIn } from '../plan.ts'
import { afterFastAnswer, type FastReadState } from './read-decisions.ts'
import { catchingUpFor, distantAmong, lastResorts, movedLast, rotated, without } from './read-targets.ts'
import type { ReadingDeps } from './quorum-read.ts'
import { repairIfBehind } from './write-back.ts'
import type { SentReads } from './round-after-fast-read.ts'
import type { Answered, Expectation, ReadAnswer, ReplicaRead } from '../replicas/replica-answers.ts'

/** Sends the requests of a read that takes the key's turn (`at-most-once/turn.ts`). */
export interface TurnReader {
  readOwnCopy(): LocalRead | 'needs-full-read'
  /** See `Replicas.queueRead`. */
  queueRead(member: string, read: Queued<ReplicaRead, ReadAnswer>, isPaxosRead: boolean): boolean
}

export interface ReadRules {
  /** The number of replicas that must agree. */
  readonly quorum: number
  /** Whether the replicas are read as the acceptors of an atomic bucket, so that only their votes count. */
  readonly isPaxosRead: boolean
  readonly turn?: TurnReader | undefined
  /**
   * Answers the item at this index of the call from the agreed state, or returns false if a full round is needed.
   * `latestMs` is the time of the most advanced clock among this node and the replicas that have answered.
   */
  conclude(itemIndex: number, keyState: KeyState, nowMs: number, latestMs: number): boolean
  /** Continues the read in a full round, which adopts its requests. */
  continueInRound(itemIndex: number, sent: SentReads): void
}

/** What the fast path needs of a call. */
interface ReadCall extends Pick<Call, 'items'> {
  readonly options: { readonly ignoresContext?: boolean }
}

/**
 * What the reads of one call share. A call has an item for each key that it reads. `plan` is that of any one of those
 * keys, so only what holds for the whole call may be taken from it.
 */
export class ReadFastPath {
  readonly deps: ReadingDeps
  readonly batch: RequestBatch
  readonly plan: KeyPlan
  readonly rules: ReadRules
  /** The quorum, or all N primaries for the share of reads that looks for stale replicas. */
  readonly replicasToAsk: number
  /** Whether key states must include `seen`. Contexts, read repair and the digest of an unbatched read need it. */
  readonly withSeen: boolean
  readonly #readLocalCopy: Reader | null
  readonly #catchingUp: ReadonlySet<string>

  constructor(deps: ReadingDeps, batch: RequestBatch, plan: KeyPlan, call: ReadCall, rules: ReadRules) {
    const { isPaxosRead, quorum, turn } = rules
    this.deps = deps
    this.batch = batch
    this.plan = plan
    this.rules = rules
    this.#catchingUp = catchingUpFor(deps.replicas, quorum, plan.n)
    const asksAll = !isPaxosRead && !turn && deps.replicas.drawAsksAll(plan, deps.random, deps.readAllRate)
    this.replicasToAsk = asksAll ? plan.n : quorum
    const mayRepair = this.replicasToAsk > quorum
    const isSingleKeyCall = sizeOf(call) === 1
    const needsContext = call.options.ignoresContext !== true
    this.withSeen = !isPaxosRead && (mayRepair || isSingleKeyCall || needsContext)
    const how = { isPaxosRead, withSeen: this.withSeen, copies: true, loadBytesLeft: Infinity }
    this.#readLocalCopy = turn ? () => turn.readOwnCopy() : deps.replicas.localReader(plan.name.bucket, how)
  }

  /** Starts the read of one item. Returns false, having done nothing, if it needs a full round anyway. */
  tryStart({ key }: Item, itemIndex: number): boolean {
    const { ring, self, options } = this.plan
    const name = keyNameIn(this.plan, key)
    const { readers, others } = ring.quorumsOf(name.partition)
    // A partition that is moving has `others`, a second set of primaries.
    if (others !== null || this.#readLocalCopy === null) return false
    const inOrder = options.spread ? rotated(readers, self, this.deps.random.next()) : readers
    const avoided = lastResorts(this.deps.replicas, self, readers, this.rules.quorum, this.#catchingUp)
    const askable = without(inOrder, avoided)
    const localCopy = askable.includes(self) ? this.#readLocalCopy(name, null) : null
    invariant(localCopy !== 'as-expected', 'a replica answers "as expected" only to a read that expects a version')
    // The local copy cannot answer at once, for example because it is not durable yet.
    if (localCopy === 'needs-full-read') return false
    const fanOut = this.deps.fanOuts.get(this.plan.deadlineAt, this.batch.startedAt)
    fanOut.run(new FastRead(this, name, askable, itemIndex, localCopy))
    return true
  }
}

/**
 * The read of one key. It counts equal answers until they are a quorum, and hands over at any other event.
 *
 * It is also its own request to all primaries: the queue entry, the `payload` and the expectation. A round makes an
 * object for each of those, but every further object that awaits a reply costs a cache miss.
 */
class FastRead extends AdoptableRequests<ReadAnswer> implements Timed, ReplicaRead, Expectation {
  readonly name: KeyName
  /** What the replicas that have answered agree on, beginning with the local copy. */
  keyState: KeyState | null = null
  digest: string | null = null
  /** This read, once it has the local copy. A peer with the same versions then answers `same`, without a value. */
  expect: Expectation | null = null
  readonly #fastPath: ReadFastPath
  readonly #itemIndex: number
  /** The local copy, if its values have to be loaded from disk. */
  readonly #loadingCopy: LoadingRead | null = null
  #state: FastReadState = 'open'
  /** Null unless the read has begun and is open. */
  #fanOut: FanOut | null = null
  /** How many replicas, including the local one, are known to hold `keyState`. */
  #agreeingCount = 0
  /** The most advanced hybrid time in their answers. */
  #latestTime = 0

  /** `primaries` are those that the read may ask. `localCopy` is null if this node is not among them. */
  constructor(
    fastPath: ReadFastPath,
    name: KeyName,
    primaries: readonly string[],
    itemIndex: number,
    localCopy: LocalRead | LoadingRead | null,
  ) {
    super(primaries)
    this.name = name
    this.#itemIndex = itemIndex
    this.#fastPath = fastPath
    if (localCopy instanceof Promise) this.#loadingCopy = localCopy
    else if (localCopy !== null) this.#useLocalCopy(localCopy)
  }

  get payload(): ReplicaRead {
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
    if (this.#loadingCopy === null) this.#askOthers()
    else this.#askOthersAfter(this.#loadingCopy)
  }

  #useLocalCopy({ keyState }: LocalRead): void {
    this.keyState = keyState
    this.expect = this
    this.#agreeingCount = 1
  }

  #askOthersAfter(loading: LoadingRead): void {
    void loading.then((localCopy) => {
      if (this.#state !== 'open') return
      if (localCopy === 'needs-full-read') return this.#handOver()
      this.#useLocalCopy(localCopy)
      this.#askOthers()
    })
  }

  #askOthers(): void {
    const { deps, replicasToAsk, rules, plan } = this.#fastPath
    // Reads that start together prefer the same peer, so that they share one message.
    const preferred = rules.quorum === 1 || plan.options.spread ? undefined : deps.replicas.preferredReader
    const { slow } = deps.replicas
    const distant = distantAmong(deps.replicas, plan, this.primaries, rules.quorum)
    let askedCount = this.#agreeingCount
    const asksPreferred =
      preferred !== undefined && this.primaries.includes(preferred) && !slow.has(preferred) && !distant.has(preferred)
    if (askedCount < replicasToAsk && asksPreferred && this.#tryAsk(preferred)) askedCount++
    for (const member of movedLast(movedLast(this.primaries, distant), slow)) {
      if (askedCount >= replicasToAsk) break
      if (member === plan.self || this.hasAsked(member)) continue
      if (this.#tryAsk(member)) askedCount++
    }
    if (askedCount < rules.quorum) this.#handOver()
    else if (this.#agreeingCount >= rules.quorum) this.#conclude()
  }

  #tryAsk(member: string): boolean {
    const { deps, rules } = this.#fastPath
    const isQueued = (rules.turn ?? deps.replicas).queueRead(member, this, rules.isPaxosRead)
    if (isQueued) this.noteAsked(member)
    return isQueued
  }

  protected onReply(reply: ReadAnswer, member: string): void {
    if (reply.type !== 'answered') return this.#handOver()
    const { deps, plan } = this.#fastPath
    const agreed = this.keyState ?? EMPTY_KEY_STATE
    switch (afterFastAnswer(this.#state, reply)) {
      case 'compare':
        if (!this.#mergeIfEqual(reply, agreed)) return this.#handOver()
        return this.#count(reply)
      case 'hand-over':
        return this.#handOver()
      case 'repair-if-behind':
        return repairIfBehind(deps, { ...plan, name: this.name }, member, reply, agreed)
      case 'ignore':
    }
  }

  #count(reply: Answered): void {
    if (reply.time > this.#latestTime) this.#latestTime = reply.time
    this.#agreeingCount++
    if (this.#agreeingCount >= this.#fastPath.rules.quorum) this.#conclude()
  }

  /** Returns whether the replica has the same versions as those that answered before it, which are `agreed`. */
  #mergeIfEqual(reply: Answered, agreed: KeyState): boolean {
    const { plan, withSeen } = this.#fastPath
    const theirs = reply.keyState ?? EMPTY_KEY_STATE
    const isFirst = this.#agreeingCount === 0
    // The first answer is adopted as it is, unless it has token tombstones, which only a merge applies.
    if (isFirst && theirs.tokenTombstones.length === 0) {
      this.keyState = theirs
      return true
    }

    // A later answer must have the same versions. With `same`, the replica has compared them itself.
    if (!isFirst && !reply.same && !sameVersions(theirs, agreed)) return false

    // Equal versions can come with a different `seen`, which the merge adds.
    const sentState = reply.same ? null : reply.keyState
    if (sentState && (withSeen || isFirst))
      this.keyState = mergeKeyStates(agreed, sentState, policyOf(plan.settings).rule)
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
    if (!rules.conclude(this.#itemIndex, keyState, nowMs, latestMs)) return this.#handOver()
    this.#end('concluded')
  }

  onTime(): void {
    this.#handOver()
  }

  onSilence(hedges: EarlyHedges): void {
    if (this.#state !== 'open') return
    const { ring, self } = this.#fastPath.plan
    const primaries = ring.quorumsOf(this.name.partition).readers
    const isStuck = primaries.some((member) => this.hasAsked(member) && hedges.silent.has(member))
    const isUnasked = (member: string): boolean =>
      member === self ? !this.primaries.includes(self) : !this.hasAsked(member) && hedges.isResponsive(member)
    if (!isStuck || !primaries.some(isUnasked)) return
    // A Paxos read sends new requests, so it counts as a hedge here. Any other read continues in a round that adopts
    // the requests and counts its own hedge.
    if (!this.#fastPath.rules.isPaxosRead || hedges.tryHedge()) this.#handOver()
  }

  #handOver(): void {
    if (this.#state !== 'open') return
    this.#end('handed-over')
    this.#fastPath.rules.continueInRound(this.#itemIndex, this)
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
