// Redis's patterns for KEYS, SCAN and CONFIG GET: `*`, `?`, `[a-z]`, `[^a]` and `\`. They match bytes, not characters.
//
// The stars cut a pattern into parts of fixed lengths. The first and the last part have only one possible place, and
// each other part takes the first place that fits, so no pattern takes exponential time. The search for a place can
// still take the length of the part times that of the text, so its comparisons are counted and limited.

import { isUtf8 } from 'node:buffer'
import { isAscii } from '../../extensions/key-commands/model/collections.ts'
import { PATTERN_BYTES_MAX, PATTERN_STEPS_MAX } from './limits.ts'
import { ReplyError } from './reply.ts'

const [STAR, QUESTION, OPEN, CLOSE, CARET, DASH, BACKSLASH] = Buffer.from('*?[]^-\\')
const ANY_BYTE = new Uint8Array(256).fill(1)
const TOO_COSTLY = new ReplyError(
  `ERR the pattern needs more than ${PATTERN_STEPS_MAX.base} comparisons; shorten the parts between its stars`,
)

/** A literal byte, or a table of the bytes that match. */
type Token = number | Uint8Array
type Part = readonly Token[]

export class Glob {
  /** Every match starts with this text. */
  readonly prefix: string
  readonly #first: Part
  readonly #middle: readonly Part[]
  /** Null if the pattern has no star. */
  readonly #last: Part | null
  readonly #bytesMin: number
  #stepsLeft = 0

  constructor(pattern: Buffer) {
    if (pattern.length > PATTERN_BYTES_MAX) throw new ReplyError(`ERR a pattern has at most ${PATTERN_BYTES_MAX} bytes`)
    const parts = partsOf(pattern)
    this.#bytesMin = parts.reduce((sum, part) => sum + part.length, 0)
    this.#first = parts.shift() as Part
    this.#last = parts.pop() ?? null
    this.#middle = parts.filter((part) => part.length > 0)
    const end = this.#first.findIndex((token) => typeof token !== 'number')
    const literal = Buffer.from(this.#first.slice(0, end < 0 ? undefined : end) as number[])
    this.prefix = isUtf8(literal) ? literal.toString() : ''
  }

  /** A string stands for its UTF-8. */
  matches(text: string | Buffer): boolean {
    return this.filter([text], binaryOf).length > 0
  }

  /**
   * `textOf` gives a binary string, with one character for each byte. Throws if the items need too many comparisons.
   */
  filter<Item>(items: readonly Item[], textOf: (item: Item) => string): Item[] {
    this.#stepsLeft = PATTERN_STEPS_MAX.base
    return items.filter((item) => this.#matches(textOf(item)))
  }

  #matches(text: string): boolean {
    const first = this.#first
    const last = this.#last
    if (text.length < this.#bytesMin || matchingLength(first, text, 0) < first.length) return false
    if (last === null) return text.length === first.length
    const end = text.length - last.length
    if (matchingLength(last, text, end) < last.length) return false
    this.#stepsLeft += PATTERN_STEPS_MAX.perByte * text.length
    let at = first.length
    for (const part of this.#middle) {
      at = this.#placeOf(part, text, at, end)
      if (at < 0) return false
      at += part.length
    }
    return true
  }

  /** The first place at which the part lies between `start` and `end`, or −1. */
  #placeOf(part: Part, text: string, start: number, end: number): number {
    for (let at = start; at + part.length <= end; at++) {
      const length = matchingLength(part, text, at)
      if (length === part.length) return at
      this.#stepsLeft -= length + 1
      if (this.#stepsLeft < 0) throw TOO_COSTLY
    }
    return -1
  }
}

/** The binary string of these bytes, or of a string's UTF-8. */
export function binaryOf(text: string | Buffer): string {
  return typeof text === 'string' && isAscii(text) ? text : Buffer.from(text).toString('latin1')
}

/** How many tokens match from `start` on. The text must be long enough for all of them. */
function matchingLength(part: Part, text: string, start: number): number {
  for (let at = 0; at < part.length; at++) {
    const token = part[at] as Token
    const byte = text.charCodeAt(start + at)
    if (typeof token === 'number' ? token !== byte : token[byte] === 0) return at
  }
  return part.length
}

function partsOf(pattern: Buffer): Part[] {
  let part: Token[] = []
  const parts = [part]
  for (let at = 0; at < pattern.length; at++) {
    const byte = pattern[at] as number
    if (byte === STAR) {
      part = []
      parts.push(part)
    } else if (byte === QUESTION) part.push(ANY_BYTE)
    else if (byte === OPEN) at = addClass(part, pattern, at + 1)
    else part.push(byte === BACKSLASH ? (pattern[++at] ?? byte) : byte)
  }
  return parts
}

/** Returns the index of the closing bracket. A class without one extends to the end of the pattern. */
function addClass(part: Token[], pattern: Buffer, start: number): number {
  const member = pattern[start] === CARET ? 0 : 1
  const table = new Uint8Array(256).fill(1 - member)
  let at = start + 1 - member
  for (; at < pattern.length && pattern[at] !== CLOSE; at++) {
    const byte = pattern[at] as number
    const next = pattern[at + 1]
    const last = pattern[at + 2]
    if (byte === BACKSLASH && next !== undefined) table[pattern[++at] as number] = member
    else if (next === DASH && last !== undefined) {
      table.fill(member, Math.min(byte, last), Math.max(byte, last) + 1)
      at += 2
    } else table[byte] = member
  }
  part.push(table)
  return at
}
