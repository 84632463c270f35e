// Binary reader and writer for the formats in `core`: unsigned varints (LEB128), little-endian integers and
// length-prefixed bytes. The reader never trusts a length: every read checks the remaining input and throws
// `MalformedBytes` if it is too short.

import { digitAt, digitsOfWord, actorAt, wordAt, wordsOfActor } from './hex.ts'

/** Input that is not in the format: truncated, oversized or not canonical. */
export class MalformedBytes extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'MalformedBytes'
  }
}

/** Returns null if the input is malformed. */
export function tryDecode<Input, T>(decode: (input: Input) => T, input: Input): T | null {
  try {
    return decode(input)
  } catch (error) {
    if (error instanceof MalformedBytes) return null
    throw error
  }
}

/**
 * A byte string in two parts: a small head, and a tail that refers to a large value in place. This avoids copying the
 * value, which would dominate the cost of encoding and fault in new pages. The tail is immutable, so a `Split` may be
 * retained.
 */
export class Split {
  readonly head: Buffer
  readonly tail: Uint8Array

  constructor(head: Buffer, tail: Uint8Array) {
    this.head = head
    this.tail = tail
  }

  get length(): number {
    return this.head.length + this.tail.length
  }
}

/** From this size on, the last field of an encoding may be referenced in place instead of copied. */
export const TAIL_BYTES_MIN: number = 64 << 10

const NO_HEAD: Buffer = Buffer.alloc(0)

/** Wraps large bytes, so that an encoder refers to them in place. They must never change. */
export function inPlace(bytes: Uint8Array): Uint8Array | Split {
  return bytes.length < TAIL_BYTES_MIN ? bytes : new Split(NO_HEAD, bytes)
}

/** Returns contiguous bytes, copying only if given a `Split`. */
export function whole(bytes: Buffer | Split): Buffer
export function whole(bytes: Uint8Array | Split): Uint8Array
export function whole(bytes: Uint8Array | Split): Uint8Array {
  return bytes instanceof Split ? Buffer.concat([bytes.head, bytes.tail]) : bytes
}

/**
 * Copies bytes that may be overwritten, so that they last for the duration of a request (see `owned.ts`). A tail is
 * immutable and shared.
 */
export function kept(bytes: Buffer | Split): Buffer | Split {
  return bytes instanceof Split ? new Split(Buffer.from(bytes.head), bytes.tail) : Buffer.from(bytes)
}

/** Whether both have the same content and are split at the same position. */
export function areIdentical(a: Buffer | Split, b: Buffer | Split): boolean {
  if (a instanceof Split) return b instanceof Split && a.head.equals(b.head) && Buffer.compare(a.tail, b.tail) === 0
  return !(b instanceof Split) && a.equals(b)
}

const SLAB_BYTES = 16 << 10
/** A slab with fewer free bytes than this is replaced when the next encoding begins. */
const SLAB_RESERVE = 128
/** Up to this length, a JavaScript loop copies text faster than a native call, and the length prefix is one byte. */
const SHORT_TEXT_MAX = 48

/**
 * A growable writer; `finish` returns the bytes written so far without copying. With `begin` and `take` one writer can
 * be reused: small results then share a slab, like those of `Buffer.allocUnsafe`, but have their exact size and cost
 * half as much.
 */
export class ByteWriter {
  #buffer: Buffer
  /** Offset at which the current encoding starts. */
  #start = 0
  #length = 0
  #slab: Buffer | null = null
  #slabUsed = 0
  /** Writing past this offset calls `#grow`. It is the end of the buffer, or −1 while a tail is pending. */
  #limit: number
  /** A large value that is not copied yet, because it may be the last field. */
  #tail: Uint8Array | null = null

  constructor(capacity = 256) {
    this.#buffer = Buffer.allocUnsafe(capacity)
    this.#limit = capacity
  }

  get length(): number {
    return this.#length - this.#start + (this.#tail?.length ?? 0)
  }

  #ensureCapacity(bytes: number): void {
    if (this.#length + bytes > this.#limit) this.#grow(bytes)
  }

  #grow(bytes: number): void {
    const tail = this.#tail
    if (tail !== null) {
      // More data follows the tail, so the tail has to be copied after all.
      this.#tail = null
      this.#limit = this.#buffer.length
      this.#ensureCapacity(tail.length + bytes)
      this.#buffer.set(tail, this.#length)
      this.#length += tail.length
      return
    }
    const written = this.#length - this.#start
    const needed = written + bytes
    const isSmall = this.#buffer === this.#slab && needed <= SLAB_BYTES / 8
    // A large encoding gets its own buffer, and the next encoding continues in the slab.
    const larger = isSmall ? Buffer.allocUnsafeSlow(SLAB_BYTES) : Buffer.allocUnsafe(Math.max(needed, written * 2))
    if (isSmall) {
      this.#slab = larger
      this.#slabUsed = 0
    }
    this.#buffer.copy(larger, 0, this.#start, this.#length)
    this.#buffer = larger
    this.#limit = larger.length
    this.#start = 0
    this.#length = written
  }

  /** Starts a new encoding after the last one that was taken. Bytes that were not taken are discarded. */
  begin(): void {
    if (this.#slab === null || this.#slab.length - this.#slabUsed < SLAB_RESERVE) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
      this.#slabUsed = 0
    }
    this.#buffer = this.#slab
    this.#limit = this.#slab.length
    this.#tail = null
    this.#start = this.#slabUsed
    this.#length = this.#start
  }

  /** The bytes written so far as text, without the cost of a view. */
  base64url(): string {
    if (this.#tail !== null) this.#grow(0)
    return this.#buffer.toString('base64url', this.#start, this.#length)
  }

  take(): Buffer {
    if (this.#tail !== null) this.#grow(0)
    return this.#takeHead()
  }

  /** Like `take`, but a large last field is referenced instead of copied. */
  takeSplit(): Buffer | Split {
    const tail = this.#tail
    if (tail === null) return this.#takeHead()
    this.#tail = null
    this.#limit = this.#buffer.length
    return new Split(this.#takeHead(), tail)
  }

  #takeHead(): Buffer {
    const taken = this.#buffer.subarray(this.#start, this.#length)
    if (this.#buffer === this.#slab) this.#slabUsed = this.#length
    this.#start = this.#length
    return taken
  }

  u8(value: number): void {
    this.#ensureCapacity(1)
    this.#buffer[this.#length++] = value
  }

  /** An unsigned integer up to 2^53 − 1, 1 to 8 bytes. */
  varint(value: number): void {
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER))
      throw new RangeError(`not a non-negative safe integer: ${value}`)
    if (this.#length + 8 > this.#limit) this.#grow(8)
    let rest = value
    // Timestamps exceed 32 bits, where `%` calls into the C library. Smaller values can use shifts.
    while (rest > 0x7fffffff) {
      const high = Math.floor(rest / 0x80)
      this.#buffer[this.#length++] = (rest - high * 0x80) | 0x80
      rest = high
    }
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    this.#buffer[this.#length++] = rest
  }

  /**
   * Writes an unsigned integer up to 2^53 − 1 in `length` bytes, little-endian. Throws `RangeError` if it does not fit.
   */
  fixed(value: number, length: number): void {
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER))
      throw new RangeError(`not a non-negative safe integer: ${value}`)
    this.#ensureCapacity(length)
    let rest = value
    for (let i = 0; i < length; i++) {
      const high = Math.floor(rest / 0x100)
      this.#buffer[this.#length++] = rest - high * 0x100
      rest = high
    }
    if (rest > 0) throw new RangeError(`${value} does not fit in ${length} bytes`)
  }

  /** A large `bytes` is not copied at once, so it must not change before the result is taken. */
  raw(bytes: Uint8Array): void {
    if (bytes.length >= TAIL_BYTES_MIN) {
      if (this.#tail !== null) this.#grow(0)
      this.#tail = bytes
      this.#limit = -1
      return
    }
    this.#ensureCapacity(bytes.length)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  bytes(bytes: Uint8Array): void {
    this.varint(bytes.length)
    this.raw(bytes)
  }

  /** Like `bytes` for a range of `source`, but without allocating a view. */
  range(source: Buffer, from: number, to: number): void {
    this.varint(to - from)
    this.#ensureCapacity(to - from)
    if (to - from > SHORT_TEXT_MAX) this.#length += source.copy(this.#buffer, this.#length, from, to)
    else for (let at = from; at < to; at++) this.#buffer[this.#length++] = source[at] as number
  }

  /**
   * Writes the encoding of `value` with a length prefix, as `bytes` would, but without an intermediate buffer. The
   * encoding must have no tail.
   */
  prefixed(value: { encode(writer: ByteWriter): void }): void {
    this.u8(0)
    const offset = this.#length - this.#start
    value.encode(this)
    const from = this.#start + offset
    if (this.#length - from < 0x80) return void (this.#buffer[from - 1] = this.#length - from)
    const encoded = Buffer.from(this.#buffer.subarray(from, this.#length))
    this.#length = from - 1
    this.bytes(encoded)
  }

  text(text: string): void {
    if (text.length <= SHORT_TEXT_MAX && this.#ascii(text)) return
    const length = Buffer.byteLength(text)
    this.varint(length)
    this.#ensureCapacity(length)
    this.#buffer.write(text, this.#length, 'utf8')
    this.#length += length
  }

  /** Writes ASCII text. Returns false and writes nothing if the text is not ASCII. */
  #ascii(text: string): boolean {
    this.#ensureCapacity(1 + text.length)
    const buffer = this.#buffer
    let at = this.#length
    buffer[at++] = text.length
    for (let i = 0; i < text.length; i++) {
      const unit = text.charCodeAt(i)
      if (unit > 0x7f) return false
      buffer[at++] = unit
    }
    this.#length = at
    return true
  }

  /** Exactly `length` bytes given as lower-case hex. */
  hex(hex: string, length: number): void {
    if (hex.length !== length * 2) throw new RangeError(`expected ${length} bytes of hex`)
    this.#ensureCapacity(length)
    for (let i = 0; i < hex.length; i += 2) {
      this.#buffer[this.#length++] = (digitAt(hex, i) << 4) | digitAt(hex, i + 1)
    }
  }

  /** Writes the same 8 bytes as `hex`, but faster, because the conversions of actors are cached. */
  actor(actor: string): void {
    const { high, low } = wordsOfActor(actor)
    this.#ensureCapacity(8)
    const buffer = this.#buffer
    const at = this.#length
    buffer[at] = high >>> 24
    buffer[at + 1] = high >>> 16
    buffer[at + 2] = high >>> 8
    buffer[at + 3] = high
    buffer[at + 4] = low >>> 24
    buffer[at + 5] = low >>> 16
    buffer[at + 6] = low >>> 8
    buffer[at + 7] = low
    this.#length = at + 8
  }

  list<T>(items: readonly T[], write: (item: T) => void): void {
    this.varint(items.length)
    for (const item of items) write(item)
  }

  /** Restarts in the same buffer, which invalidates earlier results. */
  clear(): void {
    this.#start = 0
    this.#length = 0
    this.#tail = null
    this.#limit = this.#buffer.length
  }

  finish(): Buffer {
    if (this.#tail !== null) this.#grow(0)
    return this.#buffer.subarray(this.#start, this.#length)
  }
}

export class ByteReader {
  readonly #buffer: Buffer
  /** The last field of a `Split`. It follows the buffer and can only be read whole. */
  #tail: Uint8Array | null = null
  #position = 0

  constructor(bytes: Uint8Array | Split) {
    if (bytes instanceof Split) {
      this.#buffer = bytes.head
      this.#tail = bytes.tail
    } else {
      this.#buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    }
  }

  get position(): number {
    return this.#position
  }

  get remaining(): number {
    return this.#buffer.length - this.#position + (this.#tail?.length ?? 0)
  }

  /** Bytes left in the buffer, excluding the tail. */
  get #left(): number {
    return this.#buffer.length - this.#position
  }

  u8(): number {
    if (this.#left < 1) throw new MalformedBytes('truncated')
    return this.#buffer[this.#position++] as number
  }

  /** Rejects non-canonical forms (a trailing zero group) and values above 2^53 − 1. */
  varint(): number {
    const buffer = this.#buffer
    let at = this.#position
    // Past the end `first` is undefined, every comparison fails, and `#longVarint` reports the error.
    const first = buffer[at] as number
    if (first < 0x80) {
      this.#position = at + 1
      return first
    }
    // Up to 28 bits are decoded without multiplication.
    let value = first & 0x7f
    for (let shift = 7; shift < 28; shift += 7) {
      const byte = buffer[++at] as number
      if (byte < 0x80) {
        // A final zero group is not canonical; `#longVarint` reports the error.
        if (byte === 0) break
        this.#position = at + 1
        return value | (byte << shift)
      }
      value |= (byte & 0x7f) << shift
    }
    return this.#longVarint()
  }

  #longVarint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8; i++) {
      const byte = this.u8()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (byte === 0 && i > 0) throw new MalformedBytes('varint not canonical')
        if (!Number.isSafeInteger(value)) throw new MalformedBytes('varint too large')
        return value
      }
      scale *= 0x80
    }
    throw new MalformedBytes('varint too long')
  }

  fixed(length: number): number {
    if (this.#left < length) throw new MalformedBytes('truncated')
    let value = 0
    for (let i = length - 1; i >= 0; i--) value = value * 0x100 + (this.#buffer[this.#position + i] as number)
    if (!Number.isSafeInteger(value)) throw new MalformedBytes('number too large')
    this.#position += length
    return value
  }

  /** Reads a count of items of at least `unitBytes` each, and rejects it if the remaining input cannot hold them. */
  count(unitBytes: number): number {
    const count = this.varint()
    if (count * unitBytes > this.remaining) throw new MalformedBytes('count exceeds the input')
    return count
  }

  /** Reads what `ByteWriter.list` wrote. `unitBytes` is as for `count`. */
  list<T>(unitBytes: number, read: () => T): T[] {
    return Array.from({ length: this.count(unitBytes) }, read)
  }

  /** A view on the next `length` bytes, not a copy. */
  raw(length: number): Buffer {
    const tail = this.#tail
    if (tail !== null && this.#left === 0 && length === tail.length) {
      this.#tail = null
      return Buffer.from(tail.buffer, tail.byteOffset, tail.length)
    }
    if (length > this.#left) throw new MalformedBytes('truncated')
    return this.#buffer.subarray(this.#position, (this.#position += length))
  }

  bytes(): Buffer {
    return this.raw(this.varint())
  }

  /** Skips `bytes` if the input continues with them, and returns whether it did. */
  skips(bytes: Buffer): boolean {
    const end = this.#position + bytes.length
    const isNext = end <= this.#buffer.length && bytes.compare(this.#buffer, this.#position, end) === 0
    if (isNext) this.#position = end
    return isNext
  }

  /** Rejects invalid UTF-8: a replacement character would silently turn a key into a different key. */
  text(): string {
    const length = this.varint()
    // A view would cost as much as decoding a short text.
    if (length <= SHORT_TEXT_MAX && length <= this.#left) {
      const short = this.#buffer.toString('utf8', this.#position, this.#position + length)
      if (!short.includes('\ufffd')) {
        this.#position += length
        return short
      }
    }
    const bytes = this.raw(length)
    const text = bytes.toString('utf8')
    // Invalid input always decodes to a replacement character, so only such text needs the round trip.
    if (text.includes('\ufffd') && !Buffer.from(text, 'utf8').equals(bytes)) throw new MalformedBytes('not UTF-8')
    return text
  }

  /** Reads `length` bytes as lower-case hex. */
  hex(length: number): string {
    if (length > this.#left) throw new MalformedBytes('truncated')
    const start = this.#position
    this.#position += length
    const buffer = this.#buffer
    // The two fields of a token are too short to be worth a native call.
    if (length === 4) return digitsOfWord(wordAt(buffer, start))
    if (length === 8) return digitsOfWord(wordAt(buffer, start)) + digitsOfWord(wordAt(buffer, start + 4))
    return buffer.toString('hex', start, start + length)
  }

  /** Like `hex(8)`, but faster, because actors are interned. */
  actor(): string {
    if (this.#left < 8) throw new MalformedBytes('truncated')
    const start = this.#position
    this.#position += 8
    return actorAt(this.#buffer, start)
  }

  end(): void {
    if (this.remaining !== 0) throw new MalformedBytes('trailing bytes')
  }
}
