// The unread part of a byte stream, with the number of the line on which it starts. A reader looks ahead as far as it
// needs and then consumes what it has understood, so after an error it can start again at the next line.

export const LINE_FEED = 10
export const CARRIAGE_RETURN = 13

export function isLineBreak(byte: number | undefined): boolean {
  return byte === LINE_FEED || byte === CARRIAGE_RETURN
}

export class ByteWindow {
  /** The bytes that were read and not yet consumed. They are never overwritten, so slices of them stay valid. */
  bytes: Buffer = Buffer.alloc(0)
  /** Counted from 1. LF, CRLF and CR each end a line. */
  line = 1
  readonly #chunks: AsyncIterator<Uint8Array>
  #backing: Buffer = this.bytes
  /** Where `bytes` ends in `#backing`. */
  #filled = 0
  #isAfterReturn = false

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]()
  }

  /** Reads one more chunk. Returns false at the end of the input. */
  async fill(): Promise<boolean> {
    const next = await this.#chunks.next()
    if (next.done === true) return false
    const length = this.bytes.length + next.value.length
    if (this.#filled + next.value.length > this.#backing.length) {
      // Doubling keeps the cost of a long look-ahead linear.
      this.#backing = Buffer.allocUnsafe(length + this.bytes.length)
      this.#filled = this.bytes.copy(this.#backing)
    }
    this.#backing.set(next.value, this.#filled)
    this.#filled += next.value.length
    this.bytes = this.#backing.subarray(this.#filled - length, this.#filled)
    return true
  }

  /** Returns false if the input ends before the window has `length` bytes. */
  async fillTo(length: number): Promise<boolean> {
    while (this.bytes.length < length) if (!(await this.fill())) return false
    return true
  }

  /** Returns the consumed bytes. */
  consume(length: number): Buffer {
    const { bytes } = this
    for (let at = 0; at < length; at++) {
      const byte = bytes[at]
      if (byte === CARRIAGE_RETURN || (byte === LINE_FEED && !this.#isAfterReturn)) this.line++
      this.#isAfterReturn = byte === CARRIAGE_RETURN
    }
    this.bytes = bytes.subarray(length)
    return bytes.subarray(0, length)
  }

  /** A faster `consume`, for bytes that are known to be exactly one non-empty line with its LF or CRLF. */
  consumeLine(length: number): void {
    this.line++
    this.#isAfterReturn = false
    this.bytes = this.bytes.subarray(length)
  }

  /** Consumes the rest of the line and its line break, without holding a long line in memory. */
  async skipLine(): Promise<void> {
    do {
      const end = this.bytes.findIndex(isLineBreak)
      if (end >= 0) {
        const isReturn = this.consume(end + 1)[end] === CARRIAGE_RETURN
        if (isReturn && (await this.fillTo(1)) && this.bytes[0] === LINE_FEED) this.consume(1)
        return
      }
      this.consume(this.bytes.length)
    } while (await this.fill())
  }

  /** The window and everything after it. */
  async *rest(): AsyncGenerator<Buffer> {
    do {
      const { bytes } = this
      this.bytes = bytes.subarray(bytes.length)
      if (bytes.length > 0) yield bytes
    } while (await this.fill())
  }
}
