// One client connection: reads commands, starts as many as its window allows, and writes their replies in order.
//
// Invariants: every command that was started is answered, unless the connection breaks. The socket is read only while
// the parser has no input left, so a client that sends too fast, or does not read, is held back by TCP flow control.

import type { Socket } from 'node:net'
import { type Admission, OVERLOADED } from '../service/admission.ts'
import type { QueuedReader } from '../service/read-queue.ts'
import type { Caller } from '../service/requests.ts'
import type { ClientState, Shared } from './commands/command.ts'
import { type Job, jobOf } from './execution.ts'
import { errorOfRejected, isFailure } from './failures.ts'
import { KeyQueues } from './key-queues.ts'
import { REPLY_BYTES_MAX, WINDOW_BYTES, WINDOW_OPERATIONS, WORD_HEAP_BYTES } from './limits.ts'
import { evictionOf, overBudget } from './oversized.ts'
import { ForeignProtocol, Parser, ProtocolError } from './parser.ts'
import { type Plain, plainOf, planOf } from './plain-commands.ts'
import { bulkBytes, encodeReply, type Protocol, type Reply, ReplyError, writeBulk } from './reply.ts'
import { type Action, Session } from './session.ts'

export interface ConnectionHooks {
  readonly admission: Admission
  /** Reports a change of `heldBytes`. */
  readonly onHeld: (deltaBytes: number) => void
  /** Gets an error that no command expects, and returns the reply to that command. */
  readonly onError: (error: unknown) => ReplyError
  /** Reports a command that has run. It has failed if the cluster is at fault, as with a 5xx status. */
  readonly onServed?: ((isFailed: boolean, elapsedMs: number) => void) | undefined
}

/** A command, and the place of its reply in the output. */
interface Slot {
  /** Empty if the input is not a command. */
  readonly command: string
  readonly operations: number
  readonly protocol: Protocol
  readonly startedAt: number
  /** What the command counts towards the connection's window while it runs. */
  bytes: number
  readonly reservedBytes: number
  wordCount: number
  /** Null until it has ended. With `isValue`, the bytes are written as a bulk string. */
  reply: Uint8Array | null
  isValue: boolean
}

/** Closing a socket with unread input resets it and may lose replies, so the client gets this long to close. */
export const LINGER_MS = 1000
/** What a write that waits in a socket costs beyond its bytes. */
const WRITE_OVERHEAD_BYTES = 512
/** Reading and answering a run of commands costs about as much as this many operations. */
const RUN_WEIGHT = 2
const REFUSED = errorOfRejected(OVERLOADED)
const FOREIGN = Buffer.from(
  'HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\nThis port speaks the Redis protocol. HTTP is served on the port given by --port.\n',
)

export class Connection implements Caller, QueuedReader {
  waited: QueuedReader['waited'] = null
  presence: Caller['presence'] = 'connected'
  operations = 0
  /** The memory that this connection holds in input, commands and replies, as last reported. */
  heldBytes = 0
  /** Resolves once the last reply has been handed to the operating system, or the connection is broken. */
  readonly finished: Promise<void>
  readonly #socket: Socket
  readonly #shared: Shared
  readonly #hooks: ConnectionHooks
  readonly #parser: Parser
  readonly #session: Session
  readonly #queues: KeyQueues<Slot>
  readonly #slots: Slot[] = []
  /** A command that waits for admission control, or an exclusive one that waits for the earlier ones. */
  #waiting: Action | Plain | null = null
  #running = 0
  #isExclusive = false
  /** The operations whose replies are not written yet. */
  #window = 0
  /** The size of the running commands and the unsent replies. */
  #bytes = 0
  #reservedBytes = 0
  /** The words of the running commands. */
  #wordCount = 0
  /** What a word counts at least, so that words reach `bufferedBytesMax` when they reach `heapBytesMax`. */
  readonly #wordBytes: number
  /** `finishing`: only the input that has been read is still served. `closing`: no further command starts. */
  #state: 'open' | 'finishing' | 'closing' = 'open'
  #isScheduled = false
  /** The time, cached once per group of commands that start together or end together. */
  #now = 0
  /** The state in admission control. `running` means that the commands already read may start. */
  #turn: 'none' | 'paused' | 'running' = 'none'
  /** The number of operations started in the connection's last turn, as an estimate for the next. */
  #turnOperations = 0

  constructor(id: number, socket: Socket, shared: Shared, hooks: ConnectionHooks) {
    this.#socket = socket
    this.#shared = shared
    this.#hooks = hooks
    this.#parser = new Parser(shared.limits.valueBytesMax)
    const { bufferedBytesMax, heapBytesMax } = shared.limits
    this.#wordBytes = Math.floor((WORD_HEAP_BYTES * bufferedBytesMax) / heapBytesMax)
    const isAlone = (): boolean => this.#state === 'open' && this.#slots.length === 1 && this.#waiting === null
    this.#session = new Session(id, this, { socket, openedAt: performance.now() }, shared, isAlone)
    this.#queues = new KeyQueues(
      shared,
      {
        resolve: (reply, slot) => this.#end(slot, reply),
        reject: (error, slot) => this.#fail(slot, error),
      },
      (bucket, key) => this.#session.isWatching(bucket, key),
    )
    this.finished = new Promise((resolve) => socket.once('finish', resolve).once('close', () => resolve()))
    socket.on('error', () => this.destroy()).on('close', () => this.destroy())
    socket.on('data', (chunk: Buffer) => {
      if (this.#state !== 'open') return
      this.#parser.push(chunk)
      this.#advance()
      if (!this.#parser.isInsideLongCommand) return
      // One turn of the event loop reads megabytes from each socket, which as short words take long to parse or skip.
      socket.pause()
      setImmediate(() => this.#advance())
    })
    socket.on('end', () => {
      if (this.presence === 'connected') this.presence = 'half-closed'
      this.finish()
    })
    socket.setTimeout(shared.limits.stalledMs).on('timeout', () => {
      const awaitsClient = this.#running === 0 && (this.#parser.isInsideCommand || !this.#session.isAuthenticated)
      if (socket.writableLength > 0 || awaitsClient) this.destroy()
    })
  }

  /** Answers the commands that have been read, and then closes. Later ones are not run. */
  finish(): void {
    if (this.#state === 'open') this.#state = 'finishing'
    this.#advance()
  }

  /** Sends the messages that `messagesFor` has for this client, after the replies that are due. They need a valid token. */
  publish(messagesFor: (client: ClientState) => readonly (readonly Reply[])[]): void {
    if (this.#state === 'closing' || !this.#session.isAuthenticated) return
    const pushes = messagesFor(this.#session.client)
    if (pushes.length === 0) return
    this.#fill(this.#addSlot('', 1, 0, 0), { pushes })
    this.#advance()
  }

  destroy(): void {
    this.presence = 'gone'
    this.#state = 'closing'
    this.#socket.destroy()
    // The socket closes only at the end of this turn, in which other connections may need the memory.
    this.#waiting = null
    this.#parser.discard()
    this.#report()
  }

  resume(): void {
    this.#turn = 'running'
    this.#advance()
    this.waited = null
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#now = performance.now()
    // Commands that end together share one write.
    process.nextTick(() => {
      this.#isScheduled = false
      this.#advance()
    })
  }

  #advance(): void {
    const socket = this.#socket
    if (socket.destroyed || socket.writableEnded) return
    do {
      this.#startCommands()
      this.#queues.flush()
    } while (this.#writeReplies())
    if (this.#turn === 'running') this.#turn = 'none'
    const hasInput = this.#state !== 'closing' && (this.#parser.hasUnreadInput || this.#waiting !== null)
    if (hasInput) socket.pause()
    else socket.resume()
    if (this.#state !== 'open' && !hasInput && this.#slots.length === 0)
      socket.end(() => setTimeout(() => socket.destroy(), LINGER_MS).unref())
    this.#report()
  }

  #startCommands(): void {
    if (this.#parser.hasUnreadInput || this.#waiting !== null) this.#now = performance.now()
    while (
      this.#state !== 'closing' &&
      this.#turn !== 'paused' &&
      !this.#isExclusive &&
      this.#window < WINDOW_OPERATIONS &&
      this.#bytes + this.#reservedBytes < WINDOW_BYTES
    ) {
      const action = this.#waiting ?? this.#nextAction()
      if (action === null) return
      this.#waiting = !('reply' in action) && this.#mustWait('job' in action && action.job.isExclusive) ? action : null
      if (this.#waiting !== null) return
      if ('key' in action) this.#runPlain(action)
      else if ('job' in action) this.#run(action.job, action.bytes, action.wordCount)
      else {
        this.#fill(this.#addSlot(action.isLast ? '' : this.#session.command, 1, 0, 0), action.reply)
        if (action.isLast) this.#state = 'closing'
      }
    }
  }

  #mustWait(isExclusive: boolean): boolean {
    if (isExclusive && this.#running > 0) return true
    if (this.#turn === 'none') {
      this.#turn = this.#hooks.admission.pauses(this, RUN_WEIGHT + this.#turnOperations) ? 'paused' : 'running'
      this.#turnOperations = 0
    }
    return this.#turn === 'paused'
  }

  #nextAction(): Action | Plain | null {
    try {
      // A client whose token was revoked keeps the usual limits, so that it gets NOAUTH and not a protocol error.
      const isKnown = this.#session.client.target.principal.name !== null || this.#session.isAuthenticated
      const parsed = this.#parser.next(isKnown, this.#session.takesPlain ? plainOf : null)
      return parsed === null || parsed.type === 'plain' ? parsed : this.#session.accept(parsed)
    } catch (error) {
      if (!(error instanceof ProtocolError)) return { reply: this.#hooks.onError(error), isLast: true }
      if (!(error instanceof ForeignProtocol))
        return { reply: new ReplyError(`ERR Protocol error: ${error.message}`), isLast: true }
      this.#addSlot('', 1, 0, 0).reply = FOREIGN
      this.#bytes += FOREIGN.length
      this.#state = 'closing'
      return null
    }
  }

  #runPlain(plain: Plain): void {
    const command = plain.content ? 'set' : 'get'
    const { target } = this.#session.client
    this.#shared.counters.countCommand(command)
    const slot = this.#begin(command, 1, plain.bytes, plain.content ? 0 : this.#shared.node.largestValueBytes)
    if (slot === null) return
    const refusal = overBudget(plain.content?.bytes, target, this.#shared)
    if (refusal !== null) this.#execute(evictionOf(plain.key, refusal, this.#shared), slot)
    else if (!this.#queues.gather(target, plain, slot)) this.#execute(jobOf(planOf(plain), this.#shared), slot)
  }

  #run(job: Job, commandBytes: number, wordCount: number): void {
    const slot = this.#begin(this.#session.command, Math.max(1, job.operations), commandBytes, job.reservedBytes)
    if (slot === null) return
    slot.wordCount = wordCount
    this.#wordCount += wordCount
    this.#execute(job, slot)
  }

  /** Null if the command is refused. */
  #begin(command: string, operations: number, commandBytes: number, reservedBytes: number): Slot | null {
    const slot = this.#addSlot(command, operations, commandBytes, reservedBytes)
    this.#turnOperations += operations
    this.#running++
    this.#bytes += commandBytes
    this.#reservedBytes += reservedBytes
    if (this.waited !== 'too-long' || !this.#hooks.admission.refusesAll(true)) return slot
    this.#end(slot, REFUSED)
    return null
  }

  #execute(job: Job, slot: Slot): void {
    this.#isExclusive = job.isExclusive
    let replyBytes = 0
    const hold = (bytes: number): boolean => {
      if (replyBytes + bytes > REPLY_BYTES_MAX) return false
      replyBytes += bytes
      slot.bytes += bytes
      this.#bytes += bytes
      this.#schedule()
      return true
    }
    job.run(
      { shared: this.#shared, target: this.#session.client.target, queues: this.#queues, hold },
      { resolve: (reply) => this.#end(slot, reply), reject: (error) => this.#fail(slot, error) },
    )
  }

  #fail(slot: Slot, error: unknown): void {
    this.#end(slot, error instanceof ReplyError ? error : this.#hooks.onError(error))
  }

  #end(slot: Slot, reply: Reply): void {
    this.#schedule()
    this.#hooks.onServed?.(isFailure(reply), this.#now - slot.startedAt)
    this.#running--
    this.#isExclusive = false
    this.#bytes -= slot.bytes
    this.#wordCount -= slot.wordCount
    this.#reservedBytes -= slot.reservedBytes
    if (this.presence !== 'gone') this.#fill(slot, reply)
  }

  #addSlot(command: string, operations: number, bytes: number, reservedBytes: number): Slot {
    const { protocol } = this.#session.client
    const slot = {
      command,
      operations,
      protocol,
      startedAt: this.#now,
      bytes,
      reservedBytes,
      wordCount: 0,
      reply: null,
      isValue: false,
    }
    this.#slots.push(slot)
    this.#window += operations
    return slot
  }

  #fill(slot: Slot, reply: Reply): void {
    if (reply instanceof ReplyError) this.#shared.counters.countError(reply.message)
    const mayBeRefusal = reply instanceof ReplyError || slot.command === 'exec'
    if (mayBeRefusal && slot.command !== '' && this.#session.isAuthenticated)
      this.#shared.refusals.note(slot.command, reply)
    slot.isValue = reply instanceof Uint8Array
    slot.reply = reply instanceof Uint8Array ? reply : encodeReply(reply, slot.protocol)
    this.#bytes += sizeOf(slot)
  }

  /** True if it wrote any. */
  #writeReplies(): boolean {
    const end = this.#slots.findIndex(({ reply }) => reply === null)
    if (end === 0 || this.#slots.length === 0) return false
    const ready = this.#slots.splice(0, end < 0 ? this.#slots.length : end)
    for (const { operations } of ready) this.#window -= operations
    const output = outputOf(ready)
    this.#bytes += WRITE_OVERHEAD_BYTES
    const charged = output.length + WRITE_OVERHEAD_BYTES
    this.#socket.write(output, () => {
      this.#bytes -= charged
      const isIdle = this.#state === 'open' && this.#waiting === null && !this.#parser.hasUnreadInput
      if (isIdle) this.#report()
      else this.#schedule()
    })
    return true
  }

  #report(): void {
    const before = this.heldBytes
    const waiting = this.#waiting !== null && 'job' in this.#waiting ? this.#waiting : null
    const bytes = this.#bytes + this.#parser.heldBytes + this.#session.heldBytes + (waiting?.bytes ?? 0)
    const words = this.#wordCount + this.#parser.heldWords + this.#session.heldWords + (waiting?.wordCount ?? 0)
    this.heldBytes = this.presence === 'gone' ? 0 : Math.max(bytes, words * this.#wordBytes)
    if (this.heldBytes !== before) this.#hooks.onHeld(this.heldBytes - before)
  }
}

function sizeOf({ reply, isValue }: Slot): number {
  const { length } = reply as Uint8Array
  return isValue ? bulkBytes(length) : length
}

function outputOf(slots: readonly Slot[]): Uint8Array {
  const [first] = slots as [Slot]
  if (slots.length === 1 && !first.isValue) return first.reply as Uint8Array
  const output = Buffer.allocUnsafe(slots.reduce((sum, slot) => sum + sizeOf(slot), 0))
  let at = 0
  for (const { reply, isValue } of slots as (Slot & { reply: Uint8Array })[]) {
    if (!isValue) output.set(reply, at)
    at = isValue ? writeBulk(output, at, reply) : at + reply.length
  }
  return output
}
