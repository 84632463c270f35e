// Remembers what large values decode to, so that a read of one member does not parse a whole collection. A value is
// found by its bytes and not by its key, so an entry cannot be stale and nothing has to invalidate it.

import type { Content } from '../causality/version.ts'
import { hashOfLongBytes } from '../hash64.ts'

/** A smaller value decodes in microseconds. */
export const VALUE_BYTES_MIN = 2048
/** The estimated memory of all entries. An entry that is larger by itself stays until the next one is added. */
export const DECODED_BYTES_MAX: number = 32 << 20
const MEMBER_OVERHEAD_BYTES = 100
/** The values whose number of members is remembered. */
const COUNTS_MAX = 4096

interface Remembered<Decoded> {
  readonly bytes: Uint8Array
  readonly decoded: Decoded
  readonly weight: number
}

export class DecodedValues<Decoded> {
  /** By name. The least recently used comes first. */
  readonly #entries = new Map<string, Remembered<Decoded>>()
  readonly #countMembers: (decoded: Decoded) => number
  /** A script's time limit can stop this class between any two statements, so the sum may be too high, but never too low. */
  #weight = 0
  /** The commands of a script read the same object again and again, which then need not be hashed. */
  #last: { readonly content: Content; readonly decoded: Decoded } | null = null
  /**
   * The members of the values that have any, by name. Only a few large values fit into `#entries`, so a command that asks
   * for the types of more would decode them again and again. No bytes are compared here: at worst, a malformed value that
   * was built to have the hash of a collection is taken for one by the commands on strings.
   */
  readonly #counts = new Map<string, number>()
  readonly #countsOfObjects = new WeakMap<Content, number>()

  constructor(countMembers: (decoded: Decoded) => number) {
    this.#countMembers = countMembers
  }

  get(content: Content, decode: () => Decoded): Decoded {
    if (this.#last?.content !== content) this.#last = { content, decoded: this.#find(content, decode) }
    return this.#last.decoded
  }

  countMembers(content: Content, decode: () => Decoded): number {
    let count = this.#countsOfObjects.get(content)
    if (count !== undefined) return count
    if (content.bytes.length >= VALUE_BYTES_MIN) count = this.#counts.get(nameOf(content))
    count ??= this.#countMembers(this.get(content, decode))
    this.#countsOfObjects.set(content, count)
    return count
  }

  #find(content: Content, decode: () => Decoded): Decoded {
    const { bytes } = content
    if (bytes.length < VALUE_BYTES_MIN) return decode()
    const name = nameOf(content)
    let entry = this.#entries.get(name)
    this.#forget(name)
    if (entry === undefined || Buffer.compare(entry.bytes, bytes) !== 0) {
      const decoded = decode()
      const count = this.#countMembers(decoded)
      if (count > 0) this.#rememberCount(name, count)
      const weight = 2 * bytes.length + MEMBER_OVERHEAD_BYTES * count
      // The bytes may be a view of a larger buffer, or of one that is used again.
      entry = { bytes: new Uint8Array(bytes), decoded, weight }
    }
    while (this.#entries.size > 0 && this.#weight + entry.weight > DECODED_BYTES_MAX)
      this.#forget(this.#entries.keys().next().value as string)
    this.#weight += entry.weight
    this.#entries.set(name, entry)
    return entry.decoded
  }

  #rememberCount(name: string, count: number): void {
    if (this.#counts.size >= COUNTS_MAX) this.#counts.delete(this.#counts.keys().next().value as string)
    this.#counts.set(name, count)
  }

  #forget(name: string): void {
    const weight = this.#entries.get(name)?.weight ?? 0
    this.#entries.delete(name)
    this.#weight = this.#entries.size === 0 ? 0 : this.#weight - weight
  }
}

function nameOf({ contentType, bytes }: Content): string {
  const { hi, lo } = hashOfLongBytes(bytes)
  return `${contentType} ${bytes.length} ${hi} ${lo}`
}
