// The opening of a round: its first requests, and a count of the answers. Nearly every operation needs nothing more, and then
// costs one small object. At anything unusual the opening hands over to the full round (`read-round.ts`, `write-round.ts`),
// which adopts the requests that were sent, and so goes on from where the opening was.
//
// Invariant: an opening concludes only what the full round would conclude from the same answers.

import type { KeyName } from '../replica/replica.ts'
import type { Batch } from './batch.ts'
import type { FanOut, Timed } from './fan-out.ts'

/** The requests that an operation sent before its full round began. */
export interface HeadStart<Answer> {
  readonly batch: Batch
  hasAsked(member: string): boolean
  /** Passes the answer of a member that was asked to `done`, now or when it arrives. */
  adopt(member: string, done: (answer: Answer) => void): void
}

/** Starts one operation of a call. Returns false, having done nothing, if the operation needs a full round anyway. */
export interface Opener<Item> {
  open(item: Item, at: number): boolean
}

export abstract class Opening<Answer extends object> implements HeadStart<Answer>, Timed {
  readonly name: KeyName
  protected readonly primaries: readonly string[]
  /** The position of its item in the call. */
  protected readonly at: number
  /** Null once it has ended or handed over. */
  protected fanOut: FanOut | null = null
  /** For each primary that was asked: its answer, or else who has adopted the request, or else null. */
  readonly #asked: (Answer | ((answer: Answer) => void) | null | undefined)[]

  constructor(name: KeyName, primaries: readonly string[], at: number) {
    this.name = name
    this.primaries = primaries
    this.at = at
    this.#asked = new Array<undefined>(primaries.length)
  }

  abstract readonly batch: Batch
  abstract begin(fanOut: FanOut): void
  abstract onTime(isHedge: boolean): void
  /** Gets every answer that no full round has adopted by then. */
  protected abstract take(answer: Answer, member: string): void

  protected noteAsked(member: string): void {
    this.#asked[this.primaries.indexOf(member)] = null
  }

  /** The answers so far, by position among the primaries. */
  protected answerAt(position: number): Answer | null {
    const asked = this.#asked[position]
    return typeof asked === 'object' ? asked : null
  }

  protected end(): void {
    this.fanOut?.release()
    this.fanOut = null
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
    const answer = this.answerAt(position)
    if (answer === null) this.#asked[position] = done
    else done(answer)
  }
}
