// The send queue of one link. Frames that are queued in the same turn of the event loop are batched into one write. A
// large frame is sent in parts, when no small frame is waiting or after enough small frames have overtaken it.
// Invariant: small frames are sent whole and in order, large ones part by part and in order, and nothing is sent while
// the connection is full.

import { crc32 } from 'node:zlib'
import type { Connection } from '../ports/transport.ts'
import { encodeFrame } from '../protocol/codec.ts'
import { commonFrameBytesMax, writeCommonFrame } from '../protocol/common-frames.ts'
import { CHECK_BYTES, type Frame, LENGTH_BYTES, PART } from '../protocol/messages.ts'
import { PackWriter } from '../protocol/pack-writer.ts'
import { HEAD_BYTES, writeHead, writeLength } from './framing.ts'

/** Runs `flush` later in this turn or at its end. */
export type Schedule = (flush: () => void) => void

/** Flushes after the microtasks that are already queued. It uses no timer, so it behaves the same in the simulator. */
export const afterMicrotasks: Schedule = (flush) => void Promise.resolve().then(flush)

/** Frames are written consecutively into buffers ("pieces") of this size; a larger frame gets its own. */
const PIECE_BYTES = 64 * 1024

/** Small frames may overtake a waiting part by up to this many times the part size. */
const PASSED_PARTS = 4

/** A frame that is sent in parts. `chunks` holds the bytes still to be sent, which must not be modified. */
interface Large {
  readonly chunks: Uint8Array[]
  readonly length: number
  begun: boolean
}

export class Outbox {
  readonly #connection: Connection
  readonly #schedule: Schedule
  /** The current piece. Bytes before `#from` have been handed to the connection and are never overwritten. */
  readonly #writer = new PackWriter()
  #from = 0
  /** Full pieces, which precede the writer's contents. */
  #pieces: Buffer[] = []
  #pieceBytes = 0
  readonly #partBytes: number
  #large: Large[] = []
  #largeBytes = 0
  /** The bytes of small frames sent since the last part. */
  #passedBytes = 0
  #scheduled = false
  #full = false

  /** Frames larger than `partBytes` are sent in parts of that size. */
  constructor(connection: Connection, schedule: Schedule, partBytes: number = PIECE_BYTES) {
    this.#connection = connection
    this.#schedule = schedule
    this.#partBytes = partBytes
  }

  /** Bytes queued here or in the connection. */
  get pendingBytes(): number {
    return this.unwrittenBytes + this.#connection.pendingBytes
  }

  /** Bytes queued here and not yet handed to the connection. */
  get unwrittenBytes(): number {
    return this.#pieceBytes + this.#writer.at - this.#from + this.#largeBytes
  }

  /** Returns the size of the frame's body. If that exceeds `bytesMax`, nothing was queued. */
  send(frame: Frame, bytesMax: number): number {
    const spaceNeeded = commonFrameBytesMax(frame)
    if (spaceNeeded > 0) {
      this.#ensureCapacity(HEAD_BYTES + spaceNeeded)
      const writer = this.#writer
      const start = writer.at
      writer.at = start + HEAD_BYTES
      const written = writeCommonFrame(writer, frame)
      const { tail } = writer
      writer.tail = null
      const length = writer.at - start - HEAD_BYTES + (tail?.length ?? 0)
      if (written && tail === null && length <= bytesMax && length <= this.#partBytes) {
        writeHead(writer.bytes, start, length, crc32(writer.bytes.subarray(start + HEAD_BYTES, writer.at)))
        this.#flushSoon()
        return length
      }
      const body = writer.bytes.subarray(start + HEAD_BYTES, writer.at)
      writer.at = start
      if (written) {
        if (length <= bytesMax) this.#sendLarge(around(body, tail, writer.tailAt - start - HEAD_BYTES), length)
        return length
      }
    }
    const body = encodeFrame(frame)
    if (body.length <= bytesMax) this.push(body)
    return body.length
  }

  /** Queues an encoded body, which must not be modified afterwards. */
  push(body: Uint8Array): void {
    if (body.length > this.#partBytes) return this.#sendLarge([body], body.length)
    this.#ensureCapacity(HEAD_BYTES + body.length)
    const { bytes, at } = this.#writer
    bytes.set(body, writeHead(bytes, at, body.length, crc32(body)))
    this.#writer.at = at + HEAD_BYTES + body.length
    this.#flushSoon()
  }

  /** Call when the connection accepts bytes again. */
  drained(): void {
    this.#full = false
    this.flush()
  }

  readonly flush = (): void => {
    this.#scheduled = false
    if (!this.#full && this.#large.length > 0 && this.#passedBytes >= PASSED_PARTS * this.#partBytes) this.#sendPart()
    this.#flushSmall()
    while (!this.#full && this.#large.length > 0) this.#sendPart()
  }

  /** Hands everything to the connection, even if it is full, so that the next frame is sent after all of it. */
  flushAll(): void {
    while (this.#large.length > 0) this.#sendPart()
    while (this.unwrittenBytes > 0) {
      this.#full = false
      this.#flushSmall()
    }
  }

  #sendLarge(body: readonly Uint8Array[], bodyBytes: number): void {
    const check = Buffer.allocUnsafe(CHECK_BYTES)
    check.writeUInt32LE(body.reduce((sum, chunk) => crc32(chunk, sum), 0))
    const length = CHECK_BYTES + bodyBytes
    this.#large.push({ chunks: [check, ...body], length, begun: false })
    this.#largeBytes += length
    this.#flushSoon()
  }

  #sendPart(): void {
    const large = this.#large[0] as Large
    this.#passedBytes = 0
    const prefix = Buffer.allocUnsafe(large.begun ? LENGTH_BYTES : 2 * LENGTH_BYTES)
    const part: Uint8Array[] = []
    let bytes = 0
    while (bytes < this.#partBytes) {
      const chunk = large.chunks[0]
      if (chunk === undefined) break
      const taken = chunk.subarray(0, this.#partBytes - bytes)
      if (taken.length === chunk.length) large.chunks.shift()
      else large.chunks[0] = chunk.subarray(taken.length)
      part.push(taken)
      bytes += taken.length
    }
    const at = writeLength(prefix, 0, PART + bytes + prefix.length - LENGTH_BYTES)
    if (!large.begun) writeLength(prefix, at, large.length)
    large.begun = true
    if (large.chunks.length === 0) this.#large.shift()
    this.#largeBytes -= bytes
    for (const piece of [prefix, ...part]) this.#full = !this.#connection.write(piece)
  }

  #flushSmall(): void {
    while (!this.#full && this.#pieces.length > 0) {
      const piece = this.#pieces.shift() as Buffer
      this.#pieceBytes -= piece.length
      this.#passedBytes += piece.length
      this.#full = !this.#connection.write(piece)
    }
    if (this.#full || this.#writer.at === this.#from) return
    const rest = this.#writer.bytes.subarray(this.#from, this.#writer.at)
    this.#from = this.#writer.at
    this.#passedBytes += rest.length
    this.#full = !this.#connection.write(rest)
  }

  #flushSoon(): void {
    if (this.#scheduled || this.#full) return
    this.#scheduled = true
    this.#schedule(this.flush)
  }

  /** Ensures that the current piece has this many contiguous bytes free. */
  #ensureCapacity(bytes: number): void {
    const writer = this.#writer
    if (writer.at + bytes <= writer.bytes.length) return
    if (writer.at > this.#from) {
      this.#pieces.push(writer.bytes.subarray(this.#from, writer.at))
      this.#pieceBytes += writer.at - this.#from
    }
    writer.renew(Math.max(PIECE_BYTES, bytes))
    this.#from = 0
  }
}

/**
 * Splices the tail into a frame that was written without it. The rest is small and is copied, because the writer reuses
 * those bytes.
 */
function around(body: Buffer, tail: Uint8Array | null, tailAt: number): Uint8Array[] {
  const kept = Buffer.from(body)
  return tail === null ? [kept] : [kept.subarray(0, tailAt), tail, kept.subarray(tailAt)]
}
