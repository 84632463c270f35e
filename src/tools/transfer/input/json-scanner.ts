// Finds where a JSON value ends, without parsing it: parsing and serializing would round large numbers. The scanner
// tracks only brackets and strings, and leaves validation to `JSON.parse`.

import { isLineBreak } from './byte-window.ts'

export const SPACE = 32
export const QUOTE = 34
export const COMMA = 44
export const COLON = 58
export const OPEN_BRACKET = 91
export const CLOSE_BRACKET = 93
export const OPEN_BRACE = 123
export const CLOSE_BRACE = 125
const BACKSLASH = 92

/** The offset after the value's last byte, or why there is none. */
export type ScanResult = number | 'unfinished' | 'unclosed-quote' | 'unclosed-bracket'

export function isOpening(byte: number | undefined): boolean {
  return byte === OPEN_BRACE || byte === OPEN_BRACKET
}

/** Scans one value, which may arrive in parts. */
export class ValueScanner {
  #depth = 0
  /** Bit d is set if the container at depth d is an object. Depths from 32 on count as arrays. */
  #objects = 0
  #inString = false
  #isEscaped = false
  /** The last byte that was neither white space nor inside a string; 0 before the first. */
  #last = 0
  #isLineStart = false

  /** Whether the end of the input would complete the value, as it does a number. */
  get mayEnd(): boolean {
    return this.#depth === 0 && !this.#inString
  }

  /** `from` is the value's first byte, or the first one that earlier calls have not seen. */
  scan(bytes: Buffer, from: number): ScanResult {
    for (let at = from; at < bytes.length; at++) {
      const byte = bytes[at] ?? 0
      if (this.#inString) {
        if (isLineBreak(byte)) return 'unclosed-quote'
        if (this.#isEscaped) this.#isEscaped = false
        else if (byte === BACKSLASH) this.#isEscaped = true
        else if (byte === QUOTE) this.#inString = false
        continue
      }
      const isClosing = byte === CLOSE_BRACE || byte === CLOSE_BRACKET
      if (this.#depth === 0 && this.#last !== 0 && (byte <= SPACE || byte === COMMA || byte === COLON || isClosing))
        return at
      if (byte <= SPACE) {
        this.#isLineStart ||= isLineBreak(byte)
        continue
      }
      if (byte === QUOTE) this.#inString = true
      else if (isOpening(byte)) {
        // This line starts the next item, so the previous line lacks a closing bracket.
        if (this.#isLineStart && !this.#expectsValue()) return 'unclosed-bracket'
        const bit = ++this.#depth < 32 ? 1 << this.#depth : 0
        this.#objects = byte === OPEN_BRACE ? this.#objects | bit : this.#objects & ~bit
      } else if (isClosing && --this.#depth <= 0) return at + 1
      this.#last = byte
      this.#isLineStart = false
    }
    return 'unfinished'
  }

  #expectsValue(): boolean {
    const isInObject = this.#depth < 32 && (this.#objects & (1 << this.#depth)) !== 0
    return this.#last === COLON || this.#last === OPEN_BRACKET || (this.#last === COMMA && !isInObject)
  }
}

/**
 * Returns a member's value as it is written in a valid JSON object, or null if there is no such member. The last of
 * several members with the same name wins, as in `JSON.parse`.
 */
export function memberOf(object: Buffer, name: string): Buffer | null {
  let at = object.indexOf(OPEN_BRACE) + 1
  const next = (): Buffer | null => {
    while ((object[at] ?? QUOTE) <= SPACE || object[at] === COMMA || object[at] === COLON) at++
    const end = object[at] === CLOSE_BRACE ? null : new ValueScanner().scan(object, at)
    return typeof end === 'number' ? object.subarray(at, (at = end)) : null
  }
  let found: Buffer | null = null
  for (let quoted = next(); quoted !== null; quoted = next()) {
    const value = next()
    if (JSON.parse(quoted.toString()) === name) found = value
  }
  return found
}
