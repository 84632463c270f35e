// A chunk is a run of neighboring elements of a set or map. A plain chunk holds them as objects. A packed chunk holds
// only their encoding and their JSON, so that a state can be compared, encoded and rendered without visiting them.
//
// Invariant: a chunk's elements are sorted by name, there is at least one, and they never change.

import { invariant } from '../../../errors.ts'
import { ownedBytes, ownedText } from '../../../owned.ts'
import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import type { Actor, Dot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import type { HybridTime } from '../../../core/causality/hybrid-clock.ts'

/** One write that added an element or set a field. */
export interface Entry {
  readonly dot: Dot
  /** Orders concurrent values of a map's field. 0 in a set. */
  readonly timestamp: HybridTime
  /** Empty in a set. */
  readonly json: string
}

/** A set's element or a map's field, with its entries in dot order. It has several entries after concurrent writes. */
export type Element = readonly [name: string, entries: readonly Entry[]]

/** An encoded entry names its actor by an index into the state's list of actors. */
export type ActorIndexes = ReadonlyMap<Actor, number>

/** Returns the JSON of some elements, without the brackets around them. */
export type Renderer = (elements: readonly Element[]) => string

export interface Chunk {
  readonly firstName: string
  readonly lastName: string
  readonly size: number
  /** The sum of `contentBytesOf` over the elements. */
  readonly contentBytes: number
  elements(): readonly Element[]
  addActorsTo(actors: Set<Actor>): void
  encode(writer: ByteWriter, indexes: ActorIndexes): void
  /** The JSON of the elements, after a comma. The caller must not change it. */
  render(renderer: Renderer): Uint8Array
}

export function newestOf(entries: readonly Entry[]): Entry {
  return entries.reduce((newest, entry) => (entry.timestamp >= newest.timestamp ? entry : newest))
}

/** What an element counts towards the size limit of its key. */
function contentBytesOf([name, entries]: Element): number {
  return Buffer.byteLength(name) + Buffer.byteLength(newestOf(entries).json)
}

export function indexesOf(actors: readonly Actor[]): ActorIndexes {
  return new Map(actors.map((actor, index) => [actor, index]))
}

/** Throws `MalformedBytes`. */
export function readElement(reader: ByteReader, actors: readonly Actor[]): Element {
  const name = reader.text()
  const count = reader.count(4)
  if (count === 1) return [name, [readEntry(reader, actors)]]
  return [name, Array.from({ length: count }, () => readEntry(reader, actors))]
}

function readEntry(reader: ByteReader, actors: readonly Actor[]): Entry {
  const actor = actors[reader.varint()]
  if (actor === undefined) throw new MalformedBytes('an entry with an unlisted actor')
  return { dot: { actor, counter: reader.varint() }, timestamp: reader.varint(), json: reader.text() }
}

/** `indexFor` is called when the writer is at the start of the dot's entry. */
function writeElements(writer: ByteWriter, elements: readonly Element[], indexFor: (dot: Dot) => number): void {
  for (const [name, entries] of elements) {
    writer.text(name)
    writer.varint(entries.length)
    for (const { dot, timestamp, json } of entries) {
      writer.varint(indexFor(dot))
      writer.varint(dot.counter)
      writer.varint(timestamp)
      writer.text(json)
    }
  }
}

function indexOf(actor: Actor, indexes: ActorIndexes): number {
  const index = indexes.get(actor)
  invariant(index !== undefined, 'a state lists the actors of all its entries')
  return index
}

export class PlainChunk implements Chunk {
  readonly firstName: string
  readonly lastName: string
  readonly size: number
  readonly #elements: readonly Element[]
  #contentBytes: number | null = null
  #rendered: { readonly renderer: Renderer; readonly json: Uint8Array } | null = null

  constructor(elements: readonly Element[]) {
    const first = elements[0]
    const last = elements.at(-1)
    invariant(first !== undefined && last !== undefined, 'no chunk is empty')
    this.firstName = first[0]
    this.lastName = last[0]
    this.size = elements.length
    this.#elements = elements
  }

  get contentBytes(): number {
    return (this.#contentBytes ??= this.#elements.reduce((sum, element) => sum + contentBytesOf(element), 0))
  }

  elements(): readonly Element[] {
    return this.#elements
  }

  addActorsTo(actors: Set<Actor>): void {
    for (const [, entries] of this.#elements) for (const { dot } of entries) actors.add(dot.actor)
  }

  encode(writer: ByteWriter, indexes: ActorIndexes): void {
    writeElements(writer, this.#elements, ({ actor }) => indexOf(actor, indexes))
  }

  render(renderer: Renderer): Uint8Array {
    if (this.#rendered?.renderer !== renderer)
      this.#rendered = { renderer, json: Buffer.from(`,${renderer(this.#elements)}`) }
    return this.#rendered.json
  }
}

/** The entries that one actor has in a packed chunk. */
interface ActorEntries {
  readonly actor: Actor
  /** The index that stands for the actor in the chunk's bytes, and the offsets at which it does. */
  index: number
  readonly offsets: number[]
  counterMax: number
}

interface Encoding {
  readonly bytes: Buffer
  readonly byActor: readonly ActorEntries[]
}

/** The largest varint of one byte. */
const SHORT_INDEX_MAX = 0x7f
/** Estimates of what a packed chunk takes in the heap: by itself, for each actor, and for each entry. */
const OVERHEAD_BYTES = { chunk: 768, actor: 256, entry: 12 }

export class PackedChunk implements Chunk {
  readonly firstName: string
  readonly lastName: string
  readonly size: number
  readonly contentBytes: number
  readonly memoryBytes: number
  readonly #renderer: Renderer
  readonly #json: Uint8Array
  /**
   * The encoded elements. Their actor indexes are overwritten in place, so only copies of the bytes may leave this
   * class.
   */
  #encoding: Encoding

  constructor(chunk: Chunk, indexes: ActorIndexes, renderer: Renderer) {
    this.firstName = ownedText(chunk.firstName)
    this.lastName = ownedText(chunk.lastName)
    this.size = chunk.size
    this.contentBytes = chunk.contentBytes
    this.#renderer = renderer
    this.#json = ownedBytes(chunk.render(renderer))
    this.#encoding = encodingOf(chunk.elements(), indexes)
    const namesBytes = 2 * (this.firstName.length + this.lastName.length)
    this.memoryBytes = OVERHEAD_BYTES.chunk + namesBytes + this.encodedBytes + this.#json.length
    for (const { offsets } of this.#encoding.byActor)
      this.memoryBytes += OVERHEAD_BYTES.actor + OVERHEAD_BYTES.entry * offsets.length
  }

  get encodedBytes(): number {
    return this.#encoding.bytes.length
  }

  elements(): readonly Element[] {
    const actors: Actor[] = []
    for (const { actor, index } of this.#encoding.byActor) actors[index] = actor
    const reader = new ByteReader(this.#encoding.bytes)
    const elements: Element[] = []
    while (reader.remaining > 0) elements.push(readElement(reader, actors))
    return elements
  }

  addActorsTo(actors: Set<Actor>): void {
    for (const { actor } of this.#encoding.byActor) actors.add(actor)
  }

  encode(writer: ByteWriter, indexes: ActorIndexes): void {
    writer.raw(this.#bytesWith(indexes))
  }

  render(renderer: Renderer): Uint8Array {
    invariant(renderer === this.#renderer, 'a set and a map share no packed chunk')
    return this.#json
  }

  /** Skips this chunk's elements if the input continues with exactly them, and returns whether it did. */
  skipIn(reader: ByteReader, indexes: ActorIndexes): boolean {
    return this.#encoding.byActor.every(({ actor }) => indexes.has(actor)) && reader.skips(this.#bytesWith(indexes))
  }

  /** False only if no entry has one of the dots. */
  mayHaveAnyOf(dots: DotSet): boolean {
    if (dots.isEmpty) return false
    return this.#encoding.byActor.some(
      ({ actor, counterMax }) => actor <= dots.retired || (dots.of(actor)[0] ?? Infinity) <= counterMax,
    )
  }

  /**
   * Returns the encoded elements with the given actor indexes. The indexes of all later actors shift when an actor gets
   * its first entry in a state, or loses its last.
   */
  #bytesWith(indexes: ActorIndexes): Buffer {
    const { bytes, byActor } = this.#encoding
    if (byActor.every(({ actor, index }) => indexes.get(actor) === index)) return bytes
    if (byActor.some(({ actor, index }) => Math.max(index, indexOf(actor, indexes)) > SHORT_INDEX_MAX)) {
      this.#encoding = encodingOf(this.elements(), indexes)
      return this.#encoding.bytes
    }
    for (const entries of byActor) {
      entries.index = indexOf(entries.actor, indexes)
      for (const offset of entries.offsets) bytes[offset] = entries.index
    }
    return bytes
  }
}

function encodingOf(elements: readonly Element[], indexes: ActorIndexes): Encoding {
  const writer = new ByteWriter(2048)
  const byActor = new Map<Actor, ActorEntries>()
  writeElements(writer, elements, ({ actor, counter }) => {
    let entries = byActor.get(actor)
    if (entries === undefined) {
      entries = { actor, index: indexOf(actor, indexes), offsets: [], counterMax: 0 }
      byActor.set(actor, entries)
    }
    entries.offsets.push(writer.length)
    entries.counterMax = Math.max(entries.counterMax, counter)
    return entries.index
  })
  return { bytes: ownedBytes(writer.finish()), byActor: [...byActor.values()] }
}
