// One try of a conditional write at the key's turn (G27).
//
// A conditional write reads the key, checks its condition and writes. Two writers could both read before either writes.
// So the read also asks each primary replica for the key's turn, which a replica gives to one writer at a time
// (`replica/turns.ts`). The write *passes* if a majority of the primaries store it while it still has their turn, and it
// has checked its condition against what each of them held. Two majorities share a replica, at which one write was
// stored before the other read. So of two writes that pass, one has seen the other. No clock takes part in that.
//
// This file takes the turns and gives them up. `turn-write.ts` sends the write, and `conditional-writes.ts` tries again
// if another writer is in the way.
//
// Invariant: a replica is asked for a turn once, so its answer shows the key as it was while it gave that turn.

import type { HybridTime } from '../../../core/causality/hybrid-clock.ts'
import { hasMajorityOf } from '../../../core/quorum/level.ts'
import { race } from '../../../errors.ts'
import { type KeyPlan, planAgain } from '../plan.ts'
import { type ReadResult, type RoundSetup, setUpRound, type SetUpRound } from '../read/quorum-read.ts'
import { lastResorts, slowLast } from '../read/read-targets.ts'
import type { Answered, ReadAnswer, ReplicaRead, RequestFailure } from '../replicas/replica-answers.ts'
import { latestKnown, type TimestampDeps } from './timestamps.ts'

export const NO_TURN: RequestFailure = { type: 'refused', reason: 'no-turn' }

/** How long a writer keeps a turn that another one wants: this, and the time to send its value over a narrow link. */
const HOLD_MS = 1000
const NARROW_LINK_BYTES_PER_MS = 100

interface Grant {
  readonly answer: Answered
  /** The replica's storage identity. A grant no longer counts once the member has another. */
  readonly storage: string | undefined
}

export class Turn {
  readonly timestamp: HybridTime
  /** Whether a replica has refused this turn, so that another try may succeed. */
  wasRefused = false
  /** Whether a replica may hold the write. */
  mayBeStored = false
  /** The replicas that have stored the write in this turn. */
  readonly storedAt: Set<string> = new Set()
  readonly #deps: TimestampDeps
  readonly #holdMs: number
  readonly #startedAt: number
  readonly #asked = new Map<string, Promise<ReadAnswer>>()
  readonly #grants = new Map<string, Grant>()
  /** Resolves with the first refusal. */
  readonly #refusal = Promise.withResolvers<ReadAnswer>()
  #plan: KeyPlan
  /** The read that the condition was checked against. */
  #read: ReadResult | null = null

  constructor(deps: TimestampDeps, plan: KeyPlan, valueBytes: number) {
    this.#deps = deps
    this.#plan = plan
    this.#holdMs = HOLD_MS + Math.ceil(valueBytes / NARROW_LINK_BYTES_PER_MS)
    this.#startedAt = deps.clock.monotonic()
    this.timestamp = deps.hybrid.tick(deps.clock.now(), 0, deps.clockBoundMs)
  }

  /** Sets up a read that takes the turns, and that fails as soon as one is refused. */
  readonly setUpRead: SetUpRound = (deps, plan, round) => {
    const setup = setUpRound(deps, plan, round)
    const replicas: RoundSetup['replicas'] = {
      reachable: (member) => deps.replicas.reachable(member),
      read: (member, { expect }, _deadlineAt, done) => {
        if (this.wasRefused) done(NO_TURN)
        else void race([this.#ask(member, expect, 0), this.#refusal.promise]).then(done)
      },
    }
    if (this.#asked.size === 0) return { ...setup, replicas }
    const rankOf = (member: string): number => Number(!this.#grants.has(member)) + Number(plan.overdue.has(member))
    return { ...setup, replicas, primaries: setup.primaries.toSorted((a, b) => rankOf(a) - rankOf(b)), askAll: false }
  }

  /**
   * Waits for the turns that the read will need, one after another. All writers go by the order of the names, so none
   * waits for another that waits for it. A replica that is late is left to the read, which then asks others too.
   */
  async queue(): Promise<void> {
    const { replicas, clock } = this.#deps
    const plan = this.#plan
    const reachable = setUpRound(this.#deps, plan, 1).primaries.filter((member) => replicas.reachable(member))
    const selfFirst = reachable.toSorted((a, b) => Number(b === plan.self) - Number(a === plan.self))
    const unwritable = lastResorts(replicas, plan.self, selfFirst, plan.r)
    const late = selfFirst.filter((member) => replicas.hedges.silent.has(member) || plan.overdue.has(member))
    const chosen = slowLast(selfFirst, new Set([...unwritable, ...late])).slice(0, plan.r)
    for (const member of chosen.toSorted()) {
      const timeout = Promise.withResolvers<null>()
      const waitMs = this.#waitMs
      const timer = clock.after(2 * waitMs, () => timeout.resolve(null))
      const answer = await race([this.#ask(member, null, waitMs), timeout.promise])
      timer.cancel()
      if (answer === null) plan.overdue.add(member)
      if (answer?.type !== 'answered') return
    }
  }

  /** Makes this try fail without asking a replica. */
  refuse(): void {
    this.wasRefused = true
    this.#refusal.resolve(NO_TURN)
  }

  /**
   * Call once the condition holds for `read`. Returns whether enough turns are held to send the write. Those that are
   * missing, such as the turns of new replicas during a membership change, are taken first.
   */
  async confirm(read: ReadResult): Promise<boolean> {
    const { replicas, pauses } = this.#deps
    this.#read = read
    const isEnough = (): boolean => this.isMajority((member) => this.counts(member))
    if (!isEnough()) {
      const missing = this.#plan.writeTargets.filter((member) => !this.counts(member) && replicas.reachable(member))
      const enough = Promise.withResolvers<void>()
      const asked = missing.map((member) => this.take(member).then(() => isEnough() && enough.resolve()))
      await race([enough.promise, Promise.all(asked)])
    }
    // After a pause, this node's own replica is probably the only one whose turn has not lapsed.
    if (pauses.endedSince(this.#startedAt)) this.refuse()
    else if (isEnough()) return true
    return false
  }

  /** Asks one more replica for its turn, after the read. Resolves with whether the replica then counts. */
  async take(member: string): Promise<boolean> {
    const answer = await this.#ask(member, null, this.#waitMs)
    const counts = this.counts(member)
    // The replica may have a write that the read has missed, and that another try will find.
    if (answer.type === 'answered' && !counts) this.wasRefused = true
    return counts
  }

  /** Whether the replica has given its turn, and held nothing then that the condition was not checked against. */
  counts(member: string): boolean {
    const grant = this.#grants.get(member)
    const read = this.#read
    if (grant === undefined || read === null) return false
    if (grant.storage !== this.#deps.clusterView()?.storageOf(member)) return false
    const { keyState, evictedUpTo = 0, bootstrapping } = grant.answer
    // A new replica lacks only what the replicas that serve reads have. One that is rebuilding has forgotten writes.
    if (bootstrapping && this.#plan.primaries.includes(member)) return false
    if (keyState === null) return evictedUpTo <= latestKnown(read)
    return keyState.versions.every(({ dot, timestamp }) => read.keyState.seen.has(dot) || timestamp <= read.evictedUpTo)
  }

  /** Whether these are a majority of the present primaries, and during a membership change of the other ones too. */
  isMajority(isIncluded: (member: string) => boolean): boolean {
    this.#plan = planAgain(this.#plan, this.#deps.clusterView())
    const { primaries, others } = this.#plan
    return hasMajorityOf(primaries, isIncluded) && (others === null || hasMajorityOf(others.primaries, isIncluded))
  }

  get hasPassed(): boolean {
    return this.isMajority((member) => this.storedAt.has(member) && this.counts(member))
  }

  /** Gives up the turns that are left. If the write may be stored but has not passed, they must lapse instead. */
  end(): void {
    if (this.mayBeStored && !this.hasPassed) return
    const { replicas } = this.#deps
    for (const [member, answer] of this.#asked) {
      if (!this.storedAt.has(member)) void answer.then(() => replicas.endTurn(member, this.#plan.name, this.timestamp))
    }
  }

  /** How long a replica may let a request wait for a turn. It answers before the request counts as late. */
  get #waitMs(): number {
    const { clock, hedgeMs } = this.#deps
    return Math.max(0, Math.min(hedgeMs / 2, (this.#plan.deadlineAt - clock.monotonic()) / 8))
  }

  #ask(member: string, expect: ReplicaRead['expect'], waitMs: number): Promise<ReadAnswer> {
    const known = this.#asked.get(member)
    if (known !== undefined) return known
    const { replicas, clusterView } = this.#deps
    const { name, options, deadlineAt } = this.#plan
    const turn = { timestamp: this.timestamp, holdMs: this.#holdMs, waitMs: Math.ceil(waitMs) }
    const { promise, resolve } = Promise.withResolvers<ReadAnswer>()
    this.#asked.set(member, promise)
    replicas.read(member, { name, expect, trace: options.trace ?? null, turn }, deadlineAt, (answer) => {
      if (answer.type === 'answered') this.#grants.set(member, { answer, storage: clusterView()?.storageOf(member) })
      else if (answer.type === 'refused' && answer.reason === 'no-turn') this.refuse()
      resolve(answer)
    })
    return promise
  }
}
