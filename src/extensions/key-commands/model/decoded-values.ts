// A cache of decoded collections, so that a command on one member does not parse a whole collection. An entry's *name*
// is the type, length and hash of the value's bytes (`nameOf`), not its key, and a collection never changes. So an
// entry cannot be stale, even if it comes from a commit that has failed, and nothing has to invalidate it.

import type { Content } from '../../../core/causality/version.ts'
import { ownedBytes } from '../../../owned.ts'
import { hashOfLongBytes } from '../../../core/hash64.ts'
import { Collection, type CollectionType, parseEntries } from './decoded-collection.ts'
import { decodeFrom, isSimilar, type Sample, samplesOf } from './similar-values.ts'

/** The smallest value that is cached. A smaller one decodes in microseconds. */
export const VALUE_BYTES_MIN = 2048
/**
 * The limit on the estimated memory of all entries. An entry that is larger by itself stays until the next one is
 * added.
 */
export const DECODED_BYTES_MAX: number = 32 << 20
/** The most values whose number of members is remembered. */
const COUNTS_MAX = 4096
/**
 * A new value of at least this size is compared with up to `SAMPLED_VALUES_MAX` cached values, to find an earlier
 * version of it.
 */
const SAMPLED_BYTES_MIN = 32 * 1024
const SAMPLED_VALUES_MAX = 16

/** Null for a malformed value. */
type Decoded = Collection<unknown> | null

interface Remembered {
  readonly decoded: Decoded
  /** A copy of the value, unless the collection is known to encode to it. */
  readonly bytes: Uint8Array | null
  readonly samples: readonly Sample[] | null
  readonly weight: number
}

export class DecodedValues {
  /** The cached values by name, least recently used first. */
  readonly #entries = new Map<string, Remembered>()
  /** By lineage, the name of the version that was used last. */
  readonly #latest = new WeakMap<object, string>()
  /** The names of the other versions. They are dropped first, so that one busy key does not displace all others. */
  readonly #superseded = new Set<string>()
  /** The names of the latest versions that have samples. The least recently used comes first. */
  readonly #sampled = new Set<string>()
  /**
   * The total weight of the entries. A script's time limit can interrupt this class between any two statements, so the
   * total may be too high, but never too low.
   */
  #weight = 0
  /**
   * The last content that was decoded. The commands of a script read the same object repeatedly, and this saves hashing
   * it each time.
   */
  #last: { readonly content: Content; readonly decoded: Decoded } | null = null
  /**
   * The number of members of each well-formed value, by name. Only a few large values fit into `#entries`, so a command
   * that asks for the types of many keys would otherwise decode them repeatedly. A hit is not confirmed by comparing
   * bytes. At worst, the string commands mistake a malformed value for a collection whose hash it was crafted to match.
   */
  readonly #counts = new Map<string, number>()
  readonly #countsOfObjects = new WeakMap<Content, number>()

  /** `type` must be the one that the content names. Null if the content is malformed. */
  get<Value>(type: CollectionType<Value>, content: Content): Collection<Value> | null {
    if (this.#last?.content !== content) this.#last = { content, decoded: this.#find(type, content) }
    return this.#last.decoded as Collection<Value> | null
  }

  /** Notes what `encode` has returned for a collection, because the next command is likely to need it. */
  add(collection: Collection<unknown>, bytes: Buffer): void {
    if (bytes.length < VALUE_BYTES_MIN) return
    this.#use(nameOf(collection.type, bytes), rememberedOf(collection, bytes, null))
  }

  countMembers(type: CollectionType<unknown>, content: Content): number {
    let count = this.#countsOfObjects.get(content)
    if (count !== undefined) return count
    if (content.bytes.length >= VALUE_BYTES_MIN) count = this.#counts.get(nameOf(type, content.bytes))
    count ??= this.get(type, content)?.size ?? 0
    this.#countsOfObjects.set(content, count)
    return count
  }

  #find(type: CollectionType<unknown>, { bytes: view }: Content): Decoded {
    if (view.length < VALUE_BYTES_MIN) return parse(type, view)
    const bytes = Buffer.from(view.buffer, view.byteOffset, view.length)
    const name = nameOf(type, bytes)
    const known = this.#entries.get(name)
    const entry = known !== undefined && isFor(known, bytes) ? known : this.#decode(type, bytes)
    this.#use(name, entry)
    return entry.decoded
  }

  #decode(type: CollectionType<unknown>, bytes: Buffer): Remembered {
    const earlier = bytes.length >= SAMPLED_BYTES_MIN ? this.#similarTo(type, bytes) : null
    const derived = earlier && decodeFrom(earlier, bytes)
    if (derived !== null) return rememberedOf(derived, bytes, null)
    return rememberedOf(parse(type, bytes), bytes, ownedBytes(bytes))
  }

  #similarTo(type: CollectionType<unknown>, bytes: Buffer): Decoded {
    for (const name of [...this.#sampled].reverse()) {
      const { decoded, samples } = this.#entries.get(name) ?? {}
      if (decoded?.type === type && samples && isSimilar(bytes, samples)) return decoded
    }
    return null
  }

  #use(name: string, entry: Remembered): void {
    this.#forget(name)
    if (entry.decoded !== null) {
      this.#supersede(entry.decoded.lineage, name)
      this.#rememberCount(name, entry.decoded.size)
    }
    while (this.#entries.size > 0 && this.#weight + entry.weight > DECODED_BYTES_MAX)
      this.#forget(firstOf(this.#superseded.size > 0 ? this.#superseded : this.#entries))
    this.#weight += entry.weight
    this.#entries.set(name, entry)
    if (entry.samples === null) return
    if (this.#sampled.size >= SAMPLED_VALUES_MAX) this.#sampled.delete(firstOf(this.#sampled))
    this.#sampled.add(name)
  }

  #supersede(lineage: object, name: string): void {
    const previous = this.#latest.get(lineage)
    this.#latest.set(lineage, name)
    if (previous === undefined || !this.#entries.has(previous)) return
    this.#superseded.add(previous)
    this.#sampled.delete(previous)
  }

  #rememberCount(name: string, count: number): void {
    if (this.#counts.has(name)) return
    if (this.#counts.size >= COUNTS_MAX) this.#counts.delete(firstOf(this.#counts))
    this.#counts.set(name, count)
  }

  #forget(name: string): void {
    const weight = this.#entries.get(name)?.weight ?? 0
    this.#superseded.delete(name)
    this.#sampled.delete(name)
    this.#entries.delete(name)
    this.#weight = this.#entries.size === 0 ? 0 : this.#weight - weight
  }
}

function parse<Value>(type: CollectionType<Value>, bytes: Uint8Array): Collection<Value> | null {
  const entries = parseEntries(type, bytes)
  return entries === null || entries.length === 0 ? null : Collection.of(type, entries)
}

function rememberedOf(decoded: Decoded, bytes: Buffer, copy: Uint8Array | null): Remembered {
  const samples = decoded !== null && bytes.length >= SAMPLED_BYTES_MIN ? samplesOf(bytes) : null
  // The chunks of a collection hold its bytes once it has been encoded.
  const weight = (decoded === null ? 0 : decoded.weight + bytes.length) + (copy?.length ?? 0)
  return { decoded, bytes: copy, samples, weight }
}

function isFor({ decoded, bytes: copy }: Remembered, bytes: Buffer): boolean {
  return copy === null ? decoded?.encodesTo(bytes) === true : bytes.equals(copy)
}

function firstOf(names: ReadonlySet<string> | ReadonlyMap<string, unknown>): string {
  return names.keys().next().value as string
}

function nameOf(type: CollectionType<unknown>, bytes: Uint8Array): string {
  const { hi, lo } = hashOfLongBytes(bytes)
  return `${type.name} ${bytes.length} ${hi} ${lo}`
}
