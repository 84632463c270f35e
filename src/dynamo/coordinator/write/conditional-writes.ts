// Runs the conditional writes of `siblings` and `lww` buckets, each in a turn of its key (`turn.ts`).
//
// The writes of one key take turns on this node first, so a replica has at most one contender from each node. A write
// that has met no other asks the replicas for their turns at once, which costs no round trip. If one refuses, the write
// gives up the others, and waits for them in an order that cannot deadlock.

import { writesOf } from '../../../core/causality/attempts.ts'
import { holds } from '../../../core/causality/key-state.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { idOf } from '../../../core/ring/partition.ts'
import { sleep } from '../../../support/ports/clock.ts'
import { Semaphore } from '../../../support/semaphore.ts'
import { emptyResult, notStrict } from '../answers.ts'
import type { DeleteOutcome, Failure, PutOutcome } from '../operations.ts'
import { type KeyPlan, planAgain } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { quorumCall } from '../replicas/quorum-call.ts'
import type { WriteAttempt } from './quorum-write.ts'
import type { TimestampDeps } from './timestamps.ts'
import { Turn } from './turn.ts'
import { TurnWrite } from './turn-write.ts'

type Outcome = PutOutcome | DeleteOutcome

/** The longest pause before a further try. It is random, so that writers who have collided do not collide again. */
const RETRY_MS_MAX = 20

export class ConditionalWrites {
  readonly #deps: TimestampDeps
  /** For each key with a conditional write in progress, the queue of those writes. */
  readonly #queues = new Map<string, Semaphore>()

  constructor(deps: TimestampDeps) {
    this.#deps = deps
  }

  /** Calls `write` with a turn, until it has an outcome. It gets none if the condition cannot be exact. */
  async run<T extends Outcome>(
    plan: KeyPlan,
    valueBytes: number,
    write: (inTurn: TurnWrite | undefined) => Promise<T>,
  ): Promise<T> {
    const { clock, hedgeMs } = this.#deps
    if (!hasMajorityQuorums(plan)) return withoutStrict(await write(undefined))

    // A write that is sent just before its deadline would have an unknown outcome.
    const lastTryAt = plan.deadlineAt - Math.min(hedgeMs, plan.options.timeoutMs / 4)
    const id = idOf(plan.name)
    const queue = this.#queues.get(id) ?? new Semaphore(1)
    this.#queues.set(id, queue)
    const isContended = queue.weight > 0
    const place = await queue.reserveWithin(1, Math.max(0, lastTryAt - clock.monotonic()), clock)
    try {
      for (let tries = 1; ; tries++) {
        const turn = new Turn(this.#deps, plan, valueBytes)
        if (place === null) turn.refuse()
        else if (isContended || tries > 1) await turn.queue()
        const outcome = await this.#try(turn, write)
        const wasInTheWay = outcome.type === 'quorum-not-met' && turn.wasRefused && !turn.mayBeStored
        if (!wasInTheWay || place === null || clock.monotonic() >= lastTryAt) return outcome
        if (tries > 1) await sleep(clock, this.#deps.random.next() * RETRY_MS_MAX)
      }
    } finally {
      place?.[Symbol.dispose]()
      if (queue.weight === 0 && this.#queues.get(id) === queue) this.#queues.delete(id)
    }
  }

  async #try<T>(turn: Turn, write: (inTurn: TurnWrite) => Promise<T>): Promise<T> {
    const inTurn = new TurnWrite(this.#deps, turn)
    try {
      return await write(inTurn)
    } finally {
      inTurn.end()
      turn.end()
    }
  }

  /**
   * Decides how a retry sends the earlier attempt that its read has found. That attempt may have missed its majority,
   * while another writer passed. So it succeeds only if it has passed, or is the key's only write and can pass now.
   */
  async prepareRetry(
    plan: KeyPlan,
    attempt: WriteAttempt,
    read: ReadResult,
    inTurn: TurnWrite,
  ): Promise<WriteAttempt | Failure> {
    const { turn } = inTurn
    const { version, keyState } = attempt
    if (version.token !== null && (await this.#hasPassed(plan, version.token.id, turn))) return attempt
    const isOnlyWrite = holds(keyState.versions, version.dot) && writesOf(keyState.versions).length === 1
    return isOnlyWrite && (await turn.confirm(read)) ? { ...attempt, inTurn } : withoutTurn(plan, turn, 'unknown')
  }

  /**
   * Whether a majority of the primaries remember that they have stored the write with this idempotency token in its
   * turn. The key's record cannot tell, because repair spreads a write that has not passed just the same.
   */
  async #hasPassed(first: KeyPlan, token: string, turn: Turn): Promise<boolean> {
    const { clock, clusterView, replicas, hedgeMs } = this.#deps
    const { writeTargets, deadlineAt } = planAgain(first, clusterView())
    const isProven = (answers: ReadonlyMap<string, boolean>): boolean =>
      turn.isMajority((member) => answers.get(member) === true)
    const answers = await quorumCall<boolean>({
      clock,
      hedgeMs,
      deadlineAt,
      first: writeTargets,
      ask: (member, done) => replicas.askTurnOutcome(member, token, deadlineAt, done),
      evaluate: (some) => {
        if (isProven(some)) return 'enough'
        return turn.isMajority((member) => some.has(member)) ? 'doubtful' : 'open'
      },
    })
    return isProven(answers)
  }
}

function hasMajorityQuorums({ n, r, w, others }: KeyPlan): boolean {
  const isEnoughForOthers = others === null || others.w >= effectiveQuorum('quorum', others.primaries.length)
  return Math.min(r, w) >= effectiveQuorum('quorum', n) && isEnoughForOthers
}

function withoutStrict<T extends Outcome>(outcome: T): T {
  return { ...outcome, receipt: notStrict(outcome.receipt) }
}

/** The failure of a conditional write that could not get the turns of a majority. */
export function withoutTurn(plan: KeyPlan, turn: Turn, outcome: 'not-applied' | 'unknown'): Failure {
  const required = effectiveQuorum('quorum', plan.n)
  const replicas = plan.writeTargets.map((node) => ({
    node,
    answer: turn.counts(node) ? 'not-asked' : 'refused:no-turn',
  }))
  return {
    type: 'quorum-not-met',
    operation: 'write',
    required,
    acknowledged: 0,
    replicas,
    outcome,
    ...emptyResult(plan, required),
  }
}
