// Redis's patterns for KEYS, SCAN and CONFIG GET: `*`, `?`, `[a-z]`, `[^a]` and `\`. They match bytes, not characters.
// A mismatch goes back only to the last `*`, so no pattern takes exponential time.

import { isUtf8 } from 'node:buffer'
import { PATTERN_BYTES_MAX } from './limits.ts'
import { ReplyError } from './reply.ts'

const [STAR, QUESTION, OPEN, CLOSE, CARET, DASH, BACKSLASH] = Buffer.from('*?[]^-\\')

/** A literal byte, a wildcard, or a table of the bytes in a class. */
type Token = number | '*' | '?' | Uint8Array

export class Glob {
  /** Every match starts with this text. */
  readonly prefix: string
  readonly #tokens: Token[] = []

  constructor(pattern: Buffer) {
    if (pattern.length > PATTERN_BYTES_MAX) throw new ReplyError(`ERR a pattern has at most ${PATTERN_BYTES_MAX} bytes`)
    const tokens = this.#tokens
    for (let at = 0; at < pattern.length; at++) {
      const byte = pattern[at] as number
      if (byte === STAR) tokens.push('*')
      else if (byte === QUESTION) tokens.push('?')
      else if (byte === OPEN) at = this.#addClass(pattern, at + 1)
      else tokens.push(byte === BACKSLASH ? (pattern[++at] ?? byte) : byte)
    }
    const end = tokens.findIndex((token) => typeof token !== 'number')
    const literal = Buffer.from(tokens.slice(0, end < 0 ? undefined : end) as number[])
    this.prefix = isUtf8(literal) ? literal.toString() : ''
  }

  /** Returns the index of the closing bracket. A class without one extends to the end of the pattern. */
  #addClass(pattern: Buffer, start: number): number {
    const member = pattern[start] === CARET ? 0 : 1
    const table = new Uint8Array(256).fill(1 - member)
    let at = start + 1 - member
    for (; at < pattern.length && pattern[at] !== CLOSE; at++) {
      const [byte, next, last] = [pattern[at] as number, pattern[at + 1], pattern[at + 2]]
      if (byte === BACKSLASH && next !== undefined) table[pattern[++at] as number] = member
      else if (next === DASH && last !== undefined) {
        table.fill(member, Math.min(byte, last), Math.max(byte, last) + 1)
        at += 2
      } else table[byte] = member
    }
    this.#tokens.push(table)
    return at
  }

  matches(text: string | Buffer): boolean {
    const [tokens, bytes] = [this.#tokens, Buffer.from(text)]
    let [index, starIndex, starAt] = [0, -1, 0]
    for (let at = 0; at < bytes.length;) {
      const token = tokens[index++]
      const byte = bytes[at] as number
      if (token === '*') {
        starIndex = index
        starAt = at
      } else if (token === byte || token === '?' || (typeof token === 'object' && token[byte] === 1)) at++
      else if (starIndex < 0) return false
      else {
        index = starIndex
        at = ++starAt
      }
    }
    return tokens.slice(index).every((token) => token === '*')
  }
}
