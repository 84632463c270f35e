// The fast path of a read or write. It sends the first requests and counts the expected answers, which is
// all that nearly every operation needs, and it allocates only one small object. On anything unusual it hands over to
// the full round (`read-round.ts`, `write-round.ts`), which adopts the requests already sent and continues from there.
//
// This file has what `fast-read.ts` and `fast-write.ts` share. They make up write paths 1 and 2 (`key-coordinator.ts`).
//
// Invariant: the fast path reaches only the result that the full round would reach from the same answers.

import type { KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { RequestBatch } from './batch.ts'
import type { FanOut, Timed } from './fan-out.ts'

/** The requests that an operation sent before its full round began. */
export interface RequestsInFlight<Answer> {
  readonly batch: RequestBatch
  hasAsked(member: string): boolean
  /** Passes the answer of a member that was asked to `done`, now or when it arrives. */
  adopt(member: string, done: (answer: Answer) => void): void
}

/** Starts one operation of a call. Returns false, having done nothing, if the operation needs a full round anyway. */
export interface FastPath<Item> {
  tryStart(item: Item, at: number): boolean
}

/** Keeps the answers of a key's primaries, so that a full round can adopt the requests at any time. */
export abstract class AdoptableRequests<Answer extends object> {
  protected readonly primaries: readonly string[]
  /** Per primary: undefined if not asked, null if pending, the full round's callback if adopted, or the answer. */
  readonly #asked: (Answer | ((answer: Answer) => void) | null | undefined)[]

  constructor(primaries: readonly string[]) {
    this.primaries = primaries
    this.#asked = new Array<undefined>(primaries.length)
  }

  /** Receives each answer, unless a full round has adopted its request. */
  protected abstract take(answer: Answer, member: string): void

  protected noteAsked(member: string): void {
    this.#asked[this.primaries.indexOf(member)] = null
  }

  /** The answers so far, by position among the primaries. */
  protected answerAt(position: number): Answer | null {
    const asked = this.#asked[position]
    return typeof asked === 'object' ? asked : null
  }

  done(answer: Answer, member: string): void {
    const position = this.primaries.indexOf(member)
    const asked = this.#asked[position]
    this.#asked[position] = answer
    if (typeof asked === 'function') asked(answer)
    else this.take(answer, member)
  }

  hasAsked(member: string): boolean {
    return this.#asked[this.primaries.indexOf(member)] !== undefined
  }

  adopt(member: string, done: (answer: Answer) => void): void {
    const position = this.primaries.indexOf(member)
    invariant(this.hasAsked(member), 'only a request that was sent is adopted')
    const answer = this.answerAt(position)
    if (answer === null) this.#asked[position] = done
    else done(answer)
  }
}

export abstract class FastOperation<Answer extends object>
  extends AdoptableRequests<Answer>
  implements RequestsInFlight<Answer>, Timed
{
  readonly name: KeyName
  /** The index of this operation's item in the call. */
  protected readonly at: number
  /** Null once the fast path has ended or handed over. */
  protected fanOut: FanOut | null = null

  constructor(name: KeyName, primaries: readonly string[], at: number) {
    super(primaries)
    this.name = name
    this.at = at
  }

  abstract readonly batch: RequestBatch
  abstract begin(fanOut: FanOut): void
  abstract onTime(isHedge: boolean): void

  protected end(): void {
    this.fanOut?.release()
    this.fanOut = null
  }
}
