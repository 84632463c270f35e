// Runs rounds for one batch of commands on one key, until each command has its result or has run out of time.
//
// Invariant: a command is in at most one proposal of any chosen history. Before the batch is applied to a register again,
// the register is checked for the batch's earlier proposals.

import type { Pauses } from '../coordinator/pauses.ts'
import { type Ballot, type Held, isPairQuorum, newestOf } from '../core/atomic/paxos.ts'
import {
  adoptedOf,
  aged,
  asRetry,
  type Command,
  type CommandResult,
  type Proposal,
  propose,
} from '../core/atomic/proposal.ts'
import { decodeRegister, encodeRegister } from '../core/atomic/register.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { sleep } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import type { KeyName } from '../replica/replica.ts'
import type { GenerationFloors } from './generation-floors.ts'
import { type Offer, Round, type RoundDeps, type Tally } from './round.ts'

export interface BatchDeps extends RoundDeps {
  readonly clusterView: () => ClusterView
  readonly random: Random
  readonly floors: GenerationFloors
  readonly pauses: Pauses
  readonly clockBoundMs: number
  /** When this node last found that another proposer had written the results of any key, in monotonic time. */
  readonly takeover: { at: number }
  /** Identifies this process among a register's writers. */
  readonly run: () => number
  /** The time by which this node judges expiry, in Unix milliseconds. */
  readonly nowMs: () => number
}

/** A command that waits for its result. One without steps only has the register written again. */
export interface Job {
  readonly command: Command
  /** In monotonic time. */
  readonly arrivedAt: number
  /** If a peer forwarded it: how long it was on its way, up to the clock skew. */
  readonly transitMs: number | null
  readonly deadlineAt: number
  readonly trace: string | null
  /** Whether it runs here only because its key seemed uncontended. */
  readonly isOptimistic: boolean
  /** The number of proposals with this command that an acceptor may hold. */
  exposures: number
  isOver: boolean
  end(reply: CommandReply): void
}

type Results = readonly (readonly [Job, CommandResult])[]

/** A round gets this long, and each further one twice as long, so that a lost message delays a key only briefly. */
const ROUND_MS = 1000
const BACKOFF_MS_MAX = 64
/** The rounds in a row that may fail without meeting a competing proposer. */
const SETBACKS_MAX = 5

export class Batch {
  readonly #deps: BatchDeps
  readonly #name: KeyName
  #jobs: readonly Job[]
  /** The results of each proposal that an acceptor may hold, in ballot order. */
  #proposed: Map<Ballot, Results> | null = null
  #round: Round | null = null

  constructor(deps: BatchDeps, name: KeyName, jobs: readonly Job[]) {
    this.#deps = deps
    this.#name = name
    this.#jobs = jobs
  }

  get tally(): Tally | null {
    return this.#round?.tally ?? null
  }

  /** Ends every job. */
  async run(): Promise<void> {
    const { clock, random, clusterView, acceptor, floors } = this.#deps
    const { bucket } = this.#name
    if (!floors.isKnown(bucket) && !(await floors.learn(bucket))) return this.#fail('no-quorum')
    const { version: ringVersion } = clusterView().ring
    for (let attempt = 0, setbacks = 0; this.#hasJobs(); attempt++) {
      const view = clusterView()
      const lastDeadlineAt = this.#jobs.reduce((latest, job) => Math.max(latest, job.deadlineAt), 0)
      const deadlineAt = Math.min(lastDeadlineAt, clock.monotonic() + ROUND_MS * 2 ** setbacks)
      const trace = this.#jobs.find((job) => job.trace !== null)?.trace ?? null
      const round = new Round(this.#deps, view, this.#name, deadlineAt, trace)
      // Only as an acceptor can this node keep the register, which records its proposals, from being swept.
      const isAcceptor = acceptor.whyNot(round.address) === null && view.ring.version <= ringVersion + 1
      const canStart = isAcceptor && round.isQuorumInReach
      if (canStart || this.#round === null) this.#round = round
      if (!canStart) return this.#fail('no-quorum')
      if (await (attempt === 0 ? this.#firstRound(round) : this.#fullRound(round))) return
      if (round.isFull) return this.#fail('storage-full')
      setbacks = round.isContended ? 0 : setbacks + 1
      if (setbacks > SETBACKS_MAX) return this.#fail('no-quorum')
      if (attempt > 0) await sleep(clock, random.next() * Math.min(2 ** attempt, BACKOFF_MS_MAX))
    }
  }

  #hasJobs(): boolean {
    if (this.#jobs.some((job) => job.isOver)) this.#jobs = this.#jobs.filter((job) => !job.isOver)
    return this.#jobs.length > 0
  }

  /** Expects that this node holds the newest register, and saves what that allows. Returns whether the jobs have ended. */
  async #firstRound(round: Round): Promise<boolean> {
    const { acceptor, ballots, clock } = this.#deps
    const own = acceptor.held(this.#name)
    const ballot = ballots.next(own.ballot, clock.now())
    const jobs = this.#jobs
    const proposal = this.#propose(own, ballot)
    if (!this.#mustWrite(proposal)) {
      const chosen = await round.read()
      const confirmed = chosen && this.#propose(chosen, ballot)
      return confirmed !== null && !this.#mustWrite(confirmed) && this.#succeed(resultsOf(jobs, confirmed))
    }
    if (!isPairQuorum(round.primaries)) return this.#fullRound(round)
    const promised = round.prepareAlone(ballot, own)
    if (!(promised instanceof Promise ? await promised : promised)) return false
    // A job that ran out of time during the wait was told that nothing is applied.
    if (jobs.some((job) => job.isOver)) return false
    return this.#offer(round, offerOf(proposal, ballot, own.ballot), resultsOf(jobs, proposal))
  }

  async #fullRound(round: Round): Promise<boolean> {
    const { acceptor, ballots, clock, run } = this.#deps
    const own = acceptor.held(this.#name)
    const ballot = ballots.next(own.ballot, clock.now())
    const promised = await round.prepare('propose', ballot, own)
    if (promised === null || !this.#hasJobs()) return false
    const base = newestOf(promised)
    const adopted = adoptedOf(base.register && decodeRegister(base.register), run(), [
      ...(this.#proposed?.keys() ?? []),
    ])
    if (adopted === 'unknown') {
      this.#fail('no-quorum')
      return true
    }
    const earlier = adopted === null ? undefined : this.#proposed?.get(adopted)
    if (earlier !== undefined) {
      const fate = await round.accept({ ballot, after: null, addsData: false, register: base.register })
      return fate === 'chosen' && this.#succeed(earlier)
    }
    // Even a batch that changes nothing writes the register again, which finishes or defeats every proposal in flight.
    const proposal = this.#propose(base, ballot)
    return this.#offer(round, offerOf(proposal, ballot, null), resultsOf(this.#jobs, proposal))
  }

  #mustWrite({ isChange }: Proposal): boolean {
    return isChange || this.#jobs.some(({ command }) => command.steps.length === 0)
  }

  #propose({ register }: Held, ballot: Ballot): Proposal {
    const { clock, run, nowMs, takeover } = this.#deps
    const monotonicMs = clock.monotonic()
    const base = register && decodeRegister(register)
    if (base?.results && base.writers.at(-1)?.run !== run()) takeover.at = monotonicMs
    const commands = this.#jobs.map((job) => (job.command.token === null ? job.command : this.#aged(job, monotonicMs)))
    return propose(base, commands, { run: run(), ballot, nowMs: nowMs(), monotonicMs })
  }

  /** A first attempt that only waited in the queue of a busy key is not refused for the writes that were ahead of it. */
  #aged({ command, arrivedAt, transitMs }: Job, now: number): Command {
    const { pauses, takeover, clockBoundMs } = this.#deps
    const sentAt = arrivedAt - (transitMs ?? 0)
    // Its sender may have given up on this node, and had it applied by another proposer.
    const mayBeResent = transitMs !== null && takeover.at >= sentAt - clockBoundMs
    const since = Math.min(mayBeResent ? sentAt - clockBoundMs : Infinity, pauses.heldSince(arrivedAt) ?? Infinity)
    return since === Infinity ? aged(command, now - sentAt) : asRetry(command, now - Math.min(since, sentAt))
  }

  async #offer(round: Round, offer: Offer, results: Results): Promise<boolean> {
    for (const [job] of results) job.exposures++
    const fate = await round.accept(offer)
    if (fate === 'chosen') return this.#succeed(results)
    if (fate === 'unknown') (this.#proposed ??= new Map()).set(offer.ballot, results)
    else for (const [job] of results) job.exposures--
    return false
  }

  #succeed(results: Results): true {
    const { answers, granted, durable } = this.tally ?? NO_TALLY
    for (const [job, result] of results) {
      const isDone = typeof result !== 'string'
      job.end({
        type: 'command',
        verdict: isDone ? 'done' : result,
        mayApply: false,
        results: isDone ? result : [],
        answers,
        granted,
        durable,
      })
    }
    return true
  }

  #fail(verdict: 'no-quorum' | 'storage-full'): void {
    const { tally } = this
    for (const job of this.#jobs) job.end(failureOf(job, verdict, tally))
  }
}

export const NO_TALLY: Tally = { answers: [], granted: 0, durable: 0 }

export function failureOf(job: Job, verdict: 'no-quorum' | 'storage-full', tally: Tally | null): CommandReply {
  return { type: 'command', verdict, mayApply: job.exposures > 0, results: [], ...(tally ?? NO_TALLY) }
}

function offerOf({ register, addsData }: Proposal, ballot: Ballot, after: Ballot | null): Offer {
  return { ballot, after, addsData, register: encodeRegister(register) }
}

function resultsOf(jobs: readonly Job[], { results }: Proposal): Results {
  return jobs.map((job, i) => [job, results[i] as CommandResult])
}
