// Keeps the answers of a key's primaries for a fast path, so that a full round can adopt its requests at any time
// instead of sending them again. Reads (`fast-read.ts`) and Paxos (`atomic/fast-accept.ts`) have such a fast path.

import { invariant } from '../../../errors.ts'

export abstract class AdoptableRequests<Answer extends object> {
  protected readonly primaries: readonly string[]
  /** Per primary: undefined if not asked, null if pending, the full round's callback if adopted, or the answer. */
  readonly #asked: (Answer | ((answer: Answer) => void) | null | undefined)[]

  constructor(primaries: readonly string[]) {
    this.primaries = primaries
    this.#asked = new Array<undefined>(primaries.length)
  }

  /** Receives each answer, unless a full round has adopted its request. */
  protected abstract onReply(answer: Answer, member: string): void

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
    else this.onReply(answer, member)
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
