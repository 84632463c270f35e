// Fast hex conversion for actors and idempotency tokens. Every record has several, and native conversions would
// dominate the cost of encoding it. The caches are bounded and never affect a result.

const DIGIT_OF = new Uint8Array(128).fill(0xff)
for (let digit = 0; digit < 16; digit++) DIGIT_OF[digit.toString(16).charCodeAt(0)] = digit

/** Throws `RangeError` unless the character is a lower-case hex digit. */
export function digitAt(hex: string, at: number): number {
  const code = hex.charCodeAt(at)
  const digit = code < 128 ? (DIGIT_OF[code] as number) : 0xff
  if (digit === 0xff) throw new RangeError('expected lower-case hex')
  return digit
}

/** Parses eight digits as a signed 32-bit word. */
export function wordOfDigits(hex: string, from: number): number {
  let word = 0
  for (let at = from; at < from + 8; at++) word = (word << 4) | digitAt(hex, at)
  return word
}

const WORDS_CACHED_MAX = 1024
const words = new Map<string, HexWords>()

/** Eight bytes as two 32-bit words. */
export interface HexWords {
  readonly high: number
  readonly low: number
}

/** One write converts the same actor several times in a row. */
const last = { hex: '0'.repeat(16), words: { high: 0, low: 0 } }

/** Parses 16 lower-case hex digits and caches the result. Throws `RangeError` for other input. */
export function wordsOfActor(hex: string): HexWords {
  if (hex !== last.hex) {
    last.words = parsed(hex)
    last.hex = hex
  }
  return last.words
}

function parsed(hex: string): HexWords {
  const known = words.get(hex)
  if (known !== undefined) return known
  if (hex.length !== 16) throw new RangeError('expected 8 bytes of hex')
  if (words.size >= WORDS_CACHED_MAX) words.clear()
  const made = { high: wordOfDigits(hex, 0), low: wordOfDigits(hex, 8) }
  words.set(hex, made)
  return made
}

// A few actors account for nearly all dots. This direct-mapped table interns their strings, so comparisons and Map
// lookups work by pointer. A collision costs a conversion and a lookup in `uniqueActors`.
const INTERNED = 1024
const internedHigh = new Int32Array(INTERNED)
const internedLow = new Int32Array(INTERNED)
const internedHex: string[] = new Array<string>(INTERNED).fill('')
/** `uniqueString` takes microseconds, which is too long to repeat for each clock that has a colliding actor. */
const uniqueActors = new Map<string, string>()
const UNIQUE_ACTORS_MAX = 1 << 15

/** The actor in the 8 bytes at offset `at`. The caller checks the bounds. */
export function actorAt(buffer: Buffer, at: number): string {
  const high = wordAt(buffer, at)
  const low = wordAt(buffer, at + 4)
  const place = (high ^ low) & (INTERNED - 1)
  const known = internedHex[place] as string
  if (known !== '' && internedHigh[place] === high && internedLow[place] === low) return known
  const hex = uniqueActor(buffer.toString('hex', at, at + 8))
  internedHigh[place] = high
  internedLow[place] = low
  internedHex[place] = hex
  return hex
}

function uniqueActor(hex: string): string {
  const known = uniqueActors.get(hex)
  if (known !== undefined) return known
  if (uniqueActors.size >= UNIQUE_ACTORS_MAX) uniqueActors.clear()
  const unique = uniqueString(hex)
  uniqueActors.set(unique, unique)
  return unique
}

/** The word's four bytes as eight lower-case hex digits. */
export function digitsOfWord(word: number): string {
  return String.fromCharCode(
    codeOfDigit(word >>> 28),
    codeOfDigit(word >>> 24),
    codeOfDigit(word >>> 20),
    codeOfDigit(word >>> 16),
    codeOfDigit(word >>> 12),
    codeOfDigit(word >>> 8),
    codeOfDigit(word >>> 4),
    codeOfDigit(word),
  )
}

/** The character code of the hex digit for the lowest four bits. */
function codeOfDigit(bits: number): number {
  return '0123456789abcdef'.charCodeAt(bits & 15)
}

export function wordAt(buffer: Uint8Array, at: number): number {
  return (
    ((buffer[at] as number) << 24) |
    ((buffer[at + 1] as number) << 16) |
    ((buffer[at + 2] as number) << 8) |
    (buffer[at + 3] as number)
  )
}

/** Makes V8 internalize the string by using it as a property name. Internalized strings compare by pointer. */
export function uniqueString(text: string): string {
  return Object.keys({ [text]: 0 })[0] as string
}
