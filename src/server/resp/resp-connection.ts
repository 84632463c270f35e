// One client connection. It owns the socket, and moves commands through four parts: a `CommandReader` reads them, a
// `CommandGate` admits them, a `CommandRunner` runs them, and a `ReplyQueue` writes their replies in order.
//
// Invariants: every command that was started is answered, unless the connection breaks. The socket is read only while
// the parser has no input left, or less than `READ_AHEAD_BYTES` behind a scan. So a client that sends too fast, or does
// not read, is held back by TCP flow control.

import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { slicedWriter } from '../../support/sliced-writes.ts'
import type { Admission } from '../service/admission.ts'
import type { Caller } from '../service/requests.ts'
import { CommandGate } from './command-gate.ts'
import { CommandReader } from './command-reader.ts'
import { type CommandHooks, CommandRunner } from './command-runner.ts'
import type { ClientState, Shared } from './commands/command.ts'
import { READ_AHEAD_BYTES, WORD_HEAP_BYTES } from './limits.ts'
import { ForeignProtocol, Parser, ProtocolError } from './parser.ts'
import type { Plain } from './plain-commands.ts'
import { type Reply, ReplyError } from './reply.ts'
import { ReplyQueue } from './reply-queue.ts'
import { type Action, RespSession } from './resp-session.ts'

export interface ConnectionHooks extends CommandHooks {
  readonly admission: Admission
  /** Reports a change of `heldBytes`. */
  readonly onHeld: (deltaBytes: number) => void
}

/** Closing a socket with unread input resets it and may lose replies, so the client gets this long to close. */
export const LINGER_MS = 1000
const FOREIGN = Buffer.from(
  'HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\nThis port speaks the Redis protocol. HTTP is served on the port given by --port.\n',
)

export class RespConnection implements Caller {
  readonly address: string | undefined
  operations = 0
  /** Resolves once the last reply has been handed to the operating system, or the connection is broken. */
  readonly finished: Promise<void>
  readonly #socket: Socket
  /** Takes the replies: the socket itself, or over TLS a stream in front of it. */
  readonly #output: Writable
  readonly #hooks: ConnectionHooks
  readonly #session: RespSession
  readonly #reader: CommandReader
  readonly #gate: CommandGate
  readonly #runner: CommandRunner
  readonly #replies: ReplyQueue
  /** See `RunnerDeps.time`. */
  readonly #time = { now: 0 }
  /**
   * The least that one word counts towards `heldBytes`. It is scaled so that the words of all connections reach
   * `bufferedBytesMax` when they take `heapBytesMax` of the heap.
   */
  readonly #wordBytes: number
  /** The memory that this connection holds in input, commands and replies, as last reported. */
  #heldBytes = 0
  #presence: Caller['presence'] = 'connected'
  /** `finishing`: only the input that has been read is still served. `closing`: no further command starts. */
  #state: 'open' | 'finishing' | 'closing' = 'open'
  #isScheduled = false

  constructor(id: number, socket: Socket, shared: Shared, hooks: ConnectionHooks) {
    const { valueBytesMax, bufferedBytesMax, heapBytesMax, stalledMs } = shared.limits
    this.#socket = socket
    this.address = socket.remoteAddress
    this.#output = socket instanceof TLSSocket ? slicedWriter(socket) : socket
    this.#hooks = hooks
    this.#wordBytes = Math.floor((WORD_HEAP_BYTES * bufferedBytesMax) / heapBytesMax)
    this.finished = new Promise((resolve) => socket.once('finish', resolve).once('close', () => resolve()))

    const advance = (): void => this.#advance()
    const schedule = (): void => this.#schedule()
    const parser = new Parser(valueBytesMax)
    const session = new RespSession(id, this, { socket, openedAt: performance.now() }, shared, () => this.#isAlone())
    const gate = new CommandGate({
      access: shared.service.access,
      admission: hooks.admission,
      session,
      advance,
      schedule,
    })
    const replies = new ReplyQueue(this.#output, session.client, () => this.#onWritten())
    this.#session = session
    this.#reader = new CommandReader(parser, session, advance)
    this.#gate = gate
    this.#replies = replies
    this.#runner = new CommandRunner({
      shared,
      hooks,
      caller: this,
      session,
      gate,
      replies,
      time: this.#time,
      schedule,
    })

    socket.on('error', () => this.destroy()).on('close', () => this.destroy())
    socket.on('data', (chunk: Buffer) => {
      if (this.#state !== 'open') return
      parser.push(chunk)
      this.#advance()
      if (!parser.isInsideLongCommand) return
      // One iteration of the event loop reads megabytes from each socket, which as short words take long to parse or
      // skip.
      socket.pause()
      setImmediate(advance)
    })
    socket.on('end', () => {
      if (this.#presence === 'connected') this.#presence = 'half-closed'
      this.finish()
    })
    socket.setTimeout(stalledMs).on('timeout', () => {
      const awaitsClient = this.#runner.isIdle && (parser.isInsideCommand || !session.isAuthenticated)
      if (this.#output.writableLength > 0 || (awaitsClient && !gate.awaitsRate)) this.destroy()
    })
  }

  get presence(): Caller['presence'] {
    return this.#presence
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /** See `Target.caller`. */
  get timeLeftMs(): number | undefined {
    return this.#runner.timeLeftMs
  }

  /** See `Target.caller`. */
  get isEnding(): boolean {
    return this.#state !== 'open'
  }

  /** Answers the commands that have been read, and then closes. Later ones are not run. */
  finish(): void {
    if (this.#state === 'open') this.#state = 'finishing'
    this.#advance()
  }

  /**
   * Sends the messages that `messagesFor` has for this client, after the replies that are due. A client without a valid
   * token gets none.
   */
  publish(messagesFor: (client: ClientState) => readonly (readonly Reply[])[]): void {
    if (this.#state === 'closing' || !this.#session.isAuthenticated) return
    const pushes = messagesFor(this.#session.client)
    if (pushes.length === 0) return
    this.#runner.answer('', { pushes })
    this.#advance()
  }

  destroy(): void {
    this.#presence = 'gone'
    this.#state = 'closing'
    this.#socket.destroy()
    // The socket closes only at the end of this event loop iteration, in which other connections may need the memory.
    this.#reader.discard()
    this.#report()
    // Costly work of this connection may be the caller, so resume it only after that has returned.
    process.nextTick(() => this.#runner.resumeCostlyWork())
  }

  #isAlone(): boolean {
    return this.#state === 'open' && this.#replies.length === 1 && !this.#reader.hasWaitingCommand
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#time.now = performance.now()
    // Commands that end together share one write.
    process.nextTick(() => {
      this.#isScheduled = false
      this.#advance()
    })
  }

  #advance(): void {
    const socket = this.#socket
    const runner = this.#runner
    // The waiting commands of a broken connection are refused, so that they no longer count as running.
    if (socket.destroyed || this.#output.writableEnded) return runner.advancePipeline()
    do {
      this.#startCommands()
      runner.advancePipeline()
      runner.flush()
    } while (this.#replies.write())
    this.#gate.endRun()
    const hasInput = this.#state !== 'closing' && this.#reader.hasInput
    if (hasInput && !this.#readsAhead()) socket.pause()
    else socket.resume()
    if (this.#state !== 'open' && !hasInput && this.#replies.length === 0)
      this.#output.end(() => setTimeout(() => socket.destroy(), LINGER_MS).unref())
    this.#report()
    runner.resumeCostlyWork()
  }

  /** A scan at a token's rate can take hours, and a paused socket would not show that the client has left meanwhile. */
  #readsAhead(): boolean {
    return this.#runner.isExclusive && this.#gate.hasRate && this.#reader.heldBytes < READ_AHEAD_BYTES
  }

  #startCommands(): void {
    const runner = this.#runner
    const session = this.#session
    if (this.#reader.hasInput) this.#time.now = performance.now()
    while (this.#state !== 'closing' && !this.#gate.isClosed && runner.hasRoom && this.#replies.hasRoom) {
      const action = this.#nextAction()
      if (action === null) return
      if ('reply' in action) {
        runner.answer(action.isLast ? '' : session.command, action.reply)
        if (action.isLast) this.#state = 'closing'
        continue
      }
      const awaitsEarlier = 'job' in action && action.job.isExclusive && !runner.isIdle
      if (awaitsEarlier || !this.#gate.admits('job' in action ? null : action)) return this.#reader.putBack(action)
      if ('job' in action) runner.run(action)
      else runner.runPlain(action)
    }
  }

  /** Input that cannot be read ends the connection, after a last reply. */
  #nextAction(): Action | Plain | null {
    try {
      return this.#reader.next()
    } catch (error) {
      if (!(error instanceof ProtocolError)) return { reply: this.#hooks.onError(error), isLast: true }
      if (!(error instanceof ForeignProtocol))
        return { reply: new ReplyError(`ERR Protocol error: ${error.message}`), isLast: true }
      this.#replies.addEncoded(FOREIGN)
      this.#state = 'closing'
      return null
    }
  }

  #onWritten(): void {
    if (this.#state === 'open' && !this.#reader.hasInput) this.#report()
    else this.#schedule()
    this.#runner.resumeCostlyWork()
  }

  #report(): void {
    const before = this.#heldBytes
    const bytes = this.#replies.heldBytes + this.#reader.heldBytes
    const words = this.#runner.heldWords + this.#reader.heldWords
    this.#heldBytes = this.#presence === 'gone' ? 0 : Math.max(bytes, words * this.#wordBytes)
    if (this.#heldBytes !== before) this.#hooks.onHeld(this.#heldBytes - before)
  }
}
