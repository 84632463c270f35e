// Collects a byte string that arrives in pieces, such as a value on a client's connection.
//
// A buffer of the announced length would let a client reserve memory without sending anything, a buffer that grows
// copies a large value several times, and a list of pieces costs an object for each byte that trickles in. So large
// pieces are kept as they are, small ones are copied into a buffer that grows, and all are joined once.
//
// Invariant: the memory held is proportional to the bytes that have arrived.

/** The shortest piece that is kept as it is. A shorter piece is copied. */
const KEPT_BYTES_MIN = 16 << 10
const NOTHING: Buffer = Buffer.alloc(0)

export class ByteCollector {
  /** The bytes before those in `#open`. */
  #pieces: Buffer[] = []
  #pieceMemoryBytes = 0
  /** The growing buffer into which small pieces are copied. */
  #open = NOTHING
  #openBytes = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  /** The memory that the collected bytes keep alive. */
  get heldBytes(): number {
    return this.#pieceMemoryBytes + this.#open.length
  }

  get firstByte(): number | undefined {
    return (this.#pieces[0] ?? this.#open)[0]
  }

  /** `piece` must not change before `take`. `lengthMax` is the most that the whole string can have. */
  add(piece: Buffer, lengthMax: number): void {
    if (isWorthKeeping(piece)) this.#keep(piece)
    else this.#copy(piece, lengthMax - this.#length)
    this.#length += piece.length
  }

  /** Returns all bytes in a buffer of their size that shares nothing with the pieces, and starts again. */
  take(): Buffer {
    const isExact = this.#pieces.length === 0 && this.#openBytes === this.#open.length
    const whole = isExact ? this.#open : Buffer.concat([...this.#pieces, this.#open], this.#length)
    if (this.#pieces.length > 0) this.#pieces = []
    this.#open = NOTHING
    this.#pieceMemoryBytes = this.#openBytes = this.#length = 0
    return whole
  }

  #keep(piece: Buffer): void {
    if (this.#openBytes > 0) this.#pieces.push(this.#open.subarray(0, this.#openBytes))
    this.#pieces.push(piece)
    this.#pieceMemoryBytes += this.#open.length + piece.buffer.byteLength
    this.#open = NOTHING
    this.#openBytes = 0
  }

  #copy(piece: Buffer, bytesLeftMax: number): void {
    const needed = this.#openBytes + piece.length
    if (needed > this.#open.length) {
      const grown = Buffer.allocUnsafe(Math.min(this.#openBytes + bytesLeftMax, 2 * needed))
      if (this.#openBytes > 0) this.#open.copy(grown, 0, 0, this.#openBytes)
      this.#open = grown
    }
    this.#open.set(piece, this.#openBytes)
    this.#openBytes = needed
  }
}

/**
 * Whether to keep the piece instead of copying it. A kept piece holds its whole underlying buffer in memory, so it must
 * fill at least half of that buffer.
 */
function isWorthKeeping(piece: Buffer): boolean {
  return piece.length >= KEPT_BYTES_MIN && 2 * piece.length >= piece.buffer.byteLength
}
