// Reads many keys of one bucket together, for clients that pipeline. It handles only the usual case: R primary replicas
// answer soon, hold the same versions, and none of those has expired. Such a read needs no write-back, fallback or second
// round, so the keys share one timer, one promise and one check of the cluster view. Any other key gets no result, and
// the caller reads it alone (`reading.ts`).
//
// Invariant: a result is one that `reading.ts` would return for the same answers.

import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../core/causality/key-state.ts'
import { sameVersions } from '../core/causality/key-state-digest.ts'
import { policyOf } from '../core/causality/merge-policy.ts'
import { readGuarantee, readOverlapNeeded } from '../core/quorum/guarantee.ts'
import { type Plan, planAgain } from './plan.ts'
import { union } from './read-round.ts'
import { asksAll, readOrder } from './read-targets.ts'
import { isPrompt, type ReadingDeps, type ReadResult, repairIfBehind } from './reading.ts'
import { expectation, type ReadAnswer, type ReplicaRead } from './replica-answers.ts'

/** Returns one entry for each plan. The plans were made together, and null stands for a key that is not to be read. */
export async function readInBulk(deps: ReadingDeps, plans: readonly (Plan | null)[]): Promise<(ReadResult | null)[]> {
  const { clock, hybrid } = deps
  const any = plans.find((plan) => plan !== null)
  if (any === undefined) return plans.map(() => null)
  const membersDigest = deps.clusterView()?.membersDigest
  const startedAt = clock.monotonic()
  const group = new Group(deps)
  const reads = plans.map((plan) => plan && new AgreedRead(deps, group, plan))
  for (const read of reads) read?.start()
  // Keys that wait for a slow replica are left to single reads, which ask other replicas.
  await group.ended(Math.min(deps.hedgeMs, any.options.timeoutMs / 4))
  const view = deps.clusterView()
  const isCurrent =
    view?.membersDigest === membersDigest && view?.settingsOf(any.name.bucket).version === any.settingsVersion
  if (!isCurrent || planAgain(any, view) !== any || !isPrompt(deps, any, startedAt)) return plans.map(() => null)
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  return reads.map((read) => read?.resultAt(nowMs) ?? null)
}

/** What the reads of one call share. */
class Group {
  readonly #deps: ReadingDeps
  readonly #reachable = new Map<string, boolean>()
  #open = 0
  #end: (() => void) | null = null

  constructor(deps: ReadingDeps) {
    this.#deps = deps
  }

  canReach(member: string): boolean {
    let isReachable = this.#reachable.get(member)
    if (isReachable === undefined) this.#reachable.set(member, (isReachable = this.#deps.replicas.reachable(member)))
    return isReachable
  }

  begin(): void {
    this.#open++
  }

  end(): void {
    if (--this.#open === 0) this.#end?.()
  }

  /** Resolves when every read has ended, or after `waitMsMax`. */
  ended(waitMsMax: number): Promise<void> {
    if (this.#open === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(waitMsMax, resolve)
      this.#end = () => {
        timer.cancel()
        resolve()
      }
    })
  }
}

class AgreedRead {
  readonly #deps: ReadingDeps
  readonly #group: Group
  readonly #plan: Plan
  #state: 'asking' | 'agreed' | 'given-up' = 'asking'
  #answers = 0
  /** The first answer's key state, and the union of all. */
  #first: KeyState = EMPTY_KEY_STATE
  #keyState: KeyState = EMPTY_KEY_STATE
  #evictedUpTo = 0
  #latestTime = 0

  constructor(deps: ReadingDeps, group: Group, plan: Plan) {
    this.#deps = deps
    this.#group = group
    this.#plan = plan
    group.begin()
  }

  /** Reads the local copy first, whose digest saves the others from sending the same value. */
  start(): void {
    const { primaries, self, others } = this.#plan
    if (others !== null) this.#conclude('given-up')
    else if (primaries.includes(self)) this.#ask(self, null)
    else this.#askPeers(undefined)
  }

  /** `own` is the local copy, if this node has been asked. */
  #askPeers(own: KeyState | null | undefined): void {
    const { self, r } = this.#plan
    const isForAll = asksAll(this.#deps, this.#plan)
    let asked = this.#answers
    if (asked >= r && !isForAll) return
    const expect = own === undefined ? null : expectation(own)
    for (const primary of readOrder(this.#deps, this.#plan)) {
      if ((asked >= r && !isForAll) || primary === self || !this.#group.canReach(primary)) continue
      asked++
      this.#ask(primary, expect)
    }
    if (asked < r) this.#conclude('given-up')
  }

  #ask(member: string, expect: ReplicaRead['expect']): void {
    const { name, deadlineAt, options } = this.#plan
    const question = { name, fallback: false, expect, mustInclude: null, trace: options.trace ?? null }
    this.#deps.replicas.read(member, question, deadlineAt, (answer) => this.#take(member, answer))
  }

  #take(member: string, answer: ReadAnswer): void {
    const plan = this.#plan
    if (answer.type !== 'answered' || answer.bootstrapping) return this.#conclude('given-up')
    if (this.#state === 'agreed') return repairIfBehind(this.#deps, plan, member, answer, this.#keyState)
    if (answer.resyncing && readOverlapNeeded(plan.n, plan.r, plan.bucketW) > 0) this.#conclude('given-up')
    if (this.#state === 'given-up') return
    const { keyState, same, evictedUpTo = 0, time } = answer
    if (this.#answers++ === 0) this.#first = keyState ?? EMPTY_KEY_STATE
    else if (!same && !sameVersions(keyState ?? EMPTY_KEY_STATE, this.#first)) return this.#conclude('given-up')
    if (keyState && !same) this.#keyState = union(this.#keyState, keyState, policyOf(plan.settings).rule)
    this.#evictedUpTo = Math.max(this.#evictedUpTo, evictedUpTo)
    this.#latestTime = Math.max(this.#latestTime, time)
    if (this.#answers >= plan.r) this.#conclude('agreed')
    if (member === plan.self) this.#askPeers(keyState)
  }

  #conclude(state: 'agreed' | 'given-up'): void {
    if (this.#state !== 'asking') return
    this.#state = state
    this.#group.end()
  }

  resultAt(nowMs: number): ReadResult | null {
    const keyState = this.#evictedUpTo > 0 ? EMPTY_KEY_STATE : this.#keyState
    if (this.#state !== 'agreed' || !sameVersions(keyState, this.#first)) return null
    // A single read must record an expiry before it is reported. A replica's clock may be ahead of this node's.
    const latestMs = Math.max(nowMs, msFromHybrid(this.#latestTime))
    for (const { expiresAtMs } of keyState.versions) if (expiresAtMs !== null && expiresAtMs <= latestMs) return null
    const { n, r, bucketW } = this.#plan
    const facts = { n, requestR: r, bucketW, primariesCounted: r, fallbackCount: 0, primariesHolding: r }
    const guarantee = readGuarantee(facts)
    return {
      type: 'read',
      keyState,
      evictedUpTo: this.#evictedUpTo,
      judgedAtMs: nowMs,
      guarantee,
      replied: r,
      hinted: 0,
      mayMissWrites: false,
    }
  }
}
