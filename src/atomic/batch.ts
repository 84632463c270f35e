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
  isReadOnly,
  type Proposal,
  propose,
} from '../core/atomic/proposal.ts'
import { decodeRegister, encodeRegister } from '../core/atomic/register.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { KeyName } from '../core/ring/partition.ts'
import { invariant } from '../errors.ts'
import { sleep } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import type { GenerationFloors } from './generation-floors.ts'
import { type Offer, PaxosRound, type PaxosRoundDeps, type VoteTally } from './round.ts'

export interface ProposalBatchDeps extends PaxosRoundDeps {
  readonly clusterView: () => ClusterView
  readonly random: Random
  readonly floors: GenerationFloors
  readonly pauses: Pauses
  readonly clockBoundMs: number
  /** The monotonic time at which this node last found a result window, of any key, that another proposer had written last. */
  readonly takeover: { at: number }
  /** Identifies this process among a register's writers. */
  readonly run: () => number
  /** The current time for expiry checks, in Unix milliseconds. */
  readonly nowMs: () => number
}

/** A command that waits for its result. A command without steps just forces a write of the register. */
export interface Job {
  readonly command: Command
  /** In monotonic time. */
  readonly arrivedAt: number
  /** The time in transit, give or take the clock skew, if a peer forwarded the command; otherwise null. */
  readonly transitMs: number | null
  readonly deadlineAt: number
  readonly trace: string | null
  /** Whether this node proposes it, instead of forwarding it, only because its key seemed uncontended. */
  readonly isOptimistic: boolean
  /** The number of proposals that contain this command and that an acceptor may have stored. Above 0, a failure is in doubt. */
  exposures: number
  isOver: boolean
  end(reply: CommandReply): void
}

type Results = readonly (readonly [Job, CommandResult])[]

/**
 * The timeout of a round. It is short, so that a lost message delays a key only briefly, and doubles after each round
 * that used at least half of it. A quick refusal does not show that a round needs longer.
 */
const ROUND_MS = 1000
const BACKOFF_MS_MAX = 64
/** How many rounds in a row may fail for reasons other than a competing proposer. */
const SETBACKS_MAX = 5

export class ProposalBatch {
  readonly #deps: ProposalBatchDeps
  readonly #name: KeyName
  #jobs: readonly Job[]
  /** The results of each proposal that an acceptor may hold, in ballot order. */
  #proposed: Map<Ballot, Results> | null = null
  #round: PaxosRound | null = null

  constructor(deps: ProposalBatchDeps, name: KeyName, jobs: readonly Job[]) {
    this.#deps = deps
    this.#name = name
    this.#jobs = jobs
  }

  get tally(): VoteTally | null {
    return this.#round?.tally ?? null
  }

  /** Resolves once every job has been answered. */
  async run(): Promise<void> {
    const { clock, random, clusterView, acceptor, floors } = this.#deps
    const { bucket } = this.#name
    if (!floors.isKnown(bucket) && !(await floors.learn(bucket))) return this.#fail()
    const { version: ringVersion } = clusterView().ring
    let roundMs = ROUND_MS
    for (let attempt = 0, setbacks = 0; this.#hasJobs(); attempt++) {
      const view = clusterView()
      const lastDeadlineAt = this.#jobs.reduce((latest, job) => Math.max(latest, job.deadlineAt), 0)
      const startedAt = clock.monotonic()
      const deadlineAt = Math.min(lastDeadlineAt, startedAt + roundMs)
      const trace = this.#jobs.find((job) => job.trace !== null)?.trace ?? null
      const round = new PaxosRound(this.#deps, view, this.#name, deadlineAt, trace)
      // The register records which of this node's proposals were adopted. Only an acceptor can keep the sweeper from
      // removing it, so the batch fails if this node is no longer one.
      const isAcceptor = acceptor.whyNot(round.address) === null && view.ring.version <= ringVersion + 1
      const canStart = isAcceptor && round.isQuorumInReach
      if (canStart || this.#round === null) this.#round = round
      if (!canStart) return this.#fail()
      if (await (attempt === 0 ? this.#firstRound(round) : this.#fullRound(round))) return
      if (round.isFull) this.#refuseWrites()
      if (clock.monotonic() - startedAt >= roundMs / 2) roundMs *= 2
      setbacks = round.isContended ? 0 : setbacks + 1
      if (setbacks > SETBACKS_MAX) return this.#fail()
      if (attempt > 0) await sleep(clock, random.next() * Math.min(2 ** attempt, BACKOFF_MS_MAX))
    }
  }

  #hasJobs(): boolean {
    if (this.#jobs.some((job) => job.isOver)) this.#jobs = this.#jobs.filter((job) => !job.isOver)
    return this.#jobs.length > 0
  }

  /**
   * The fast path, which assumes that this node holds the newest register and so skips a phase where it can. Returns
   * whether the jobs have been answered.
   */
  async #firstRound(round: PaxosRound): Promise<boolean> {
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
    // A job that timed out during the wait was answered `not-applied`, so this proposal must not be sent.
    if (jobs.some((job) => job.isOver)) return false
    return this.#offer(round, offerOf(proposal, ballot, own.ballot), resultsOf(jobs, proposal))
  }

  async #fullRound(round: PaxosRound): Promise<boolean> {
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
      this.#fail()
      return true
    }
    const earlier = adopted === null ? undefined : this.#proposed?.get(adopted)
    invariant(adopted === null || earlier !== undefined, 'an adopted proposal is completed, and not applied again')
    if (earlier !== undefined) {
      const fate = await round.accept({ ballot, after: null, addsData: false, register: base.register })
      return fate === 'chosen' && this.#succeed(earlier)
    }
    // Even a batch that changes nothing writes the register, so that every proposal in flight is either completed or
    // overridden.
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

  /**
   * Adds the time that the job has waited to the age of its command. A short wait does not count for a first attempt
   * that cannot have a duplicate. Otherwise the writes queued ahead of it could get it refused as too old.
   */
  #aged({ command, arrivedAt, transitMs }: Job, now: number): Command {
    const { pauses, takeover, clockBoundMs } = this.#deps
    const sentAt = arrivedAt - (transitMs ?? 0)
    // The sender may have timed out on this node and sent the command to another proposer.
    const mayBeResent = transitMs !== null && takeover.at >= sentAt - clockBoundMs
    const since = Math.min(mayBeResent ? sentAt - clockBoundMs : Infinity, pauses.heldSince(arrivedAt) ?? Infinity)
    return since === Infinity ? aged(command, now - sentAt) : asRetry(command, now - Math.min(since, sentAt))
  }

  async #offer(round: PaxosRound, offer: Offer, results: Results): Promise<boolean> {
    for (const [job] of results) {
      invariant(!job.isOver, 'a command that has been answered is not proposed')
      job.exposures++
    }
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

  /** The reads of the batch go on, because they may need no space. */
  #refuseWrites(): void {
    const { tally } = this
    for (const job of this.#jobs) if (!isReadOnly(job.command)) job.end(failureOf(job, 'storage-full', tally))
  }

  #fail(): void {
    const { tally } = this
    for (const job of this.#jobs) job.end(failureOf(job, 'no-quorum', tally))
  }
}

export const NO_TALLY: VoteTally = { answers: [], granted: 0, durable: 0 }

export function failureOf(job: Job, verdict: 'no-quorum' | 'storage-full', tally: VoteTally | null): CommandReply {
  return { type: 'command', verdict, mayApply: job.exposures > 0, results: [], ...(tally ?? NO_TALLY) }
}

function offerOf({ register, addsData }: Proposal, ballot: Ballot, after: Ballot | null): Offer {
  return { ballot, after, addsData, register: encodeRegister(register) }
}

function resultsOf(jobs: readonly Job[], { results }: Proposal): Results {
  return jobs.map((job, i) => [job, results[i] as CommandResult])
}
