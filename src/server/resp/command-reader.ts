// Turns the input of one connection into its next command, and keeps that command until it may start.

import { ITERATION_BYTES_MAX } from './limits.ts'
import type { Parsed, Parser } from './parser.ts'
import { type Plain, plainOf } from './plain-commands.ts'
import { type Action, nameOf, type RespSession } from './resp-session.ts'
import { slices } from './time-slices.ts'

export class CommandReader {
  readonly #parser: Parser
  readonly #session: RespSession
  readonly #onSlice: () => void
  /** A command that waits for a time slice before the session accepts it, or an accepted one that was put back. */
  #waiting: Action | Plain | Parsed | null = null
  #awaitsSlice = false
  /** The cost (`RespSession.costOf`) of the commands that were accepted in this iteration of the event loop. */
  readonly #spent = { iteration: 0, bytes: 0 }

  /** `onSlice` is called when a command that has waited for a time slice can be read. */
  constructor(parser: Parser, session: RespSession, onSlice: () => void) {
    this.#parser = parser
    this.#session = session
    this.#onSlice = onSlice
  }

  get hasWaitingCommand(): boolean {
    return this.#waiting !== null
  }

  get hasInput(): boolean {
    return this.#waiting !== null || this.#parser.hasUnreadInput
  }

  /** The size of the input and the commands that have not started, those of an open transaction included. */
  get heldBytes(): number {
    const waiting = this.#waiting
    const bytes = waiting !== null && ('words' in waiting || 'job' in waiting) ? waiting.bytes : 0
    return bytes + this.#parser.heldBytes + this.#session.heldBytes
  }

  get heldWords(): number {
    return wordCountOf(this.#waiting) + this.#parser.heldWords + this.#session.heldWords
  }

  /** Null if more input is needed, or the next command waits for a time slice. It may throw a `ProtocolError`. */
  next(): Action | Plain | null {
    if (this.#awaitsSlice) return null
    const waiting = this.#waiting
    this.#waiting = null
    if (waiting !== null && (!('type' in waiting) || waiting.type === 'plain')) return waiting
    const session = this.#session
    // A client whose token was revoked keeps the usual limits, so that it gets NOAUTH and not a protocol error.
    const isKnown = session.client.target.principal.name !== null || session.isAuthenticated
    const parsed = waiting ?? this.#parser.next(isKnown, session.takesPlain ? plainOf : null)
    if (parsed === null || parsed.type === 'plain') return parsed
    const name = nameOf(parsed)
    if (this.#hasTimeFor(session.costOf(parsed, name))) return session.accept(parsed, name)
    this.#awaitSlice(parsed)
    return null
  }

  /** Keeps a command that may not start yet. `next` returns it again. */
  putBack(command: Action | Plain): void {
    this.#waiting = command
  }

  discard(): void {
    this.#waiting = null
    this.#parser.discard()
  }

  /**
   * Whether a command of this cost may be accepted in this iteration of the event loop. Admission control cannot decide
   * that: it counts only operations on keys, and not the work of reading a command or answering a local one.
   */
  #hasTimeFor(cost: number): boolean {
    const spent = this.#spent
    const { iteration } = slices
    spent.bytes = (spent.iteration === iteration ? spent.bytes : 0) + cost
    spent.iteration = iteration
    return spent.bytes <= ITERATION_BYTES_MAX || slices.hasTime()
  }

  #awaitSlice(parsed: Parsed): void {
    this.#waiting = parsed
    this.#awaitsSlice = true
    slices.runLater(() => {
      this.#awaitsSlice = false
      this.#onSlice()
    })
  }
}

function wordCountOf(command: Action | Plain | Parsed | null): number {
  if (command === null) return 0
  if ('words' in command) return command.words.length
  return 'job' in command ? command.wordCount : 0
}
