// One round for one key: the read, prepare and accept phases, each a quorum call to the key's primary replicas.
//
// Invariant: all phases of a round carry the same member table digest, and an acceptor with another one refuses. So a
// promise or vote never counts across a membership change or the replacement of a storage.

import type { DotAllocator } from '../../dynamo/coordinator/dot-allocator.ts'
import { type QuorumCall, quorumCall } from '../../dynamo/coordinator/quorum-call.ts'
import { failWith, type Loss, lossOf, orLoss } from '../../dynamo/coordinator/replica-answers.ts'
import { slowLast } from '../../dynamo/coordinator/read-targets.ts'
import type { Queued } from '../../dynamo/coordinator/replica-batches.ts'
import type { AtomicQuestion, Replicas } from '../../dynamo/coordinator/replicas.ts'
import {
  type Ballot,
  chosenOf,
  type Held,
  isPairQuorum,
  isQuorum,
  majorityOf,
  NO_BALLOT,
  NOTHING_HELD,
} from '../../core/atomic/paxos.ts'
import type { Dot } from '../../core/causality/dot.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { Eventually } from '../../core/receiver.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { Primaries } from '../../core/ring/ring.ts'
import { invariant } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import {
  type AcceptRequest,
  type AtomicAddress,
  isReadOnlyPrepare,
  type PrepareRequest,
} from '../../support/protocol/atomic-messages.ts'
import type { CommandTally } from '../key-commands/job.ts'
import type { Acceptor, Stored } from './acceptor.ts'
import type { Ballots } from './ballots.ts'
import { type AcceptingRound, type Answer, FastAccept, isGranted, withoutBase } from './fast-accept.ts'

export interface PaxosRoundDeps {
  readonly clock: Clock
  readonly acceptor: Acceptor
  readonly ballots: Ballots
  readonly replicas: Replicas
  /** Whether the member is reachable and knows atomic buckets. */
  readonly canAsk: (member: string) => boolean
  readonly dotAllocator: DotAllocator
  /** Counts a write as in progress until the returned function is called. */
  readonly inProgress: (dot: Dot) => () => void
  readonly hedgeMs: number
}

export type Offer = Pick<AcceptRequest, 'ballot' | 'after' | 'addsData' | 'register'>

/** `refused`: no acceptor has the proposal. `unknown`: a later round may adopt it. */
export type Fate = 'chosen' | 'refused' | 'unknown'

type Ask = (member: string, request: AcceptRequest, done: (answer: Answer) => void) => void

type Phase = Omit<QuorumCall<Answer>, 'clock' | 'hedgeMs'> & Required<Pick<QuorumCall<Answer>, 'judge'>>

const UNREACHABLE: Loss = { type: 'unreachable' }
const NO_REPORTS: ReadonlyMap<string, Held> = new Map()
const NO_ANSWERS: ReadonlyMap<string, Answer> = new Map()

export class PaxosRound implements AcceptingRound {
  readonly address: AtomicAddress
  readonly primaries: Primaries
  /** The primary replicas; during a membership change, both the old and the new ones. */
  readonly acceptors: readonly string[]
  readonly self: string
  readonly deadlineAt: number
  readonly trace: string | null
  readonly #deps: PaxosRoundDeps
  /** The answers in the last phase, which may still be running. */
  #answers: Pick<ReadonlyMap<string, Answer>, 'get'> | null = null
  /** The acceptors that the last phase asked, if not all. */
  #asked: readonly string[] | null = null
  /** What the acceptors reported to `read`. */
  #reports = NO_REPORTS
  #addsData = false

  constructor(deps: PaxosRoundDeps, view: ClusterView, name: KeyName, deadlineAt: number, trace: string | null) {
    const { bucket, key, partition } = name
    const { ring, membersDigest } = view
    this.#deps = deps
    this.self = view.self
    this.deadlineAt = deadlineAt
    this.trace = trace
    this.address = { bucket, key, partition, membersDigest, settingsVersion: view.settingsOf(bucket).version }
    this.primaries = ring.quorumsOf(partition)
    this.acceptors = ring.primaries(partition)
  }

  get isQuorumInReach(): boolean {
    return isQuorum(this.primaries, this.#deps.canAsk)
  }

  /**
   * Returns the chosen proposal, or null if the acceptors that answer do not agree on one. It changes nothing.
   * The acceptors that `isStamping` selects are asked for their sweep stamps too.
   */
  async read(asksAll: boolean = false, isStamping?: (member: string) => boolean): Promise<Held | null> {
    const { canAsk, acceptor, replicas } = this.#deps
    const { primaries, acceptors } = this
    const isAcceptor = acceptors.includes(this.self)
    const own = isAcceptor ? acceptor.held(this.address) : NOTHING_HELD
    const others = slowLast(acceptors, replicas.slow).filter((member) => member !== this.self && canAsk(member))
    const inReach = isAcceptor ? [this.self, ...others] : others
    const needed = primaries.others === null && own.isVote ? majorityOf(acceptors.length) : inReach.length
    const first = asksAll ? inReach : inReach.slice(0, needed)
    const request = this.#prepareRequest('read', NO_BALLOT, own)
    const asked: string[] = []
    let chosen: Held | null = null
    await this.#phase(asked, {
      first,
      reserve: acceptors.filter((member) => !first.includes(member)),
      isSlow: (member) => replicas.slow.has(member),
      asksAgain: isAway,
      ask: (member, done) => {
        asked.push(member)
        this.#ask(member, isStamping?.(member) ? { ...request, purpose: 'stamped-read' } : request, done)
      },
      judge: (answers) => {
        if (answers.size < needed && primaries.others === null && own.isVote) return 'open'
        const reports = reportsIn(answers, own)
        this.#reports = reports
        chosen = chosenOf(primaries, reports)
        return chosen !== null ? 'enough' : isQuorum(primaries, (member) => reports.has(member)) ? 'doubtful' : 'open'
      },
    })
    return chosen
  }

  /** After `read`: the sweep stamps of the acceptors that hold no register, by member. */
  sweepStamps(): ReadonlyMap<string, number> {
    const stamps = new Map<string, number>()
    for (const [member, { register }] of this.#reports) {
      const answer = this.#answers?.get(member)
      if (register === null && answer?.type === 'prepare' && answer.sweepStamp !== undefined)
        stamps.set(member, answer.sweepStamp)
    }
    return stamps
  }

  /** Returns what the reachable acceptors hold, chosen or not. This node's record counts even during a rebuild. */
  async salvage(): Promise<readonly Held[]> {
    const { clock, hedgeMs, canAsk, acceptor } = this.#deps
    const own = this.acceptors.includes(this.self) ? [acceptor.held(this.address)] : []
    const request = this.#prepareRequest('read', NO_BALLOT, NOTHING_HELD)
    const heldIn = (answers: ReadonlyMap<string, Answer>): Held[] => [
      ...own,
      ...reportsIn(answers, NOTHING_HELD).values(),
    ]
    return await quorumCall<Answer>({
      clock,
      hedgeMs,
      first: this.acceptors.filter((member) => member !== this.self && canAsk(member)),
      ask: (member, done) => this.#ask(member, request, done),
      judge: (answers) => (heldIn(answers).some(({ register }) => register !== null) ? 'doubtful' : 'open'),
    }).then(heldIn)
  }

  /**
   * Runs the prepare phase on this node's acceptor only (see `mayVote` and `Acceptor.promiseToSelf`), and returns
   * whether it promised.
   */
  prepareAlone(id: string, ballot: Ballot, own: Stored, budgetMs: number): Eventually<boolean> {
    const { acceptor } = this.#deps
    const promised = budgetMs > 0 ? orLoss(() => acceptor.promiseToSelf(id, own, ballot, budgetMs)) : UNREACHABLE
    if (promised === true) return true
    const fail = (loss: Loss): false => {
      this.#asked = [this.self]
      this.#answers = new Map([[this.self, loss]])
      return false
    }
    return promised instanceof Promise ? promised.catch((error: unknown) => fail(lossOf(error))) : fail(promised)
  }

  /** Returns what the acceptors that promised hold, or null if they are too few: `propose` needs a quorum, and `sweep` all. */
  async prepare(purpose: 'propose' | 'sweep', ballot: Ballot, own: Held): Promise<readonly Held[] | null> {
    const { replicas } = this.#deps
    const request = this.#prepareRequest(purpose, ballot, own)
    const first = this.acceptors
    const isEnough = (answers: ReadonlyMap<string, Answer>): boolean => {
      const hasPromised = (member: string): boolean => isGranted(answers.get(member))
      return purpose === 'propose' ? isQuorum(this.primaries, hasPromised) : first.every(hasPromised)
    }
    const answers = await this.#phase(null, {
      first,
      ask: (member, done) => this.#ask(member, request, done),
      judge: (answers) => (isEnough(answers) ? 'enough' : doubtOf(answers)),
      isSlow: (member) => replicas.slow.has(member),
      asksAgain: isAway,
    })
    return isEnough(answers) ? [...reportsIn(answers, own).values()] : null
  }

  /**
   * With `after`, the proposal is valid only once another acceptor has voted for it, so this node votes after that one.
   * Two other votes choose it without waiting for the local fsync.
   */
  accept(offer: Offer, done: (fate: Fate) => void): void {
    const { dotAllocator, inProgress, replicas, canAsk } = this.#deps
    const dot = dotAllocator.next(this.address.partition)
    // The fields are copied one by one, because object spread would cost more than the rest of this method.
    const { bucket, key, partition, membersDigest, settingsVersion } = this.address
    const { ballot, after, addsData, register } = offer
    invariant(
      after === null || isPairQuorum(this.primaries),
      'the prepare phase is skipped only where two are a quorum',
    )
    const { actor, counter } = dot
    const request: AcceptRequest = {
      type: 'accept',
      bucket,
      key,
      partition,
      membersDigest,
      settingsVersion,
      ballot,
      after,
      addsData,
      register,
      actor,
      counter,
    }
    this.#addsData = addsData
    const endWrite = inProgress(dot)
    const end = (fate: Fate): void => {
      endWrite()
      done(fate)
    }
    if (after === null || !replicas.full.isEmpty || !this.acceptors.every(canAsk))
      return void this.#acceptInFull(request, null).then(end)
    const fast = new FastAccept(this, request, (isChosen) => {
      if (isChosen) end('chosen')
      else void this.#acceptInFull(request, fast).then(end)
    })
    this.#answers = fast
    fast.begin()
  }

  async #acceptInFull(request: AcceptRequest, fast: FastAccept | null): Promise<Fate> {
    const { dotAllocator, replicas } = this.#deps
    const { acceptors } = this
    const isChosen = (answers: ReadonlyMap<string, Answer>): boolean =>
      isQuorum(this.primaries, (member) => isGranted(answers.get(member)))
    const isFull = fast === null && this.isFull
    const adoptable = new Set(acceptors.filter((member) => fast?.hasAsked(member)))
    const askOrAdopt: Ask = (member, sent, done) =>
      adoptable.delete(member) ? fast?.adopt(member, done) : this.#ask(member, sent, done)
    const ask = isFull ? this.#askingFullFirst() : askOrAdopt
    let othersLeft = acceptors.length - 1
    let unasked = othersLeft
    let wasLost = false
    let takeOwn: ((answer: Answer) => void) | null = null
    const askInPair = (member: string, done: (answer: Answer) => void): void => {
      if (member === this.self) return void (takeOwn = done)
      // An acceptor that is asked again has been counted off once.
      if (unasked-- <= 0) othersLeft++
      ask(member, request, (answer) => {
        const take = isGranted(answer) || --othersLeft === 0 ? takeOwn : null
        if (take !== null) {
          takeOwn = null
          if (isGranted(answer)) askOrAdopt(this.self, withoutBase(request), take)
          else take(NOT_ASKED)
        }
        done(answer)
      })
    }
    const answers = await this.#phase(null, {
      first: [this.self, ...acceptors.filter((member) => member !== this.self)],
      ask: request.after === null ? (member, done) => ask(member, request, done) : askInPair,
      judge: (answers) => (isChosen(answers) ? 'enough' : doubtOf(answers)),
      isSlow: (member) => (member === this.self ? takeOwn !== null : replicas.slow.has(member)),
      asksAgain: (answer, member) => {
        // An acceptor whose reply was lost may have voted, whatever it answers next.
        wasLost ||= answer.type === 'failed'
        return !isFull && member !== this.self && isAway(answer)
      },
    })
    takeOwn = null
    if (isChosen(answers)) return 'chosen'
    if (![...answers.values()].some(isGranted)) dotAllocator.abandon(request.partition, request)
    return wasLost || acceptors.some((member) => mayHold(answers.get(member))) ? 'unknown' : 'refused'
  }

  /** `asked` is filled while the phase runs, or null if the phase asks every acceptor. */
  #phase(asked: readonly string[] | null, phase: Phase): Promise<ReadonlyMap<string, Answer>> {
    const { clock, hedgeMs } = this.#deps
    this.#asked = asked
    this.#answers = NO_ANSWERS
    return quorumCall<Answer>({ ...phase, clock, hedgeMs, judge: (answers) => phase.judge((this.#answers = answers)) })
  }

  /** Whether the last proposal cannot reach a quorum because too many acceptors are full. */
  get isFull(): boolean {
    const { canAsk, replicas } = this.#deps
    if (replicas.full.isEmpty && this.#answers === null) return false
    // An acceptor that is not full may still lack the space for this register, even for one that is only adopted.
    const hasSpace = (member: string): boolean => {
      const answer = this.#answers?.get(member)
      if (answer?.type === 'refused' && answer.reason === 'storage-full') return false
      return canAsk(member) && !(this.#addsData && replicas.full.has(member))
    }
    return this.isQuorumInReach && !isQuorum(this.primaries, hasSpace)
  }

  /**
   * Asks the peers that were recently full first, and the others only once one of those has voted
   * (`coordinator/full-replicas.ts`).
   */
  #askingFullFirst(): Ask {
    const first = this.acceptors.filter((member) => member !== this.self && this.#deps.replicas.full.has(member))
    const waiting: (() => void)[] = []
    let left = first.length
    let hasVote = false
    const ask: Ask = (member, request, done) => {
      if (first.includes(member)) {
        this.#ask(member, request, (answer) => {
          hasVote ||= isGranted(answer)
          if (--left === 0 || hasVote) for (const next of waiting.splice(0)) next()
          done(answer)
        })
      } else if (hasVote) this.#ask(member, request, done)
      else if (left === 0) done(NOT_ASKED)
      else waiting.push(() => ask(member, request, done))
    }
    return ask
  }

  /** Whether an acceptor in the last phase had a higher ballot or a newer proposal. Another round is then likely to succeed. */
  get isContended(): boolean {
    return this.acceptors.some((member) => isOutvoted(this.#answers?.get(member)))
  }

  get tally(): CommandTally {
    let granted = 0
    let durable = 0
    const answers = this.acceptors.map((node) => {
      const answer = this.#answers?.get(node)
      if (isGranted(answer) && this.primaries.readers.includes(node)) {
        granted++
        if (answer?.type === 'accept' && answer.durable) durable++
      }
      return { node, answer: answer ? describe(answer) : this.#describeSilent(node) }
    })
    return { answers, granted, durable }
  }

  #describeSilent(member: string): string {
    if (this.#answers !== null && (this.#asked?.includes(member) ?? true)) return 'in-flight'
    return this.#deps.canAsk(member) ? 'not-asked' : 'unreachable'
  }

  #prepareRequest(purpose: PrepareRequest['purpose'], ballot: Ballot, own: Held): PrepareRequest {
    const { bucket, key, partition, membersDigest, settingsVersion } = this.address
    return {
      type: 'prepare',
      bucket,
      key,
      partition,
      membersDigest,
      settingsVersion,
      purpose,
      ballot,
      known: own.ballot,
    }
  }

  #ask(member: string, request: PrepareRequest | AcceptRequest, done: (answer: Answer) => void): void {
    const { clock, canAsk } = this.#deps
    const { deadlineAt, trace } = this
    if (deadlineAt <= clock.monotonic() || !canAsk(member)) return done(UNREACHABLE)
    if (member === this.self) return this.askSelf(request, done)
    const take = (answer: Answer): void => {
      this.observe(member, request, answer)
      done(answer)
    }
    this.send(member, { question: { request, trace }, deadlineAt, done: take })
  }

  send(member: string, queued: Queued<AtomicQuestion & { request: PrepareRequest | AcceptRequest }, Answer>): void {
    const { request } = queued.question
    // A batch is answered only when all its requests are. So reads and accepts are batched separately, and a prepare is
    // sent alone, since it may wait for an fsync that the other keys do not need.
    const group = request.type === 'accept' ? 'accept' : isReadOnlyPrepare(request) ? 'read' : null
    const bytes = request.key.length + (request.type === 'accept' ? (request.register?.length ?? 0) : 0)
    this.#deps.replicas.queueAtomic(member, group, bytes, queued)
  }

  observe(member: string, request: PrepareRequest | AcceptRequest, answer: Answer): void {
    const { ballots, replicas } = this.#deps
    if (answer.type === 'accept' || answer.type === 'prepare') ballots.promises.observe(answer.highest)
    if (request.type === 'accept' && request.addsData) replicas.full.note(member, answer)
  }

  askSelf(request: PrepareRequest | AcceptRequest, done: (answer: Answer) => void): void {
    const { clock, acceptor } = this.#deps
    const budgetMs = this.deadlineAt - clock.monotonic()
    if (budgetMs <= 0) return done(UNREACHABLE)
    const answer = orLoss(() =>
      request.type === 'prepare' ? acceptor.prepare(request, budgetMs) : acceptor.accept(request, budgetMs),
    )
    if (answer instanceof Promise) void answer.then(done, failWith(done))
    else done(answer)
  }
}

/** Stands for the answer of an acceptor that was not asked, because none of the full acceptors voted. */
const NOT_ASKED: Loss = { type: 'unreachable' }

/** Whether the acceptor has a higher ballot or a newer proposal. */
function isOutvoted(answer: Answer | undefined): boolean {
  return answer !== undefined && 'isGranted' in answer && !answer.isGranted
}

/** Whether the acceptor was out of reach or starting, so that it may be back before a silent one answers. */
function isAway(answer: Answer): boolean {
  return answer.type === 'refused' ? answer.reason === 'not-serving' : !('isGranted' in answer)
}

function mayHold(answer: Answer | undefined): boolean {
  return answer === undefined || answer.type === 'failed' || isGranted(answer)
}

function doubtOf(answers: ReadonlyMap<string, Answer>): 'doubtful' | 'open' {
  for (const answer of answers.values()) {
    if (isOutvoted(answer) || (answer.type === 'refused' && answer.reason === 'stale-members')) return 'doubtful'
  }
  return 'open'
}

function reportsIn(answers: ReadonlyMap<string, Answer>, own: Held): ReadonlyMap<string, Held> {
  const reports = new Map<string, Held>()
  for (const [member, answer] of answers) {
    if (answer.type !== 'prepare' || !answer.isGranted) continue
    const { ballot, isVote, register } = answer
    reports.set(member, { ballot, isVote, register: ballot === own.ballot ? own.register : register })
  }
  return reports
}

function describe(answer: Answer): string {
  if (answer === NOT_ASKED) return 'answered'
  if (answer.type === 'refused') return `refused:${answer.reason}`
  if (!('isGranted' in answer)) return answer.type
  return !answer.isGranted ? 'refused:higher-ballot' : answer.type === 'accept' ? 'stored' : 'answered'
}
