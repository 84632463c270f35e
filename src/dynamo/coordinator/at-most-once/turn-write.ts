// Decides when each request of a conditional write's rounds is sent. The replicas whose turns count get the write at
// once. All others, and the fallbacks, get it only when it has passed, so a write that has lost its turns is stored
// nowhere. If one of the first fails or is late, the remaining primaries are asked for their turns too.
//
// Invariant: until the write has passed, every acknowledgement is from a replica that has stored it in its turn. W is at
// least a majority, so a write that meets W has passed.

import type { HybridTime } from '../../../core/causality/hybrid-clock.ts'
import { PASSED } from '../../../support/protocol/turn-messages.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { NOT_SENT, type OutgoingWrite, type WriteAnswer } from '../replicas/replica-answers.ts'
import { cancelLapsed } from './cancellations.ts'
import type { VersionTurn } from '../write/new-version.ts'
import type { WriteAttempt } from '../write/quorum-write.ts'
import type { TimestampDeps } from '../write/timestamps.ts'
import { NO_TURN, type Turn } from './turn.ts'
import type { Delivery } from '../write/write-round.ts'

export class TurnWrite implements VersionTurn {
  readonly turn: Turn
  readonly #deps: TimestampDeps
  /** The requests that wait until the write has passed. */
  #waiting: Delivery[] = []
  /** The replicas that have been sent the write in the turn, and have not answered yet. */
  readonly #storing = new Set<string>()
  /** How many requests for further turns have no answer yet. */
  #taking = 0
  #hasPassed = false
  #isLate = false
  #isOver = false
  #lastPayload: { readonly of: OutgoingWrite; readonly payload: OutgoingWrite } | null = null

  constructor(deps: TimestampDeps, turn: Turn) {
    this.#deps = deps
    this.turn = turn
  }

  get timestamp(): HybridTime {
    return this.turn.timestamp
  }

  deliver(delivery: Delivery): void {
    const { member, isHint, request, send } = delivery
    if (isHint ? this.#hasPassed : this.turn.isStoredBy(member)) send(request)
    else if (this.#hasPassed) send({ ...request, payload: this.#withTurn(request.payload, PASSED) })
    else if (this.#isOver) giveUp(delivery)
    else if (!isHint && this.turn.counts(member)) this.#sendInTurn(delivery)
    else this.#waiting.push(delivery)
  }

  evaluate(isLate: boolean): void {
    this.#isLate ||= isLate
    if (this.#hasPassed || this.#isOver) return
    this.#hasPassed = this.turn.hasPassed
    if (this.#hasPassed) return this.#takeWaiting().forEach((delivery) => this.deliver(delivery))
    if (!this.#isLate && this.turn.isMajority((member) => this.#isExpected(member))) return
    for (const delivery of this.#takeWaiting()) {
      if (delivery.isHint) this.#waiting.push(delivery)
      else this.#takeTurnAndSend(delivery)
    }
    if (this.#storing.size + this.#taking === 0) this.#takeWaiting().forEach(giveUp)
  }

  cancelOthers(plan: KeyPlan, passed: WriteAttempt, read: ReadResult): Promise<void> | null {
    const lapsed = this.turn.lapsedClaims
    return lapsed.length === 0 ? null : cancelLapsed(this.#deps, plan, passed, read, lapsed)
  }

  /** Call when the caller has its outcome. */
  end(): void {
    this.#isOver = true
    this.#takeWaiting().forEach(giveUp)
  }

  #isExpected(member: string): boolean {
    if (this.turn.isStoredBy(member)) return true
    return this.#storing.has(member) && !this.#deps.replicas.hedges.silent.has(member)
  }

  #takeWaiting(): Delivery[] {
    return this.#waiting.splice(0)
  }

  #takeTurnAndSend(delivery: Delivery): void {
    this.#taking++
    void this.turn.take(delivery.member).then((counts) => {
      this.#taking--
      if (counts || this.#hasPassed) this.deliver(delivery)
      else giveUp(delivery)
    })
  }

  #sendInTurn({ member, request, send }: Delivery): void {
    const { turn } = this
    this.#storing.add(member)
    turn.noteSent(request.payload.keyState.versions[0]?.dot)
    const done = (answer: WriteAnswer): void => {
      this.#storing.delete(member)
      turn.noteAnswer(member, answer)
      request.done(answer, member)
    }
    send({ payload: this.#withTurn(request.payload, turn.timestamp), deadlineAt: request.deadlineAt, done })
  }

  /** Gives all members the same object, so that the write is encoded once. */
  #withTurn(write: OutgoingWrite, turn: number): OutgoingWrite {
    const last = this.#lastPayload?.of === write ? this.#lastPayload.payload : write
    const payload = last.turn === turn ? last : { ...last, turn }
    this.#lastPayload = { of: write, payload }
    return payload
  }
}

function giveUp({ member, isHint, request }: Delivery): void {
  request.done(isHint ? NOT_SENT : NO_TURN, member)
}
