// One read on its way to R of N replicas. Where concurrent answers meet: views of complete homes (and hints of fallbacks) are merged,
// the tally says when enough have counted. Decides whom to ask next; never writes. Invariant: a filling home's view is merged into
// nothing, and an answer that came after the end changes nothing but is handed to `onLate`.

import { DotSet } from '../core/causality/dot-set.ts'
import type { HybridTime } from '../core/causality/hybrid-clock.ts'
import { type Conflict, EMPTY_KEY_STATE, mergeKeyStates, type KeyState } from '../core/causality/key-state.ts'
import {
  beginRead,
  type ReadEvent,
  type ReadTally,
  type ReadVerdict,
  readVerdict,
  repliesMissing,
  tallyRead,
} from '../core/quorum/read-tally.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import type { KeyName } from '../replica/replica.ts'
import type { Explanation } from './explanation.ts'
import { expectation, type ReadAnswer, type ReplicaRead } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'

export interface ReadRoundParams {
  readonly self: string
  readonly name: KeyName
  readonly conflict: Conflict
  readonly primaries: readonly string[]
  readonly fallbacks: readonly string[]
  readonly required: number
  readonly sloppy: boolean
  /** Ask every home at once, not just as many as are needed. */
  readonly askAll: boolean
  readonly mustInclude: DotSet | null
  /** The client's `traceparent`: goes with every question. */
  readonly trace: string | null
  /** Whether a view shows a client anything. */
  readonly isLive: (keyState: KeyState) => boolean
  /** Monotonic. */
  readonly deadlineAt: number
  /** After this long, everybody else is asked too. Milliseconds. */
  readonly hedgeMs: number
}

type Answered = Extract<ReadAnswer, { type: 'answered' }>

/** What a complete home said. */
export interface PrimaryAnswer {
  readonly member: string
  readonly answer: Answered
}

/** A home's answer after the end, and the view that the round ended with. */
type OnLate = (member: string, answer: Answered, keyState: KeyState) => void

export interface ReadRoundResult {
  readonly verdict: Exclude<ReadVerdict<RefusalReason>, { state: 'pending' }>
  readonly keyState: KeyState
  /** Whether the union of what the replies know includes `mustInclude`. */
  readonly contextReached: boolean
  /** Complete homes whose answers were merged. */
  readonly primaries: readonly PrimaryAnswer[]
  /** A hybrid time that every one of these homes knows. */
  readonly knownTime: HybridTime
  /** The latest that one of them knew: beyond the reader's own only where it was too far ahead to be believed. */
  readonly latestTime: HybridTime
  readonly tally: ReadTally<RefusalReason>
}

export function readRound(
  deps: { readonly replicas: Replicas; readonly clock: Clock },
  params: ReadRoundParams,
  explanation: Explanation | null,
  onLate: OnLate,
): Promise<ReadRoundResult> {
  return new Promise((resolve) => new ReadRound(deps, params, explanation, onLate, resolve).run())
}

class ReadRound {
  readonly #replicas: Replicas
  readonly #clock: Clock
  readonly #params: ReadRoundParams
  readonly #explanation: Explanation | null
  readonly #onLate: OnLate
  readonly #primaries: PrimaryAnswer[] = []
  /** Whether this node is a home: then it is asked first, and not in its turn. */
  readonly #isPrimary: boolean
  /** How many of the homes and of the fallbacks have had their turn. */
  #primariesAsked = 0
  #fallbacksAsked = 0
  #tally: ReadTally<RefusalReason>
  #keyState: KeyState = EMPTY_KEY_STATE
  #missing: DotSet
  /** What the first complete home holds; null before. Those who are asked later need not send it again. */
  #first: { readonly keyState: KeyState | null } | null = null
  #expect: ReplicaRead['expect'] = null
  #inProgress = 0
  #fallbackAnswered = false
  #timer: Timer | null = null
  /** Null: the round has ended. */
  #end: ((result: ReadRoundResult) => void) | null

  constructor(
    deps: { readonly replicas: Replicas; readonly clock: Clock },
    params: ReadRoundParams,
    explanation: Explanation | null,
    onLate: OnLate,
    end: (result: ReadRoundResult) => void,
  ) {
    this.#replicas = deps.replicas
    this.#clock = deps.clock
    this.#params = params
    this.#explanation = explanation
    this.#onLate = onLate
    this.#end = end
    this.#missing = params.mustInclude ?? DotSet.empty()
    this.#isPrimary = params.primaries.includes(params.self)
    this.#tally = beginRead(params)
  }

  run(): void {
    const { self, hedgeMs, deadlineAt } = this.#params
    const leftMs = Math.max(0, deadlineAt - this.#clock.monotonic())
    // However little time there is, a home that hangs leaves half of it to the others.
    this.#timer = this.#clock.after(Math.min(hedgeMs, leftMs / 2), () => this.#hedge())
    // The own copy first: it costs nothing, and its digest spares the others from sending the same value again. Its disk may be slow,
    // though: the timer runs already.
    if (this.#isPrimary) this.#askOne(self, false, () => this.#askFirst())
    else this.#askFirst()
  }

  #hedge(): void {
    const leftMs = Math.max(0, this.#params.deadlineAt - this.#clock.monotonic())
    this.#timer = this.#clock.after(leftMs, () => this.#giveUp())
    this.#askEveryone()
  }

  #giveUp(): void {
    this.#note({ type: 'deadline' })
    this.#conclude()
  }

  #askFirst(): void {
    if (this.#params.askAll) this.#askEveryPrimary()
    this.#askMore()
    this.#conclude()
  }

  /** Keeps as many answers under way as could still be needed. */
  #askMore(): void {
    while (this.#wanted() > this.#inProgress) {
      const primary = this.#nextPrimary()
      if (primary !== undefined) this.#ask(primary, false)
      else {
        const fallback = this.#nextFallback()
        if (fallback === undefined) return
        this.#ask(fallback, true)
      }
    }
  }

  #wanted(): number {
    const missing = repliesMissing(this.#tally, this.#isLive())
    return missing === 0 && !this.#missing.isEmpty ? 1 : missing
  }

  #nextPrimary(): string | undefined {
    const { primaries, self } = this.#params
    while (this.#primariesAsked < primaries.length) {
      const primary = primaries[this.#primariesAsked++]
      if (!this.#isPrimary || primary !== self) return primary
    }
    return undefined
  }

  #nextFallback(): string | undefined {
    const { sloppy, fallbacks } = this.#params
    return sloppy ? fallbacks[this.#fallbacksAsked++] : undefined
  }

  #askEveryPrimary(): void {
    for (let primary = this.#nextPrimary(); primary !== undefined; primary = this.#nextPrimary())
      this.#ask(primary, false)
  }

  #askEveryone(): void {
    this.#askEveryPrimary()
    if (this.#inProgress > 0) {
      // A home is slow or gone: ask as many fallbacks as there are answers missing.
      for (let missing = this.#params.primaries.length - this.#primaries.length; missing > 0; missing--) {
        const fallback = this.#nextFallback()
        if (fallback === undefined) break
        this.#ask(fallback, true)
      }
    }
    this.#conclude()
  }

  #ask(member: string, fallback: boolean): void {
    if (!this.#replicas.reachable(member)) {
      this.#explanation?.note(member, fallback ? 'home' : null, 'unreachable', this.#clock.monotonic())
      this.#note({ type: 'unreachable', replica: member })
      return
    }
    this.#askOne(member, fallback, () => {
      this.#askMore()
      this.#conclude()
    })
  }

  /** `resume` runs after the answer was taken, unless the round has ended. */
  #askOne(member: string, fallback: boolean, resume: () => void): void {
    const explanation = this.#explanation
    const startedAt = explanation === null ? 0 : this.#clock.monotonic()
    this.#inProgress++
    this.#note({ type: 'sent', replica: member })
    const { name, mustInclude, deadlineAt, trace } = this.#params
    const question = { name, fallback, expect: fallback ? null : this.#expected(), mustInclude, trace }
    this.#replicas.read(member, question, deadlineAt, (answer) => {
      const keyState = answer.type === 'answered' ? answer.keyState : null
      explanation?.note(member, fallback ? 'home' : null, explain(answer), startedAt, keyState)
      this.#take(member, fallback, answer)
      this.#inProgress--
      if (this.#end) resume()
    })
  }

  #expected(): ReplicaRead['expect'] {
    return this.#first === null ? null : (this.#expect ??= expectation(this.#first.keyState))
  }

  #take(member: string, fallback: boolean, answer: ReadAnswer): void {
    if (answer.type !== 'answered') {
      this.#note(answer.type === 'refused' ? { ...answer, replica: member } : { type: answer.type, replica: member })
      return
    }
    if (this.#tally.closed) {
      if (!fallback && !answer.bootstrapping) this.#onLate(member, answer, this.#keyState)
      return
    }
    if (fallback) {
      this.#fallbackAnswered = true
      this.#note({ type: 'stood-in', replica: member })
    } else this.#note({ type: 'answered', replica: member, bootstrapping: answer.bootstrapping })
    if (answer.bootstrapping) return
    if (!fallback) this.#primaries.push({ member, answer })
    if (answer.keyState && !answer.same) this.#keyState = union(this.#keyState, answer.keyState, this.#params.conflict)
    if (!this.#missing.isEmpty) this.#missing = this.#missing.intersect(answer.missing)
    if (!fallback) this.#first ??= answer
  }

  /** Only fallbacks depend on it. */
  #isLive(): boolean {
    return this.#fallbackAnswered && this.#params.isLive(this.#keyState)
  }

  #note(event: ReadEvent<RefusalReason>): void {
    this.#tally = tallyRead(this.#tally, event)
  }

  #conclude(): void {
    if (!this.#end) return
    const live = this.#isLive()
    let verdict = readVerdict(this.#tally, live)
    const exhausted = this.#inProgress === 0
    const reached = this.#missing.isEmpty
    if (verdict.state === 'pending' && exhausted) {
      this.#note({ type: 'deadline' })
      verdict = readVerdict(this.#tally, live)
    }
    if (verdict.state === 'pending') return
    if (verdict.state === 'met' && !reached && !exhausted && !this.#tally.closed) return
    // Closed from here on: what still comes is late.
    this.#note({ type: 'deadline' })
    const end = this.#end
    this.#end = null
    this.#timer?.cancel()
    const times = this.#primaries.map(({ answer }) => answer.time)
    end({
      verdict,
      keyState: this.#keyState,
      contextReached: reached,
      primaries: this.#primaries,
      knownTime: times.length > 0 ? Math.min(...times) : 0,
      latestTime: Math.max(0, ...times),
      tally: this.#tally,
    })
  }
}

/** Nothing and a view is that view; only where tags died it may hold what a merge would drop. */
function union(a: KeyState, b: KeyState, conflict: Conflict): KeyState {
  return a === EMPTY_KEY_STATE && b.tokenTombstones.length === 0 ? b : mergeKeyStates(a, b, conflict)
}

function explain(answer: ReadAnswer): string {
  if (answer.type === 'refused') return `refused:${answer.reason}`
  if (answer.type !== 'answered') return answer.type
  if (answer.bootstrapping) return 'filling'
  return answer.keyState === null ? 'empty' : answer.same ? 'same' : 'answered'
}
