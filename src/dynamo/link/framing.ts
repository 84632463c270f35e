// Splits a byte stream into frames. A frame is a length followed by that many bytes: the CRC-32 of the body, then the
// body. A length is a little-endian u32 followed by its bitwise complement, because a reader that trusted a corrupt
// length could wait forever.
//
// A large frame travels in parts, which may be interleaved with whole frames. Each part has the top bit of its length
// set, and the first part begins with the length of the whole frame.
//
// Invariants:
// - Memory is used only for bytes that have arrived, never on the strength of a length alone.
// - A corrupt frame is never delivered. TCP's checksum misses some corruption (Stone and Partridge, SIGCOMM 2000).

import { crc32 } from 'node:zlib'
import { QuorateError } from '../../errors.ts'
import { CHECK_BYTES, LENGTH_BYTES, PART } from '../../support/protocol/messages.ts'

/** The default limit, which fits a 16 MiB value with its context. */
const FRAME_BYTES_MAX: number = 24 * 1024 * 1024
/** The bytes of a frame that precede its body. */
export const HEAD_BYTES: number = LENGTH_BYTES + CHECK_BYTES
const SMALL_BYTES = 4096

export class FrameReader {
  /** The current frame's body. */
  body: Buffer = Buffer.alloc(0)
  #frameBytesMax: number
  // Bytes not yet consumed: a list of chunks, the first of which is used up to #offset.
  #chunks: Buffer[] = []
  #offset = 0
  #available = 0
  // The last chunk, if it is a buffer that small reads are copied into.
  #coalesced: { readonly buffer: Buffer; used: number } | null = null
  /** The frame that is arriving in parts. Its buffer takes only address space until bytes are written to it. */
  #parts: { readonly whole: Buffer; filled: number } | null = null
  /** The bytes still missing from the current part. */
  #partLeft = 0

  constructor(frameBytesMax: number = FRAME_BYTES_MAX) {
    this.#frameBytesMax = frameBytesMax
  }

  /** Bytes received and not yet returned as frames. */
  get bufferedBytes(): number {
    return this.#available + (this.#parts?.filled ?? 0)
  }

  setLimit(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax
  }

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return
    this.#available += bytes.length
    if (bytes.length < SMALL_BYTES && this.#chunks.length > 0) this.#coalesce(bytes)
    else {
      this.#chunks.push(Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
      this.#coalesced = null
    }
  }

  /** Copies small reads into one buffer, so that a frame that trickles in does not cost an object per byte. */
  #coalesce(bytes: Uint8Array): void {
    let tail = this.#coalesced
    if (tail === null || tail.used + bytes.length > tail.buffer.length) {
      tail = { buffer: Buffer.allocUnsafeSlow(4 * SMALL_BYTES), used: 0 }
      this.#coalesced = tail
      this.#chunks.push(tail.buffer.subarray(0, 0))
    }
    tail.buffer.set(bytes, tail.used)
    tail.used += bytes.length
    this.#chunks[this.#chunks.length - 1] = tail.buffer.subarray(0, tail.used)
  }

  /**
   * Advances to the next complete frame; false if more bytes are needed. Throws `protocol` on an invalid length or
   * checksum.
   */
  advance(): boolean {
    for (;;) {
      if (this.#partLeft > 0) {
        if (this.#available === 0) return false
        if (this.#takePart()) return true
        continue
      }
      if (this.#available < LENGTH_BYTES) return false
      const length = this.#peekLength()
      if (length < PART) return this.#takeWhole(this.#allowed(length))
      if (!this.#beginPart(this.#allowed(length - PART))) return false
    }
  }

  /** Consumes the length of a part and, for a first part, that of its frame. Returns false if more bytes are needed. */
  #beginPart(partBytes: number): boolean {
    if (this.#parts === null) {
      if (this.#available < 2 * LENGTH_BYTES) return false
      this.#take(LENGTH_BYTES)
      const frameBytes = this.#allowed(lengthAt(this.#take(LENGTH_BYTES), 0))
      this.#parts = { whole: Buffer.allocUnsafeSlow(frameBytes), filled: 0 }
      this.#partLeft = partBytes - LENGTH_BYTES
    } else {
      this.#take(LENGTH_BYTES)
      this.#partLeft = partBytes
    }
    const { whole, filled } = this.#parts
    if (this.#partLeft < 0 || this.#partLeft > whole.length - filled)
      throw new QuorateError('protocol', `a part of ${partBytes} bytes is not allowed`)
    return true
  }

  #allowed(length: number): number {
    if (length > 0 && length <= this.#frameBytesMax + CHECK_BYTES) return length
    throw new QuorateError('protocol', `a frame of ${length} bytes is not allowed`)
  }

  /** Consumes the available bytes of the current part. Returns true if they complete the frame. */
  #takePart(): boolean {
    const parts = this.#parts as { readonly whole: Buffer; filled: number }
    const bytes = Math.min(this.#available, this.#partLeft)
    this.#copyTo(parts.whole, parts.filled, bytes)
    this.#partLeft -= bytes
    parts.filled += bytes
    if (parts.filled < parts.whole.length) return false
    this.#parts = null
    return this.#open(parts.whole, 0, parts.whole.length)
  }

  /** Verifies the checksum and makes this the current frame. */
  #open(bytes: Buffer, from: number, to: number): true {
    if (to - from <= CHECK_BYTES) throw new QuorateError('protocol', `a frame of ${to - from} bytes is not allowed`)
    this.body = bytes.subarray(from + CHECK_BYTES, to)
    if (crc32(this.body) !== bytes.readUInt32LE(from))
      throw new QuorateError('protocol', 'a frame was corrupted in transit (checksum mismatch)')
    return true
  }

  /** Consumes a frame that is not in parts. Returns false if more bytes are needed. */
  #takeWhole(length: number): boolean {
    if (this.#available < LENGTH_BYTES + length) return false
    const first = this.#chunks[0] as Buffer
    const from = this.#offset + LENGTH_BYTES
    const to = from + length
    if (to > first.length) {
      this.#take(LENGTH_BYTES)
      return this.#open(this.#take(length), 0, length)
    }
    this.#available -= LENGTH_BYTES + length
    this.#offset = to
    if (to === first.length) this.#dropFirst()
    return this.#open(first, from, to)
  }

  #peekLength(): number {
    const first = this.#chunks[0]
    if (first !== undefined && first.length - this.#offset >= LENGTH_BYTES) return lengthAt(first, this.#offset)
    const prefix = Buffer.alloc(LENGTH_BYTES)
    let chunk = 0
    let offset = this.#offset
    for (let i = 0; i < LENGTH_BYTES; i++) {
      while (offset >= (this.#chunks[chunk]?.length ?? Infinity)) {
        chunk++
        offset = 0
      }
      prefix[i] = this.#chunks[chunk]?.[offset++] ?? 0
    }
    return lengthAt(prefix, 0)
  }

  /** Returns a view if the bytes lie in one chunk, otherwise a copy. The caller has checked that they are available. */
  #take(length: number): Buffer {
    const first = this.#chunks[0] as Buffer
    const end = this.#offset + length
    if (end <= first.length) {
      this.#available -= length
      const view = first.subarray(this.#offset, end)
      this.#offset = end
      if (end === first.length) this.#dropFirst()
      return view
    }
    const whole = Buffer.allocUnsafeSlow(length)
    this.#copyTo(whole, 0, length)
    return whole
  }

  /** Consumes `length` bytes into `target`. The caller has checked that they are available. */
  #copyTo(target: Buffer, at: number, length: number): void {
    this.#available -= length
    let filled = 0
    let dropped = 0
    for (const chunk of this.#chunks) {
      const part = chunk.subarray(this.#offset, this.#offset + length - filled)
      target.set(part, at + filled)
      filled += part.length
      this.#offset += part.length
      if (this.#offset === chunk.length) {
        dropped++
        this.#offset = 0
      }
      if (filled === length) break
    }
    this.#chunks = this.#chunks.slice(dropped)
    if (this.#chunks.length === 0) this.#coalesced = null
  }

  #dropFirst(): void {
    this.#offset = 0
    if (this.#chunks.length > 1) {
      this.#chunks.shift()
      return
    }
    // There is usually one chunk, and unlike `pop`, `shift` calls into V8's runtime.
    this.#chunks.pop()
    this.#coalesced = null
  }
}

/** Throws `protocol` if the length does not match its complement. */
function lengthAt(bytes: Buffer, at: number): number {
  const length = bytes.readUInt32LE(at)
  if (bytes.readUInt32LE(at + 4) === ~length >>> 0) return length
  throw new QuorateError('protocol', 'the length of a frame was corrupted in transit')
}

/** Returns the offset after the length. */
export function writeLength(target: Buffer, at: number, length: number): number {
  const complementAt = target.writeUInt32LE(length, at)
  return target.writeUInt32LE(~length >>> 0, complementAt)
}

/** Writes the length and the CRC-32 (`check`) of a frame. Returns the offset of the body. */
export function writeHead(target: Buffer, at: number, bodyBytes: number, check: number): number {
  const checkAt = writeLength(target, at, CHECK_BYTES + bodyBytes)
  return target.writeUInt32LE(check, checkAt)
}
