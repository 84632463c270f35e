// Generates keys and values from numbers. Each number has its own 11-byte key. A value is a function of its key and
// version, so a reader can verify it without storing any values.

export const KEY_BYTES = 11
export const VALUE_BYTES = 100

const HEX = Buffer.from('0123456789abcdef')
const LETTERS = Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/')
/** The number of digits that the version takes in a value. */
const VERSION_DIGITS = 10
const SPACE = 0x20

/** The MurmurHash3 finalizer: a bijection on 32-bit integers that scatters consecutive inputs. */
function mix32(number: number): number {
  let x = number | 0
  x = Math.imul(x ^ (x >>> 16), 0x85eb_ca6b)
  x = Math.imul(x ^ (x >>> 13), 0xc2b2_ae35)
  return (x ^ (x >>> 16)) >>> 0
}

/** Writes a key. Keys are unordered and share no prefix, so a store cannot benefit from their being sequential. */
export function writeKey(target: Buffer, at: number, index: number): void {
  const first = mix32(index)
  for (let i = 0; i < 8; i++) target[at + i] = HEX[(first >>> (4 * i)) & 15] as number
  const second = mix32(first ^ 0x5bd1_e995)
  for (let i = 0; i < 3; i++) target[at + 8 + i] = HEX[(second >>> (4 * i)) & 15] as number
}

/** Writes a value: the key, the version and pseudo-random padding that resists compression, separated by spaces. */
export function writeValue(target: Buffer, at: number, index: number, version: number): void {
  writeKey(target, at, index)
  let place = at + KEY_BYTES
  target[place++] = SPACE
  let rest = version
  for (let digit = VERSION_DIGITS - 1; digit >= 0; digit--) {
    target[place + digit] = 0x30 + (rest % 10)
    rest = Math.floor(rest / 10)
  }
  place += VERSION_DIGITS
  target[place++] = SPACE
  const end = at + VALUE_BYTES
  let state = mix32(index ^ Math.imul(version + 1, 0x9e37_79b1)) | 1
  while (place < end) {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    for (let letter = 0; letter < 5 && place < end; letter++)
      target[place++] = LETTERS[(state >>> (6 * letter)) & 63] as number
  }
}

const key = Buffer.alloc(KEY_BYTES)

export function keyOf(index: number): string {
  writeKey(key, 0, index)
  return key.toString('latin1')
}

export function valueOf(index: number, version: number): Buffer {
  const bytes = Buffer.allocUnsafe(VALUE_BYTES)
  writeValue(bytes, 0, index, version)
  return bytes
}

const expected = Buffer.alloc(VALUE_BYTES)

/** Whether the bytes from `at` to `end` are the value for this key and version. */
export function isValueOf(bytes: Buffer, at: number, end: number, index: number, version: number): boolean {
  if (end - at !== VALUE_BYTES) return false
  writeValue(expected, 0, index, version)
  return expected.compare(bytes, at, end) === 0
}

/** A prime, so stepping by it visits every key once. It is small enough that its product with a key number is exact. */
const STEP = 15_485_863

/** The i-th key in a scattered permutation of `count` keys. */
export function scattered(i: number, count: number): number {
  return (i * STEP) % count
}
