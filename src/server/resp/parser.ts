// Splits a client's bytes into commands: arrays of bulk strings, or inline lines.
//
// Invariants: the commands do not depend on how the bytes are cut into chunks. Memory grows with the bytes that have
// arrived and never with an announced length. A command that is well-formed but too large is skipped, so the connection
// stays usable.

import { ByteCollector } from '../../core/byte-collector.ts'
import { KEY_BYTES_MAX } from '../service/limits.ts'
import { splitInline } from './inline.ts'
import {
  ARGUMENT_OVERHEAD_BYTES,
  ARGUMENTS_MAX,
  BULK_BYTES_MAX,
  COMMAND_BYTES_MAX,
  LINE_BYTES_MAX,
  UNAUTHENTICATED_ARGUMENTS_MAX,
  UNAUTHENTICATED_BULK_BYTES_MAX,
} from './limits.ts'

/** The stream cannot be read any further. */
export class ProtocolError extends Error {}
/** The client speaks HTTP or TLS. A web page can make a browser send either, with commands in the body. */
export class ForeignProtocol extends ProtocolError {}

export type Words = readonly [Buffer, ...Buffer[]]

export type Parsed =
  | { readonly type: 'command'; readonly words: Words; readonly bytes: number }
  /**
   * A command that was skipped for its size. `outline` has its first `OUTLINE_WORDS` words, and any word that is too
   * long for a key is empty there.
   */
  | { readonly type: 'too-large'; readonly detail: string; readonly outline: Words }

/**
 * A fast path that recognizes a command without copying its words. It gets the start and end of each word in a chunk,
 * and returns null to have the command parsed as usual.
 */
export type Shortcut<Short> = (chunk: Buffer, bounds: Int32Array, count: number, valueBytesMax: number) => Short | null

const LF = 10
const CR = 13
const ASTERISK = 42
const DOLLAR = 36
const ZERO = 48
const TLS_HANDSHAKE = 22
export const OUTLINE_WORDS = 8
const WHOLE_WORDS_MAX = 64
const LONG_COMMAND_WORDS = 4096
const bounds = new Int32Array(2 * WHOLE_WORDS_MAX)
const NOTHING: Buffer = Buffer.alloc(0)
const COUNT_MAX = 2 ** 31 - 1
const REQUEST_LINE = /^\S+ \S+ HTTP\/\d(?:\.\d)?$/
const HTTP_LINE = /^(?:post |host:)/i

export class Parser {
  readonly #valueBytesMax: number
  #chunk = NOTHING
  #at = 0
  /** The start of a line or bulk string that continues in a later chunk. */
  readonly #partial = new ByteCollector()
  #words: Buffer[] = []
  #wordBytes = 0
  #wordsLeft = 0
  /** The bytes that the current bulk string still lacks, or null if its length comes next. */
  #bulkLeft: number | null = null
  /** Why the current command is being skipped. */
  #excess: string | null = null
  #keepsBulk = true
  #isFirstLine = true

  constructor(valueBytesMax: number) {
    this.#valueBytesMax = valueBytesMax
  }

  get heldBytes(): number {
    return this.#chunk.length + this.#partial.heldBytes + this.#wordBytes
  }

  get heldWords(): number {
    return this.#words.length
  }

  /** Whether many words of the current command are still to come. */
  get isInsideLongCommand(): boolean {
    return this.#wordsLeft > LONG_COMMAND_WORDS
  }

  get hasUnreadInput(): boolean {
    return this.#at < this.#chunk.length
  }

  get isInsideCommand(): boolean {
    return this.#wordsLeft > 0 || this.#partial.length > 0
  }

  push(chunk: Buffer): void {
    this.#chunk = this.hasUnreadInput ? Buffer.concat([this.#chunk.subarray(this.#at), chunk]) : chunk
    this.#at = 0
  }

  /** Frees the words of an incomplete command. */
  discard(): void {
    this.#words = []
    this.#skip('the connection is closed')
  }

  /** Null if more bytes are needed. Throws `ProtocolError`. */
  next<Short = never>(isAuthenticated: boolean, shortcut: Shortcut<Short> | null = null): Parsed | Short | null {
    while (this.hasUnreadInput) {
      const whole = isAuthenticated ? this.#readWhole(shortcut) : null
      if (whole !== null) return whole
      if (this.#bulkLeft !== null && this.#bulkLeft > 0) {
        this.#readBulk(this.#bulkLeft)
        continue
      }
      const line = this.#readLine()
      if (line === null) break
      if (this.#bulkLeft === 0) {
        if (line.length > 0) throw new ProtocolError('a bulk string is longer than announced')
        this.#bulkLeft = null
        if (--this.#wordsLeft === 0) return this.#take()
      } else if (this.#wordsLeft > 0) this.#startBulk(line, isAuthenticated)
      else {
        this.#startCommand(line, isAuthenticated)
        if (this.#words.length > 0) return this.#take()
      }
    }
    this.#chunk = NOTHING
    this.#at = 0
    return null
  }

  /**
   * Reads the usual command in one go: an array of bulk strings, far below every limit, that lies whole in the chunk.
   * For anything else it consumes nothing and returns null.
   */
  #readWhole<Short>(shortcut: Shortcut<Short> | null): Parsed | Short | null {
    if (this.isInsideCommand) return null
    const chunk = this.#chunk
    const start = this.#at
    const count = this.#readLength(ASTERISK)
    let found = 0
    for (; found < count && count <= WHOLE_WORDS_MAX; found++) {
      const length = this.#readLength(DOLLAR)
      const end = this.#at + length
      if (length < 0 || length > LINE_BYTES_MAX || chunk[end] !== CR || chunk[end + 1] !== LF) break
      bounds[2 * found] = this.#at
      bounds[2 * found + 1] = end
      this.#at = end + 2
    }
    if (count <= 0 || found < count) {
      this.#at = start
      return null
    }
    this.#isFirstLine = false
    const short = shortcut && shortcut(chunk, bounds, count, this.#valueBytesMax)
    if (short !== null) return short
    for (let at = 0; at < 2 * count; at += 2)
      this.#addWord(copyOf(chunk, bounds[at] as number, bounds[at + 1] as number))
    return this.#take()
  }

  /** Reads a line of `prefix` and a number without a sign or leading zeros. Returns −1 for any other input. */
  #readLength(prefix: number): number {
    const chunk = this.#chunk
    const first = this.#at + 1
    if (chunk[this.#at] !== prefix) return -1
    let length = 0
    let at = first
    for (let digit; at < first + 9 && (digit = (chunk[at] ?? 0) - ZERO) >= 0 && digit <= 9; at++)
      length = length * 10 + digit
    if (at === first || (at > first + 1 && chunk[first] === ZERO) || chunk[at] !== CR || chunk[at + 1] !== LF) return -1
    this.#at = at + 2
    return length
  }

  #startCommand(line: Buffer, isAuthenticated: boolean): void {
    const isFirstLine = this.#isFirstLine
    this.#isFirstLine = false
    if (line[0] !== ASTERISK) {
      const text = line.toString('latin1')
      if (HTTP_LINE.test(text) || (isFirstLine && REQUEST_LINE.test(text))) throw new ForeignProtocol('HTTP')
      const words = splitInline(text)
      if (words === null) throw new ProtocolError('unbalanced quotes in request')
      for (const word of words) this.#addWord(Buffer.from(word, 'latin1'))
      return
    }
    const count = lengthIn(line)
    if (count === null || count > COUNT_MAX) throw new ProtocolError('invalid multibulk length')
    if (!isAuthenticated && count > UNAUTHENTICATED_ARGUMENTS_MAX)
      throw new ProtocolError('unauthenticated multibulk length')
    if (count > ARGUMENTS_MAX) this.#skip(`a command has at most ${ARGUMENTS_MAX} words (got ${count})`)
    this.#wordsLeft = Math.max(0, count)
  }

  #startBulk(line: Buffer, isAuthenticated: boolean): void {
    if (line[0] !== DOLLAR) throw new ProtocolError(`expected '$', got '${line.toString('latin1', 0, 1) || ' '}'`)
    const length = lengthIn(line)
    if (length === null || length < 0 || length > BULK_BYTES_MAX) throw new ProtocolError('invalid bulk length')
    if (!isAuthenticated && length > UNAUTHENTICATED_BULK_BYTES_MAX)
      throw new ProtocolError('unauthenticated bulk length')
    if (length > Math.max(this.#valueBytesMax, LINE_BYTES_MAX))
      this.#skip(`an argument is too large: a value has at most ${this.#valueBytesMax} bytes (got ${length})`)
    else if (this.#wordBytes + length > COMMAND_BYTES_MAX)
      this.#skip(`a command has at most ${COMMAND_BYTES_MAX} bytes`)
    this.#bulkLeft = length
    const isWanted = this.#excess === null || this.#words.length < OUTLINE_WORDS
    this.#keepsBulk = isWanted && length > 0 && (this.#excess === null || length <= KEY_BYTES_MAX)
    if (isWanted && !this.#keepsBulk) this.#addWord(NOTHING)
  }

  #readBulk(left: number): void {
    const piece = this.#chunk.subarray(this.#at, this.#at + left)
    this.#at += piece.length
    this.#bulkLeft = left - piece.length
    if (!this.#keepsBulk) return
    this.#partial.add(piece, this.#partial.length + left)
    if (this.#bulkLeft === 0) this.#addWord(this.#partial.take())
  }

  /** Returns the next line without its line break, or null if the line is not complete yet. */
  #readLine(): Buffer | null {
    if (this.#isFirstLine && this.#partial.length === 0 && this.#chunk[this.#at] === TLS_HANDSHAKE)
      throw new ForeignProtocol('TLS')
    const end = this.#chunk.indexOf(LF, this.#at)
    let line = this.#chunk.subarray(this.#at, end < 0 ? undefined : end)
    this.#at += line.length + (end < 0 ? 0 : 1)
    if (this.#partial.length + line.length > LINE_BYTES_MAX) {
      const first = this.#partial.length > 0 ? this.#partial.firstByte : line[0]
      const kind =
        this.#wordsLeft > 0 ? 'bulk count string' : first === ASTERISK ? 'mbulk count string' : 'inline request'
      throw new ProtocolError(`too big ${kind}`)
    }
    if (end < 0 || this.#partial.length > 0) {
      this.#partial.add(line, LINE_BYTES_MAX)
      if (end < 0) return null
      line = this.#partial.take()
    }
    return line[line.length - 1] === CR ? line.subarray(0, -1) : line
  }

  #addWord(word: Buffer): void {
    this.#words.push(word)
    if (this.#excess === null) this.#wordBytes += word.length + ARGUMENT_OVERHEAD_BYTES
  }

  #skip(why: string): void {
    this.#excess ??= why
    this.#words = this.#words.slice(0, OUTLINE_WORDS).map((word) => (word.length > KEY_BYTES_MAX ? NOTHING : word))
    this.#wordBytes = 0
  }

  #take(): Parsed {
    const words = this.#words as [Buffer]
    const bytes = this.#wordBytes
    const detail = this.#excess
    this.#words = []
    this.#wordBytes = 0
    this.#excess = null
    return detail === null ? { type: 'command', words, bytes } : { type: 'too-large', detail, outline: words }
  }
}

/** Copies a word, so that it does not keep the whole chunk alive. For a few bytes, a loop is faster than `copy`. */
export function copyOf(chunk: Buffer, from: number, to: number): Buffer {
  const word = Buffer.allocUnsafe(to - from)
  if (word.length > 64) chunk.copy(word, 0, from, to)
  else for (let at = from; at < to; at++) word[at - from] = chunk[at] as number
  return word
}

function lengthIn(line: Buffer): number | null {
  const digits = line.toString('latin1', 1)
  return /^(?:0|-?[1-9]\d{0,17})$/.test(digits) ? Number(digits) : null
}
