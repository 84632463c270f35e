// Gets a command executed from any node. A read first asks the acceptors directly. Everything else goes to the first
// reachable primary replica in the key's preference list, so that a contended key has one proposer.
//
// Invariant: a write goes to a second proposer only if the first certainly applied nothing, or if it has an idempotency
// token. Then both proposers know its age, and refuse it if the key may have forgotten the other's result.

import type { Loss } from '../coordinator/replica-answers.ts'
import { NO_BALLOT } from '../core/atomic/paxos.ts'
import { aged, asRetry, type Command, isReadOnly, propose } from '../core/atomic/proposal.ts'
import { decodeRegister } from '../core/atomic/register.ts'
import { sleep } from '../ports/clock.ts'
import type { CommandReply, CommandRequest } from '../protocol/atomic-messages.ts'
import type { KeyName } from '../replica/replica.ts'
import type { Refused } from './acceptor.ts'
import type { Proposer, ProposerDeps } from './proposer.ts'
import { Round } from './round.ts'

export interface RouterDeps extends ProposerDeps {
  /** How long to keep trying while links come up or member tables are synced. */
  readonly reachGraceMs: number
}

const PAUSE_MS = 25
/** A proposer gives up this much earlier than its caller, so that the caller learns whether anything was applied. */
const REPLY_MS_MAX = 100
/** Well below a link's `inboundMax`: a link that stops reading would also hold back the votes that the commands wait for. */
const FORWARDED_MAX = 1024
/**
 * A command that is on its way when a link closes has an unknown outcome. So a draining proposer goes on refusing commands
 * for a moment, and a node that was refused asks that proposer last for a while.
 */
const LINGER_MS = 250
const AVOID_MS = 2000

export class Router {
  readonly #deps: RouterDeps
  readonly #proposer: Proposer
  #forwarded = 0
  /** Until when each member is asked last, in monotonic time. */
  readonly #avoided = new Map<string, number>()
  #servedPeerAt = -Infinity
  readonly #waiting: (() => void)[] = []

  constructor(deps: RouterDeps, proposer: Proposer) {
    this.#deps = deps
    this.#proposer = proposer
  }

  /** `heldSince` says since when a pause of this node may have held the command up, if one has. */
  async execute(
    name: KeyName,
    command: Command,
    deadlineAt: number,
    trace: string | null,
    heldSince: () => number | null,
  ): Promise<CommandReply> {
    const { clock, clusterView, canAsk, reachGraceMs, clockBoundMs } = this.#deps
    const isRead = isReadOnly(command)
    const startedAt = clock.monotonic()
    let failedAt = Infinity
    let mayApply = false
    let wasSent = false
    // These may still have the command in a queue, and could not tell that it was resent to themselves.
    const silent: string[] = []
    const current = (): Command => {
      const since = heldSince()
      const waitedMs = clock.monotonic() - (since ?? startedAt)
      // The proposer measures the way to it by two wall clocks.
      if (mayApply) return asRetry(command, waitedMs + clockBoundMs)
      return wasSent || since !== null ? asRetry(command, waitedMs) : aged(command, waitedMs)
    }
    for (;;) {
      const view = clusterView()
      const round = new Round(this.#deps, view, name, deadlineAt, trace)
      const agreed = isRead && round.isQuorumInReach ? await this.#read(round, command) : null
      if (agreed !== null) return agreed
      let failure: CommandReply | null = null
      for (const member of this.#inOrder(round.acceptors)) {
        if (!canAsk(member) || silent.includes(member) || clock.monotonic() >= deadlineAt) continue
        const request = (): CommandRequest => ({ type: 'command', ...round.address, ...current() })
        const answer: CommandReply | Loss = await (member === view.self
          ? this.#serve(request(), deadlineAt - clock.monotonic(), trace, null)
          : this.#forward(member, request, deadlineAt, trace))
        if (answer.type === 'command' && answer.verdict !== 'no-quorum')
          return mayApply ? { ...answer, mayApply } : answer
        wasSent = true
        if (answer.type === 'failed' && !isRead) silent.push(member)
        mayApply ||= !isRead && (answer.type === 'failed' || (answer.type === 'command' && answer.mayApply))
        failure = answer.type === 'command' ? answer : (failure ?? failureAt(round, member, answer))
        if (mayApply && command.token === null) return { ...failure, mayApply }
      }
      failedAt = Math.min(failedAt, clock.monotonic())
      const isOver = clock.monotonic() + PAUSE_MS >= Math.min(deadlineAt, failedAt + reachGraceMs)
      if (isOver || view.settingsOf(name.bucket).version !== round.address.settingsVersion)
        return { ...(failure ?? failureAt(round, null, { type: 'unreachable' })), mayApply }
      await sleep(clock, PAUSE_MS)
    }
  }

  #inOrder(primaries: readonly string[]): readonly string[] {
    const avoided = this.#avoided
    if (avoided.size === 0) return primaries
    for (const [member, until] of avoided) if (until <= this.#deps.clock.monotonic()) avoided.delete(member)
    return primaries.toSorted((a, b) => Number(avoided.has(a)) - Number(avoided.has(b)))
  }

  /** Whether a draining node should wait, because it is proposing or peers have just been forwarding commands to it. */
  get isNeededByPeers(): boolean {
    const { acceptor, clock } = this.#deps
    return acceptor.proposing.size > 0 || clock.monotonic() < this.#servedPeerAt + LINGER_MS
  }

  /** Proposes a command on this node. */
  #serve(
    request: CommandRequest,
    budgetMs: number,
    trace: string | null,
    transitMs: number | null,
  ): Promise<CommandReply> | Refused {
    const reason = this.#deps.acceptor.whyNot(request)
    return reason === null
      ? this.#proposer.submit(request, request, budgetMs, trace, transitMs)
      : { type: 'refused', reason }
  }

  /** `sentAtMs` is by the peer's clock. It shows a delay in the network or a pause of this process, up to the clock skew. */
  serveForPeer(request: CommandRequest, budgetMs: number, sentAtMs: number): Promise<CommandReply> | Refused {
    const { clock, nowMs } = this.#deps
    this.#servedPeerAt = clock.monotonic()
    return this.#serve(request, budgetMs - Math.min(REPLY_MS_MAX, budgetMs / 10), null, Math.max(0, nowMs() - sentAtMs))
  }

  /** Null if the acceptors disagree or the value has expired. Either needs a round. */
  async #read(round: Round, command: Command): Promise<CommandReply | null> {
    const chosen = await round.read()
    if (chosen === null) return null
    const reader = { run: 0, ballot: NO_BALLOT, nowMs: this.#deps.nowMs(), monotonicMs: 0 }
    const { isChange, results } = propose(chosen.register && decodeRegister(chosen.register), [command], reader)
    const [result] = results
    if (isChange || typeof result !== 'object') return null
    return { type: 'command', verdict: 'done', mayApply: false, results: result, ...round.tally }
  }

  async #forward(
    member: string,
    request: () => CommandRequest,
    deadlineAt: number,
    trace: string | null,
  ): Promise<CommandReply | Loss> {
    const { clock, replicas } = this.#deps
    if (this.#forwarded < FORWARDED_MAX) this.#forwarded++
    else if (!(await this.#turn(deadlineAt))) return { type: 'unreachable' }
    const budgetMs = deadlineAt - clock.monotonic()
    const sent = request()
    const answer = await new Promise<CommandReply | Loss>((resolve) => {
      if (budgetMs > 0) replicas.call(member, sent, { budgetMs, trace }, resolve)
      else resolve({ type: 'unreachable' })
    })
    this.#passTurn()
    if (answer.type === 'refused' && answer.reason === 'not-serving')
      this.#avoided.set(member, clock.monotonic() + AVOID_MS)
    const isMalformed =
      answer.type === 'command' && answer.verdict === 'done' && answer.results.length !== sent.steps.length
    return isMalformed ? { type: 'failed' } : answer
  }

  /** Waits until a forwarded command has ended. False if the deadline comes first. */
  #turn(deadlineAt: number): Promise<boolean> {
    const { clock } = this.#deps
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        resolve(true)
      }
      const timer = clock.after(deadlineAt - clock.monotonic(), () => {
        this.#waiting.splice(this.#waiting.indexOf(wake), 1)
        resolve(false)
      })
      this.#waiting.push(wake)
    })
  }

  #passTurn(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#forwarded--
    else next()
  }
}

/** The reply in place of a proposer's, which did not come. */
function failureAt(round: Round, member: string | null, loss: Loss): CommandReply {
  const { answers, granted, durable } = round.tally
  const answer = loss.type === 'refused' ? `refused:${loss.reason}` : loss.type
  const noted = answers.map((entry) => (entry.node === member ? { node: member, answer } : entry))
  return { type: 'command', verdict: 'no-quorum', mayApply: false, results: [], answers: noted, granted, durable }
}
