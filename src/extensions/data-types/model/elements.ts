// The elements of a set or map, as an immutable list that is sorted by name: by UTF-16 code units, as JavaScript sorts.
//
// Every version holds a whole state, but the versions of one key differ in few elements. So the list is cut into chunks
// that states share. A change rebuilds the chunks that it touches, and a merge skips those that both sides have.
// Decoding takes over the chunks of a similar state wherever the input has exactly their bytes, so versions that other
// nodes wrote share them too. Where the list is cut has no effect on any result.

import { countWhile } from '../../key-commands/model/member-list.ts'
import { type ByteReader, type ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import type { Actor } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import {
  type ActorIndexes,
  type Chunk,
  type Element,
  type Entry,
  indexesOf,
  PackedChunk,
  PlainChunk,
  readElement,
  type Renderer,
} from './chunk.ts'

/** An element's weight is the length of its name and JSON, plus this much for each entry. */
const ENTRY_WEIGHT = 48
/** A run of elements that weighs more than this is split. About 64 short elements have this weight. */
const CHUNK_WEIGHT_MAX = 4096
/** A run of elements that weighs less than this is joined with a neighboring chunk. */
const CHUNK_WEIGHT_MIN = CHUNK_WEIGHT_MAX / 4

const NO_ENTRIES: readonly Entry[] = []

/** Gives the entries that an element has afterwards. An absent element has none. */
type Combine = (mine: readonly Entry[], theirs: readonly Entry[], name: string) => readonly Entry[]

export class Elements {
  static readonly NONE: Elements = new Elements([])

  readonly chunks: readonly Chunk[]
  readonly size: number

  private constructor(chunks: readonly Chunk[]) {
    this.chunks = chunks
    this.size = chunks.reduce((sum, { size }) => sum + size, 0)
  }

  /**
   * Throws `MalformedBytes`, also for a dot that is not in `seen`. `similar` is a state whose chunks may be reused,
   * which only saves work. `similar.seen` must include the dots of all its entries.
   */
  static decode(
    reader: ByteReader,
    seen: DotSet,
    similar?: { readonly elements: Elements; readonly seen: DotSet },
  ): Elements {
    const actors = reader.list(8, () => reader.actor())
    const matcher = similar && new ChunkMatcher(similar.elements.chunks, actors)
    const doubtful = similar?.seen.subtract(seen)
    const builder = new ChunkBuilder()
    // The format does not require an order. Of two elements with one name, the later counts.
    const unordered: Element[] = []
    let lastName: string | null = null
    for (let left = reader.count(2); left > 0;) {
      const chunk: PackedChunk | undefined = matcher?.skipNext(reader, lastName, left)
      if (chunk) {
        if (doubtful && chunk.mayHaveAnyOf(doubtful)) for (const element of chunk.elements()) checkDots(element, seen)
        builder.addChunk(chunk)
        lastName = chunk.lastName
        left -= chunk.size
        continue
      }
      const element = readElement(reader, actors)
      checkDots(element, seen)
      if (lastName === null || element[0] > lastName) {
        builder.add(element)
        lastName = element[0]
      } else unordered.push(element)
      left--
    }
    return new Elements(builder.finish()).update(unordered, (_, later) => later)
  }

  get contentBytes(): number {
    return this.chunks.reduce((sum, { contentBytes }) => sum + contentBytes, 0)
  }

  *[Symbol.iterator](): Generator<Element> {
    for (const chunk of this.chunks) yield* chunk.elements()
  }

  /** The elements that have these names. Each chunk is decoded at most once. */
  pick(names: readonly string[]): ReadonlyMap<string, readonly Entry[]> {
    const wanted = new Set(names)
    const picked = new Map<string, readonly Entry[]>()
    for (const at of new Set(names.map((name) => this.#chunkIndexOf(name))))
      for (const [name, entries] of this.chunks[at]?.elements() ?? []) if (wanted.has(name)) picked.set(name, entries)
    return picked
  }

  /** Combines each change with the element of its name. Of two changes with one name, only the later counts. */
  update(changes: readonly Element[], combine: Combine): Elements {
    if (changes.length === 0) return this
    const byName = new Map(changes)
    const sorted = [...byName].sort(([a], [b]) => (a < b ? -1 : 1))
    const combineNamed: Combine = (mine, theirs, name) => (byName.has(name) ? combine(mine, theirs, name) : mine)
    const builder = new ChunkBuilder()
    let next = 0
    for (const [at, group] of Map.groupBy(sorted, ([name]) => this.#chunkIndexOf(name))) {
      for (const chunk of this.chunks.slice(next, at)) builder.addChunk(chunk)
      builder.addMerged(this.chunks[at]?.elements() ?? [], group, combineNamed)
      next = at + 1
    }
    for (const chunk of this.chunks.slice(next)) builder.addChunk(chunk)
    return new Elements(builder.finish())
  }

  /**
   * Combines the elements of both lists by name. Shared chunks are kept as they are, so `combine` must not change
   * entries that are equal on both sides.
   */
  merge(other: Elements, combine: Combine): Elements {
    const builder = new ChunkBuilder()
    const mine: Element[] = []
    const theirs: Element[] = []
    for (let i = 0, j = 0; i < this.chunks.length || j < other.chunks.length;) {
      const a = this.chunks[i]
      const b = other.chunks[j]
      if (a && a === b) {
        if (mine.length + theirs.length > 0) builder.addMerged(mine.splice(0), theirs.splice(0), combine)
        builder.addChunk(a)
        i++
        j++
      } else if (a && (!b || a.firstName <= b.firstName)) {
        mine.push(...a.elements())
        i++
      } else if (b) {
        theirs.push(...b.elements())
        j++
      }
    }
    builder.addMerged(mine, theirs, combine)
    return new Elements(builder.finish())
  }

  filter(keeps: (entry: Entry, name: string) => boolean): Elements {
    const builder = new ChunkBuilder()
    for (const chunk of this.chunks) {
      const elements = chunk.elements()
      const kept = elements.map(([name, entries]): Element => [name, entries.filter((entry) => keeps(entry, name))])
      if (kept.every(([, entries], at) => entries.length === elements[at]?.[1].length)) builder.addChunk(chunk)
      else for (const element of kept) builder.add(element)
    }
    return new Elements(builder.finish())
  }

  /** The same elements in packed chunks. */
  pack(renderer: Renderer): Elements {
    const indexes = indexesOf(this.#actors())
    return new Elements(
      this.chunks.map((chunk) => (chunk instanceof PackedChunk ? chunk : new PackedChunk(chunk, indexes, renderer))),
    )
  }

  /** Sums a size over the packed chunks. */
  packedSize(measure: 'encodedBytes' | 'memoryBytes'): number {
    return this.chunks.reduce((sum, chunk) => sum + (chunk instanceof PackedChunk ? chunk[measure] : 0), 0)
  }

  encode(writer: ByteWriter): void {
    const actors = this.#actors()
    const indexes = indexesOf(actors)
    writer.list(actors, (actor) => writer.actor(actor))
    writer.varint(this.size)
    for (const chunk of this.chunks) chunk.encode(writer, indexes)
  }

  /** The pieces of the JSON between the brackets. */
  render(renderer: Renderer): Uint8Array[] {
    return this.chunks.map((chunk, at) => (at === 0 ? chunk.render(renderer).subarray(1) : chunk.render(renderer)))
  }

  #actors(): Actor[] {
    const actors = new Set<Actor>()
    for (const chunk of this.chunks) chunk.addActorsTo(actors)
    return [...actors].sort()
  }

  /** A name that follows all others belongs to the last chunk. */
  #chunkIndexOf(name: string): number {
    return countWhile(this.chunks.length - 1, (at) => (this.chunks[at] as Chunk).lastName < name)
  }
}

function checkDots([, entries]: Element, seen: DotSet): void {
  for (const { dot } of entries) if (!seen.has(dot)) throw new MalformedBytes('an entry with an unseen dot')
}

/** Recognizes the packed chunks of a similar state in encoded elements. */
class ChunkMatcher {
  readonly #chunks: readonly Chunk[]
  readonly #indexes: ActorIndexes
  /** The first chunk that begins after all names that have been read. */
  #next = 0

  constructor(chunks: readonly Chunk[], actors: readonly Actor[]) {
    this.#chunks = chunks
    this.#indexes = indexesOf(actors)
  }

  /** Skips and returns the chunk that the input continues with, if any. `lastName` is the greatest name so far. */
  skipNext(reader: ByteReader, lastName: string | null, sizeMax: number): PackedChunk | undefined {
    let chunk = this.#chunks[this.#next]
    if (lastName !== null) {
      while (chunk && chunk.firstName <= lastName) chunk = this.#chunks[++this.#next]
      // A comparison is not worth its cost in the middle of a chunk that has changed.
      if (this.#next > 0 && lastName < (this.#chunks[this.#next - 1] as Chunk).lastName) return undefined
    }
    if (!(chunk instanceof PackedChunk) || chunk.size > sizeMax) return undefined
    return chunk.skipIn(reader, this.#indexes) ? chunk : undefined
  }
}

/** Takes elements and whole chunks in ascending order, and cuts each run of single elements into chunks. */
class ChunkBuilder {
  readonly #chunks: Chunk[] = []
  #run: Element[] = []
  #runWeight = 0

  /** An element without entries is left out. */
  add(element: Element): void {
    if (element[1].length === 0) return
    this.#run.push(element)
    this.#runWeight += weightOf(element)
  }

  addChunk(chunk: Chunk): void {
    if (this.#isRunLight()) {
      for (const element of chunk.elements()) this.add(element)
    } else {
      this.#cutRun()
      this.#chunks.push(chunk)
    }
  }

  addMerged(mine: readonly Element[], theirs: readonly Element[], combine: Combine): void {
    for (let i = 0, j = 0; i < mine.length || j < theirs.length;) {
      const a = mine[i]
      const b = theirs[j]
      const name = a && (!b || a[0] <= b[0]) ? a[0] : (b as Element)[0]
      const isMine = a?.[0] === name
      const isTheirs = b?.[0] === name
      const myEntries = isMine ? a[1] : NO_ENTRIES
      const theirEntries = isTheirs ? b[1] : NO_ENTRIES
      this.add([name, combine(myEntries, theirEntries, name)])
      if (isMine) i++
      if (isTheirs) j++
    }
  }

  finish(): Chunk[] {
    const previous = this.#isRunLight() ? this.#chunks.pop()?.elements() : undefined
    if (previous) {
      this.#run.unshift(...previous)
      for (const element of previous) this.#runWeight += weightOf(element)
    }
    this.#cutRun()
    return this.#chunks
  }

  #isRunLight(): boolean {
    return this.#runWeight > 0 && this.#runWeight < CHUNK_WEIGHT_MIN
  }

  #cutRun(): void {
    const run = this.#run
    if (run.length === 0) return
    const target = this.#runWeight / Math.ceil(this.#runWeight / CHUNK_WEIGHT_MAX)
    for (let start = 0, end = 0; start < run.length; start = end) {
      for (let weight = 0; weight < target && end < run.length; end++) weight += weightOf(run[end] as Element)
      this.#chunks.push(new PlainChunk(run.slice(start, end)))
    }
    this.#run = []
    this.#runWeight = 0
  }
}

function weightOf([name, entries]: Element): number {
  return entries.reduce((sum, { json }) => sum + ENTRY_WEIGHT + json.length, name.length)
}
