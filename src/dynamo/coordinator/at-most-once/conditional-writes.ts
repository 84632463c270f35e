// Runs the conditional writes of `siblings` and `lww` buckets, each in a turn of its key (`turn.ts`).
//
// A write that meets no other asks the replicas for their turns with its read, which costs no round trip. Once it has met
// one, it first reads without a turn. G27 concerns only the writes that pass, so that read is enough to refuse a false
// condition, and the losers of a key never stand in the way of its winner. Of the other writes, one at a time on each node
// waits for the turns, in an order that cannot deadlock.

import { writesOf } from '../../../core/at-most-once/attempts.ts'
import { holds } from '../../../core/causality/key-state.ts'
import type { WriteToken } from '../../../core/at-most-once/tokens.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { Eventually } from '../../../core/receiver.ts'
import { idOf } from '../../../core/ring/partition.ts'
import { invariant } from '../../../errors.ts'
import { sleep } from '../../../support/ports/clock.ts'
import { NO_HOLD } from '../../../support/protocol/turn-messages.ts'
import { emptyResult, notStrict } from '../answers.ts'
import type { DeleteOutcome, Failure, PutOutcome } from '../operations.ts'
import { type KeyPlan, planAgain } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { quorumCall } from '../replicas/quorum-call.ts'
import { type ConditionalOptions, mustRuleOutEarlierAttempt, termsOf, tokenOf } from './conditional-terms.ts'
import { Contenders } from './contenders.ts'
import type { ExpiryRecorder } from '../write/expiry-recorder.ts'
import { type VersionTurn, writeAgain, type WrittenVersion } from '../write/new-version.ts'
import { type PutBase, readBase } from './put-base.ts'
import type { StartedRequest, WriteAttempt } from '../write/quorum-write.ts'
import { Turn, type TurnDeps } from './turn.ts'
import { TurnWrite } from './turn-write.ts'

type Outcome = PutOutcome | DeleteOutcome

/** A conditional PUT or DELETE. */
export interface ConditionalWrite<T extends Outcome> {
  readonly started: StartedRequest
  readonly options: ConditionalOptions
  /** Writes a new version, once the condition has held for `read`. There is no turn if the condition cannot be exact. */
  write(base: PutBase, read: ReadResult, inTurn?: VersionTurn): Promise<T>
  /** The outcome of a retry that has replicated an earlier attempt. */
  outcomeOfRetry(started: StartedRequest, written: WrittenVersion): Eventually<T>
}

/** The longest pause before a further try. It is random, so that writers who have collided do not collide again. */
const RETRY_MS_MAX = 20

export class ConditionalWrites {
  readonly #deps: TurnDeps
  readonly #expiries: ExpiryRecorder
  /** By key, for the keys with a conditional write in progress. */
  readonly #contenders = new Map<string, Contenders>()

  constructor(deps: TurnDeps, expiries: ExpiryRecorder) {
    this.#deps = deps
    this.#expiries = expiries
  }

  async run<T extends Outcome>(write: ConditionalWrite<T>): Promise<T | Failure> {
    const { plan } = write.started
    const isExact = hasMajorityQuorums(plan)
    const token = tokenOf(this.#deps, plan, write.options, isExact)
    if (!isExact) return withoutStrict(await this.#writeWithoutTurn(write, token))

    const id = idOf(plan.name)
    let contenders = this.#contenders.get(id)
    if (contenders === undefined) this.#contenders.set(id, (contenders = new Contenders()))
    contenders.count++
    try {
      const outcome = contenders.count === 1 ? await this.#try(write, token, contenders, 'at-once') : null
      return outcome ?? (await this.#contend(write, token, contenders))
    } finally {
      if (--contenders.count === 0) this.#contenders.delete(id)
    }
  }

  /** Checks the condition whenever another write may have changed the key, and tries again while it holds. */
  async #contend<T extends Outcome>(
    write: ConditionalWrite<T>,
    token: WriteToken | null,
    contenders: Contenders,
  ): Promise<T | Failure> {
    const { clock, hedgeMs, random } = this.#deps
    const { started, options } = write
    const { plan } = started
    const { precondition } = options
    const matchesAnyValue = precondition.type === 'match' && precondition.etags === '*'
    const lastTryAt = plan.deadlineAt - Math.min(hedgeMs, plan.options.timeoutMs / 4)
    let checkMs = 0
    for (let needsCheck = true; clock.monotonic() < lastTryAt;) {
      if (needsCheck) {
        const checkedAt = clock.monotonic()
        const look = new Turn(this.#deps, plan, { ...termsOf(this.#deps, plan, options, token), holdMs: NO_HOLD })
        const base = await readBase(this.#deps, started, { options, token, turn: look }, this.#expiries)
        if ('type' in base) return base
        checkMs = clock.monotonic() - checkedAt
      }
      if (contenders.isOneTrying) {
        const hasStoredValue = await contenders.endOfTry(clock, lastTryAt)
        needsCheck = !(matchesAnyValue && hasStoredValue)
        continue
      }
      const outcome = await this.#try(write, token, contenders, { checkMs })
      if (outcome !== null) return outcome
      needsCheck = true
      await sleep(clock, random.next() * RETRY_MS_MAX)
    }
    return withoutTurn(plan, null, 'not-applied')
  }

  /**
   * Takes a turn and writes in it. It waits for the turn only after a check of its condition, which took `checkMs`. Returns
   * null if another writer was in the way, and nothing was stored.
   */
  async #try<T extends Outcome>(
    write: ConditionalWrite<T>,
    token: WriteToken | null,
    contenders: Contenders,
    asking: 'at-once' | { readonly checkMs: number },
  ): Promise<T | Failure | null> {
    const deps = this.#deps
    const { started, options } = write
    const turn = new Turn(deps, started.plan, termsOf(deps, started.plan, options, token))
    const inTurn = new TurnWrite(deps, turn)
    let outcome: T | Failure | undefined
    contenders.beginTry()
    try {
      if (asking !== 'at-once') await turn.queue(asking.checkMs)
      const base = await readBase(deps, started, { options, token, turn }, this.#expiries)
      outcome = 'type' in base ? base : await this.#writeInTurn(write, base, inTurn)
      return outcome.type === 'quorum-not-met' && turn.mayTryAgain ? null : outcome
    } finally {
      inTurn.end()
      turn.end()
      contenders.endTry(outcome?.type === 'stored')
    }
  }

  async #writeInTurn<T extends Outcome>(
    write: ConditionalWrite<T>,
    base: PutBase,
    inTurn: TurnWrite,
  ): Promise<T | Failure> {
    const { started, attempt, context, token, read } = base
    const { plan } = started
    const { turn } = inTurn
    invariant(read !== null, 'a conditional write has read its key')
    if (attempt !== null) {
      const again = await this.#prepareRetry(plan, attempt, read, inTurn)
      return 'type' in again
        ? again
        : write.outcomeOfRetry(started, await writeAgain(this.#deps, started, again, context))
    }
    if (!(await turn.confirm(read))) return withoutTurn(plan, turn, 'not-applied')
    if (mustRuleOutEarlierAttempt(write.options, token) && !(await turn.rulesOutEarlierAttempt()))
      return turn.wasRefused ? withoutTurn(plan, turn, 'not-applied') : undecidedRetry(plan)
    return write.write(base, read, inTurn)
  }

  async #writeWithoutTurn<T extends Outcome>(
    write: ConditionalWrite<T>,
    token: WriteToken | null,
  ): Promise<T | Failure> {
    const base = await readBase(this.#deps, write.started, { options: write.options, token }, this.#expiries)
    if ('type' in base) return base
    const { started, attempt, context, read } = base
    invariant(read !== null, 'a conditional write has read its key')
    if (attempt === null) return write.write(base, read)
    return write.outcomeOfRetry(started, await writeAgain(this.#deps, started, attempt, context))
  }

  /**
   * Decides how a retry sends the earlier attempt that its read has found. That attempt may have missed its majority,
   * while another writer passed. So it succeeds only if it has passed, or is the key's only write and can pass now.
   */
  async #prepareRetry(
    plan: KeyPlan,
    attempt: WriteAttempt,
    read: ReadResult,
    inTurn: TurnWrite,
  ): Promise<WriteAttempt | Failure> {
    const { turn } = inTurn
    const { version, keyState } = attempt
    if (version.token !== null && (await this.#hasPassed(plan, version.token.id, turn))) return attempt
    const isOnlyWrite = holds(keyState.versions, version.dot) && writesOf(keyState.versions).length === 1
    if (isOnlyWrite && (await turn.confirm(read))) return { ...attempt, inTurn }
    // Only an absent replica could still tell, and the client's call is not to wait for that one.
    return !isOnlyWrite && version.token?.kind === 'brief' ? undecidedRetry(plan) : withoutTurn(plan, turn, 'unknown')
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
      isSlow: (member) => replicas.hedges.silent.has(member),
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

/** The failure of a retry if the replicas cannot tell what has become of an earlier attempt. */
function undecidedRetry(plan: KeyPlan): Failure {
  return { type: 'retry-too-old', ...emptyResult(plan, plan.w) }
}

/** The failure of a conditional write that could not get the turns of a majority. */
function withoutTurn(plan: KeyPlan, turn: Turn | null, outcome: 'not-applied' | 'unknown'): Failure {
  const required = effectiveQuorum('quorum', plan.n)
  const replicas = plan.writeTargets.map((node) => ({
    node,
    answer: turn?.counts(node) ? 'not-asked' : 'refused:no-turn',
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
