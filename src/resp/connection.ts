// One client connection: reads commands, starts as many as its window allows, and writes their replies in order.
//
// Invariants: every command that was started is answered, unless the connection breaks. The socket is read only while
// the parser has no input left, so a client that is ahead of the node, or does not read, waits in TCP.

import type { Socket } from 'node:net'
import { type Admission, OVERLOADED } from '../service/admission.ts'
import type { Reader } from '../service/read-queue.ts'
import type { Caller } from '../service/requests.ts'
import type { Shared } from './commands/command.ts'
import type { Job } from './execution.ts'
import { errorOfRejected, isFailure } from './failures.ts'
import type { Target } from './key-operation.ts'
import { KeyQueues } from './key-queues.ts'
import { REPLY_BYTES_MAX, WINDOW_BYTES, WINDOW_OPERATIONS } from './limits.ts'
import { ForeignProtocol, Parser, ProtocolError } from './parser.ts'
import { encodeReply, type Protocol, type Reply, ReplyError } from './reply.ts'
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

/** The place of one reply in the output. */
interface Slot {
  readonly operations: number
  encoded: Buffer | null
}

/** Closing a socket with unread input resets it, and the client may lose the last replies. So it gets this long to leave. */
export const LINGER_MS = 1000
/** What a write that waits in a socket costs beyond its bytes. */
const WRITE_OVERHEAD_BYTES = 512
/** Reading and answering a run of commands costs about as much as this many operations. */
const RUN_WEIGHT = 2
const REFUSED = errorOfRejected(OVERLOADED)
const FOREIGN = Buffer.from(
  'HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\nThis port speaks the Redis protocol. HTTP is served on the port given by --port.\n',
)

export class Connection implements Caller, Reader {
  waited: Reader['waited'] = null
  presence: Caller['presence'] = 'connected'
  operations = 0
  /** The memory that it holds in input, commands and replies, as last reported. */
  heldBytes = 0
  /** Resolves once the last reply has been handed to the operating system, or the connection is broken. */
  readonly finished: Promise<void>
  readonly #socket: Socket
  readonly #shared: Shared
  readonly #hooks: ConnectionHooks
  readonly #parser: Parser
  readonly #session: Session
  readonly #queues: KeyQueues
  readonly #slots: Slot[] = []
  /** A command that waits for admission control, or an exclusive one that waits for the earlier ones. */
  #waiting: Action | null = null
  #running = 0
  #isExclusive = false
  /** The operations whose replies are not written yet. */
  #window = 0
  /** The running commands and the unsent replies. */
  #bytes = 0
  #reservedBytes = 0
  /** `finishing`: only the input that has been read is still served. `closing`: no further command starts. */
  #state: 'open' | 'finishing' | 'closing' = 'open'
  #isScheduled = false
  /** `running`: admission control has let it start the commands that it has. */
  #turn: 'none' | 'paused' | 'running' = 'none'
  /** The operations that started in its last turn, which predict those of the next. */
  #turnOperations = 0

  constructor(id: number, socket: Socket, shared: Shared, hooks: ConnectionHooks) {
    this.#socket = socket
    this.#shared = shared
    this.#hooks = hooks
    this.#parser = new Parser(shared.limits.valueBytesMax)
    this.#session = new Session(id, this, shared)
    this.#queues = new KeyQueues(shared.service, shared.databases)
    this.finished = new Promise((resolve) => socket.once('finish', resolve).once('close', () => resolve()))
    socket.on('error', () => this.destroy()).on('close', () => this.destroy())
    socket.on('data', (chunk: Buffer) => {
      if (this.#state !== 'open') return
      this.#parser.push(chunk)
      this.#advance()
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

  destroy(): void {
    this.presence = 'gone'
    this.#state = 'closing'
    this.#socket.destroy()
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
    // Commands that end together share one write.
    process.nextTick(() => {
      this.#isScheduled = false
      this.#advance()
    })
  }

  #advance(): void {
    const socket = this.#socket
    if (socket.destroyed || socket.writableEnded) return
    do this.#startCommands()
    while (this.#writeReplies())
    if (this.#turn === 'running') this.#turn = 'none'
    const hasInput = this.#state !== 'closing' && (this.#parser.hasUnreadInput || this.#waiting !== null)
    if (hasInput) socket.pause()
    else socket.resume()
    if (this.#state !== 'open' && !hasInput && this.#slots.length === 0)
      socket.end(() => setTimeout(() => socket.destroy(), LINGER_MS).unref())
    this.#report()
  }

  #startCommands(): void {
    const { client } = this.#session
    while (
      this.#state !== 'closing' &&
      this.#turn !== 'paused' &&
      !this.#isExclusive &&
      this.#window < WINDOW_OPERATIONS &&
      this.#bytes + this.#reservedBytes < WINDOW_BYTES
    ) {
      const action = this.#waiting ?? this.#nextAction()
      if (action === null) return
      this.#waiting = 'job' in action && this.#mustWait(action.job) ? action : null
      if (this.#waiting !== null) return
      if ('job' in action) this.#run(action.job, action.bytes, client.target, client.protocol)
      else {
        this.#fill(this.#addSlot(1), encodeReply(action.reply, client.protocol))
        if (action.isLast) this.#state = 'closing'
      }
    }
  }

  #mustWait({ isExclusive }: Job): boolean {
    if (isExclusive && this.#running > 0) return true
    if (this.#turn === 'none') {
      this.#turn = this.#hooks.admission.pauses(this, RUN_WEIGHT + this.#turnOperations) ? 'paused' : 'running'
      this.#turnOperations = 0
    }
    return this.#turn === 'paused'
  }

  #nextAction(): Action | null {
    try {
      // A client whose token was revoked keeps the usual limits, so that it gets NOAUTH and not a protocol error.
      const isKnown = this.#session.client.target.principal.name !== null || this.#session.isAuthenticated
      const parsed = this.#parser.next(isKnown)
      return parsed && this.#session.accept(parsed)
    } catch (error) {
      if (!(error instanceof ProtocolError)) return { reply: this.#hooks.onError(error), isLast: true }
      if (!(error instanceof ForeignProtocol))
        return { reply: new ReplyError(`ERR Protocol error: ${error.message}`), isLast: true }
      this.#fill(this.#addSlot(1), FOREIGN)
      this.#state = 'closing'
      return null
    }
  }

  #run(job: Job, commandBytes: number, target: Target, protocol: Protocol): void {
    const slot = this.#addSlot(Math.max(1, job.operations))
    this.#turnOperations += slot.operations
    if (this.waited === 'too-long' && this.#hooks.admission.refusesAll(true)) {
      this.#hooks.onServed?.(true, 0)
      return this.#fill(slot, encodeReply(REFUSED, protocol))
    }
    this.#running++
    this.#isExclusive = job.isExclusive
    this.#bytes += commandBytes
    this.#reservedBytes += job.reservedBytes
    let replyBytes = 0
    const hold = (bytes: number): boolean => {
      if (replyBytes + bytes > REPLY_BYTES_MAX) return false
      replyBytes += bytes
      this.#bytes += bytes
      this.#schedule()
      return true
    }
    const startedAt = performance.now()
    const end = (reply: Reply): void => {
      this.#hooks.onServed?.(isFailure(reply), performance.now() - startedAt)
      this.#running--
      this.#isExclusive = false
      this.#bytes -= commandBytes + replyBytes
      this.#reservedBytes -= job.reservedBytes
      if (this.presence === 'gone') return
      this.#fill(slot, encodeReply(reply, protocol))
      this.#schedule()
    }
    // The frame of an async function would double what this class allocates for a command.
    job
      .run({ shared: this.#shared, target, queues: this.#queues, hold })
      .then(end, (error: unknown) => end(error instanceof ReplyError ? error : this.#hooks.onError(error)))
  }

  #addSlot(operations: number): Slot {
    const slot = { operations, encoded: null }
    this.#slots.push(slot)
    this.#window += operations
    return slot
  }

  #fill(slot: Slot, encoded: Buffer): void {
    slot.encoded = encoded
    this.#bytes += encoded.length
  }

  /** True if it wrote any. */
  #writeReplies(): boolean {
    const end = this.#slots.findIndex(({ encoded }) => encoded === null)
    const ready = this.#slots.splice(0, end < 0 ? this.#slots.length : end)
    if (ready.length === 0) return false
    for (const { operations } of ready) this.#window -= operations
    const parts = ready.map(({ encoded }) => encoded as Buffer)
    const output = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
    this.#bytes += WRITE_OVERHEAD_BYTES
    const charged = output.length + WRITE_OVERHEAD_BYTES
    this.#socket.write(output, () => {
      this.#bytes -= charged
      this.#schedule()
    })
    return true
  }

  #report(): void {
    const before = this.heldBytes
    this.heldBytes = this.presence === 'gone' ? 0 : this.#bytes + this.#parser.heldBytes + this.#session.heldBytes
    if (this.heldBytes !== before) this.#hooks.onHeld(this.heldBytes - before)
  }
}
