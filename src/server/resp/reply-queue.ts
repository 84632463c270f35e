// The replies of one connection, in the order of their commands, and its *window*: the limit on the commands that have
// started and whose replies the client has not taken yet.

import type { Writable } from 'node:stream'
import type { Pass } from '../service/allowance.ts'
import type { EndedCommand } from './audit.ts'
import type { ClientState } from './commands/command.ts'
import { withPass } from './key-operation.ts'
import { WINDOW_BYTES, WINDOW_OPERATIONS } from './limits.ts'
import { encodeReply, type Protocol, type Reply } from './reply.ts'
import { sizeOf, writeReplies } from './reply-writer.ts'

/** A command, and the place of its reply in the output. */
export interface Slot extends EndedCommand {
  /** Empty if the input is not a command. */
  readonly command: string
  readonly operations: number
  readonly protocol: Protocol
  readonly startedAt: number
  /** What the command counts towards the window while it runs. */
  bytes: number
  /** The room that the window keeps for the values that the command may read. */
  readonly reservedBytes: number
  wordCount: number
  requestBytes: number
  isPipelined: boolean
  /** Null unless the token has a rate. */
  readonly pass: Pass | null
}

/** What a write that waits in a socket costs beyond its bytes. */
const WRITE_OVERHEAD_BYTES = 512

export class ReplyQueue {
  readonly #output: Writable
  readonly #client: Pick<ClientState, 'protocol' | 'target'>
  readonly #onWritten: () => void
  readonly #slots: Slot[] = []
  /** The operations whose replies are not written yet. */
  #operations = 0
  /** The size of the running commands and the unsent replies. */
  #bytes = 0
  /** The size of the unsent replies alone. */
  #unsentBytes = 0
  #reservedBytes = 0

  /** `onWritten` is called whenever the output has passed some replies on, which makes room in the window. */
  constructor(output: Writable, client: Pick<ClientState, 'protocol' | 'target'>, onWritten: () => void) {
    this.#output = output
    this.#client = client
    this.#onWritten = onWritten
  }

  /** The number of replies that are not written yet. */
  get length(): number {
    return this.#slots.length
  }

  get heldBytes(): number {
    return this.#bytes
  }

  /** Whether the window lets another command start. */
  get hasRoom(): boolean {
    return this.#operations < WINDOW_OPERATIONS && this.#bytes + this.#reservedBytes < WINDOW_BYTES
  }

  get oldestRunning(): Slot | undefined {
    return this.#slots.find(isRunning)
  }

  /**
   * Whether the slot's costly reply may be built now. The first reply is built even if later ones fill the window,
   * because they cannot be sent before it.
   */
  hasRoomFor(slot: Slot): boolean {
    return this.#unsentBytes < WINDOW_BYTES || (slot === this.#slots[0] && this.#output.writableLength === 0)
  }

  add(
    command: string,
    startedAt: number,
    operations: number,
    bytes: number,
    reservedBytes: number,
    pass: Pass | null = null,
  ): Slot {
    const { protocol, target } = this.#client
    const slot = {
      command,
      // Small commands keep the connection's target, because only commands with the same target share a call.
      target: pass?.isLarge ? withPass(target, pass) : target,
      operations,
      protocol,
      startedAt,
      bytes,
      reservedBytes,
      wordCount: 0,
      requestBytes: 0,
      isPipelined: false,
      pass,
      deleted: undefined,
      waitsOnPurpose: false,
      rateWaitMs: 0,
      reply: null,
      isValue: false,
    }
    this.#slots.push(slot)
    this.#operations += operations
    this.#bytes += bytes
    this.#reservedBytes += reservedBytes
    return slot
  }

  /** Adds output that is encoded already, and answers no command. */
  addEncoded(bytes: Uint8Array): void {
    const slot = this.add('', 0, 1, 0, 0)
    slot.reply = bytes
    this.#countReply(slot)
  }

  /** Counts more bytes for a running command. */
  grow(slot: Slot, bytes: number): void {
    slot.bytes += bytes
    this.#bytes += bytes
  }

  /** Frees the room that a command took while it ran. */
  release(slot: Slot): void {
    this.#bytes -= slot.bytes
    this.#reservedBytes -= slot.reservedBytes
  }

  fill(slot: Slot, reply: Reply): void {
    slot.isValue = reply instanceof Uint8Array
    slot.reply = reply instanceof Uint8Array ? reply : encodeReply(reply, slot.protocol)
    this.#countReply(slot)
  }

  /** Writes the replies that no running command precedes. True if there were any. */
  write(): boolean {
    const end = this.#slots.findIndex(isRunning)
    if (end === 0 || this.#slots.length === 0) return false
    const ready = this.#slots.splice(0, end < 0 ? this.#slots.length : end)
    for (const { operations } of ready) this.#operations -= operations
    this.#bytes += WRITE_OVERHEAD_BYTES
    const charged = ready.reduce((sum, slot) => sum + sizeOf(slot), WRITE_OVERHEAD_BYTES)
    writeReplies(this.#output, ready, () => {
      this.#bytes -= charged
      this.#unsentBytes -= charged - WRITE_OVERHEAD_BYTES
      this.#onWritten()
    })
    return true
  }

  #countReply(slot: Slot): void {
    const size = sizeOf(slot)
    this.#bytes += size
    this.#unsentBytes += size
  }
}

function isRunning({ reply }: Slot): boolean {
  return reply === null
}
