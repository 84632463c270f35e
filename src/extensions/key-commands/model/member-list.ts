// An immutable sorted list of the members of a collection. It is kept in chunks, so a changed list copies one chunk and
// shares all others, together with their encoded bytes.
//
// Invariant: no chunk is empty.

import { invariant } from '../../../errors.ts'

/** A member of a set or sorted set, or a field of a hash. */
export interface Member<Value> {
  readonly name: string
  readonly value: Value
  /** The position in insertion order: a member that was added later has a greater number. */
  readonly order: number
}

export interface Ordering<Value> {
  compare(this: void, a: Member<Value>, b: Member<Value>): number
}

export interface Chunk<Value> {
  readonly members: readonly Member<Value>[]
  readonly weight: number
  /** The JSON of the members, without the brackets around them. Null until it is needed. */
  bytes: Uint8Array | null
}

/** What a member takes in the heap besides its text, together with its places in a list and a map. */
export const MEMBER_OVERHEAD_BYTES = 128
/** A new chunk is closed at this weight, which about 60 short members have. A chunk is split at twice as much. */
const CHUNK_WEIGHT = 8192

/** The estimated bytes of a member in the heap. */
export function weightOf(name: string, value: unknown): number {
  return MEMBER_OVERHEAD_BYTES + name.length + (typeof value === 'string' ? value.length : 0)
}

export class MemberList<Value> {
  readonly chunks: readonly Chunk<Value>[]
  readonly size: number
  readonly weight: number
  readonly #ordering: Ordering<Value>
  /** The rank of each chunk's first member. Null until it is needed. */
  #ranks: readonly number[] | null = null

  /** `members` must be sorted. */
  static of<Value>(ordering: Ordering<Value>, members: readonly Member<Value>[]): MemberList<Value> {
    const chunks = chunksOf(members)
    const weight = chunks.reduce((sum, chunk) => sum + chunk.weight, 0)
    return new MemberList(ordering, chunks, members.length, weight)
  }

  private constructor(ordering: Ordering<Value>, chunks: readonly Chunk<Value>[], size: number, weight: number) {
    this.#ordering = ordering
    this.chunks = chunks
    this.size = size
    this.weight = weight
  }

  /** The member that compares as equal. */
  find(member: Member<Value>): Member<Value> | undefined {
    return this.#placeOf(member).found
  }

  /** Adds the member, or replaces the one that compares as equal. */
  with(member: Member<Value>): MemberList<Value> {
    const { chunkAt, members, at, found } = this.#placeOf(member)
    return this.#replacing(chunkAt, members.toSpliced(at, found ? 1 : 0, member))
  }

  without(member: Member<Value>): MemberList<Value> {
    const { chunkAt, members, at, found } = this.#placeOf(member)
    return found ? this.#replacing(chunkAt, members.toSpliced(at, 1)) : this
  }

  /** `rank` must be below `size`. */
  at(rank: number): Member<Value> {
    const { chunkAt, at } = this.#placeOfRank(rank)
    return (this.chunks[chunkAt] as Chunk<Value>).members[at] as Member<Value>
  }

  /** The members from the rank `from` up to, but not including, `to`, which must be at most `size`. */
  slice(from: number, to: number): Member<Value>[] {
    const slice: Member<Value>[] = []
    for (let { chunkAt, at } = this.#placeOfRank(from); slice.length < to - from; chunkAt++, at = 0) {
      const { members } = this.chunks[chunkAt] as Chunk<Value>
      slice.push(...members.slice(at, at + to - from - slice.length))
    }
    return slice
  }

  #placeOf(member: Member<Value>): {
    readonly chunkAt: number
    readonly members: readonly Member<Value>[]
    readonly at: number
    readonly found: Member<Value> | undefined
  } {
    const { chunks } = this
    const isBefore = (other: Member<Value> | undefined): boolean =>
      this.#ordering.compare(other as Member<Value>, member) < 0
    // A member that follows all others belongs to the last chunk.
    const chunkAt = countWhile(chunks.length - 1, (at) => isBefore(chunks[at]?.members.at(-1)))
    const members = chunks[chunkAt]?.members ?? []
    const at = countWhile(members.length, (index) => isBefore(members[index]))
    const next = members[at]
    return { chunkAt, members, at, found: next && this.#ordering.compare(next, member) === 0 ? next : undefined }
  }

  #placeOfRank(rank: number): { readonly chunkAt: number; readonly at: number } {
    const ranks = (this.#ranks ??= firstRanksOf(this.chunks))
    const chunkAt = countWhile(ranks.length, (at) => (ranks[at] as number) <= rank) - 1
    return { chunkAt, at: rank - (ranks[chunkAt] ?? 0) }
  }

  #replacing(chunkAt: number, members: readonly Member<Value>[]): MemberList<Value> {
    const old = this.chunks[chunkAt]
    const weight = members.reduce((sum, { name, value }) => sum + weightOf(name, value), 0)
    const isOneChunk = weight > 0 && weight < 2 * CHUNK_WEIGHT
    const replacements = isOneChunk ? [{ members, weight, bytes: null }] : chunksOf(members)
    return new MemberList(
      this.#ordering,
      this.chunks.toSpliced(chunkAt, 1, ...replacements),
      this.size - (old?.members.length ?? 0) + members.length,
      this.weight - (old?.weight ?? 0) + weight,
    )
  }
}

/** Binary search: `holds` must be true for the first indexes below `length`, and false for the rest. */
export function countWhile(length: number, holds: (at: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** A heavy member gets a chunk of its own, so that it is not encoded again when a neighbor changes. */
function chunksOf<Value>(members: readonly Member<Value>[]): Chunk<Value>[] {
  const chunks: Chunk<Value>[] = []
  let start = 0
  let weight = 0
  for (let at = 0; at < members.length; at++) {
    const { name, value } = members[at] as Member<Value>
    const added = weightOf(name, value)
    if (weight > 0 && weight + added > CHUNK_WEIGHT) {
      chunks.push({ members: members.slice(start, at), weight, bytes: null })
      start = at
      weight = 0
    }
    weight += added
  }
  if (weight > 0) chunks.push({ members: members.slice(start), weight, bytes: null })
  return chunks
}

function firstRanksOf(chunks: readonly Chunk<unknown>[]): number[] {
  const ranks: number[] = []
  let rank = 0
  for (const { members } of chunks) {
    invariant(members.length > 0, 'no chunk is empty')
    ranks.push(rank)
    rank += members.length
  }
  return ranks
}
