// Sets and maps: an observed-remove map without tombstones (Bieniusa et al., "An optimized conflict-free replicated
// set", 2012). A set is a map whose fields have no value.
//
// Each element has the dots of the writes that added it, and the state has every dot that it has seen. In a join, an
// entry survives if both sides hold it or the other side has not seen its dot. So a remove takes only the adds that it
// saw.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import { IDEMPOTENCY_WINDOW_MS, type IdempotencyToken } from '../../../core/at-most-once/tokens.ts'
import { compareDots, type Dot, sameDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { type HybridTime, hybridFromMs } from '../../../core/causality/hybrid-clock.ts'
import { hashOfFields } from '../../../core/hash64.ts'
import { type Element, type Entry, newestOf, type Renderer } from './chunk.ts'
import type { DataType, Packed } from './data-type.ts'
import { Elements } from './elements.ts'

/** The limit on a set's elements or a map's fields. */
export const ELEMENTS_MAX = 10_000
/** The limit on the UTF-8 of all elements, or of all field names and their JSON values. */
export const COLLECTION_BYTES_MAX: number = 256 << 10
export const ELEMENT_BYTES_MAX = 1024
/** How many idempotent updates a key remembers. */
export const UPDATES_REMEMBERED = 128

interface Remembered extends IdempotencyToken {
  readonly timestamp: HybridTime
}

export interface Collection {
  readonly elements: Elements
  /** Includes the dots of all entries. */
  readonly seen: DotSet
  /** The recent idempotent updates, oldest first. */
  readonly updates: readonly Remembered[]
}

export interface ElementChange {
  /** The names to add, each with its JSON text, which is empty in a set. They are applied after the removals. */
  readonly put: readonly (readonly [name: string, json: string])[]
  readonly remove: readonly string[]
  /** Whether each field is dated just after its entries in the scope, instead of at the time of the write. */
  readonly isBackdated?: boolean
}

/** The write that stores a change. Several changes may share one. */
export interface Carrier {
  readonly dot: Dot
  readonly timestamp: HybridTime
}

/** Applies a change. With a `scope`, a removal affects only the entries whose dots are in that set. */
export function change(
  state: Collection,
  { put, remove, isBackdated }: ElementChange,
  by: Carrier,
  scope: DotSet | null,
): Collection {
  const changes = remove.map((name): Element => [name, []])
  for (const [name, json] of put) changes.push([name, [{ dot: by.dot, timestamp: json ? by.timestamp : 0, json }]])
  const elements = state.elements.update(changes, (held, added) => {
    const [entry] = added
    if (entry === undefined) return unseenBy(scope, held)
    return isBackdated ? backdated(entry, held, scope) : added
  })
  return { ...state, elements, seen: state.seen.union(DotSet.of(by.dot)) }
}

/** The entries of a field after a backdated write. A later value that the writer has not seen stays in its place. */
function backdated(entry: Entry, held: readonly Entry[], scope: DotSet | null): readonly Entry[] {
  const unseen = scope === null ? held : unseenBy(scope, held)
  const replaced = Math.max(0, ...held.filter((one) => !unseen.includes(one)).map(({ timestamp }) => timestamp))
  return unseen.some(({ timestamp }) => timestamp > replaced) ? unseen : [{ ...entry, timestamp: replaced + 1 }]
}

/** Whether the change names an element to remove, or gives a field another value. */
export function removesOrReplaces({ elements }: Collection, { put, remove }: ElementChange): boolean {
  const fields = put.filter(([, json]) => json !== '')
  const held = elements.pick([...remove, ...fields.map(([name]) => name)])
  return (
    remove.some((name) => held.has(name)) ||
    fields.some(([name, json]) => held.get(name)?.some((entry) => entry.json !== json))
  )
}

/**
 * Whether the key remembers an update with this idempotency key: `same` if it had the same body, and otherwise `other`.
 */
export function recall({ updates }: Collection, token: IdempotencyToken, now: HybridTime): 'same' | 'other' | null {
  const uses = updates.filter((use) => use.id === token.id && isRecent(use, now))
  if (uses.length === 0) return null
  return uses.some(({ fingerprint }) => fingerprint === token.fingerprint) ? 'same' : 'other'
}

export function remember(state: Collection, token: IdempotencyToken, timestamp: HybridTime): Collection {
  const earlier = state.updates.filter((use) => isRecent(use, timestamp)).slice(1 - UPDATES_REMEMBERED)
  return { ...state, updates: uniteUpdates(earlier, [{ id: token.id, fingerprint: token.fingerprint, timestamp }]) }
}

/** The two sizes that `ELEMENTS_MAX` and `COLLECTION_BYTES_MAX` limit. */
export function sizeOf({ elements }: Collection): { readonly elements: number; readonly bytes: number } {
  return { elements: elements.size, bytes: elements.contentBytes }
}

function isRecent({ timestamp }: Remembered, now: HybridTime): boolean {
  return now - timestamp < hybridFromMs(IDEMPOTENCY_WINDOW_MS)
}

function unseenBy(scope: DotSet | null, entries: readonly Entry[]): readonly Entry[] {
  return scope === null ? [] : entries.filter(({ dot }) => !scope.has(dot))
}

function join(a: Collection, b: Collection): Collection {
  const elements = a.elements.merge(b.elements, (mine, theirs) => {
    const kept = mine.filter(({ dot }) => !b.seen.has(dot) || theirs.some((other) => sameDot(other.dot, dot)))
    const added = unseenBy(a.seen, theirs)
    return added.length === 0 ? kept : [...kept, ...added].sort((x, y) => compareDots(x.dot, y.dot))
  })
  return { elements, seen: a.seen.union(b.seen), updates: uniteUpdates(a.updates, b.updates) }
}

function uniteUpdates(a: readonly Remembered[], b: readonly Remembered[]): readonly Remembered[] {
  const byName = new Map([...a, ...b].map((use) => [`${use.id}${use.fingerprint}${use.timestamp}`, use]))
  return [...byName].sort(([x, p], [y, q]) => p.timestamp - q.timestamp || (x < y ? -1 : 1)).map(([, use]) => use)
}

function clear(state: Collection, scope: DotSet | null, spares?: (name: string) => boolean): Collection {
  if (scope === null) return { ...state, elements: Elements.NONE }
  const elements = state.elements.filter(({ dot }, name) => !scope.has(dot) || spares?.(name) === true)
  return { ...state, elements }
}

/**
 * A hash of an entry's name and value. It has 40 bits, so a removed entry is mistaken for one of 10,000 others with a
 * probability below 10^-8.
 */
function fingerprintOf(name: string, { json }: Entry): number {
  const { hi, lo } = hashOfFields([name, json])
  return hi * 256 + (lo & 0xff)
}

/**
 * Encodes what the state has removed, which is every entry that it has seen and does not hold. One dot may have added
 * several elements, so the held entries are listed by fingerprint instead of by dot.
 */
function removalsOf(bytes: Uint8Array): Uint8Array {
  const { seen, elements } = decode(bytes)
  const held = [...elements].flatMap(([name, entries]) => entries.map((entry) => fingerprintOf(name, entry)))
  const writer = new ByteWriter()
  seen.encode(writer)
  held.sort((a, b) => a - b).forEach((fingerprint, at) => writer.varint(fingerprint - (held[at - 1] ?? 0)))
  return writer.finish()
}

function without(state: Collection, removals: Uint8Array): Collection {
  const reader = new ByteReader(removals)
  const seen = DotSet.decode(reader)
  const held = new Set<number>()
  for (let last = 0; reader.remaining > 0;) held.add((last += reader.varint()))
  const elements = state.elements.filter((entry, name) => !seen.has(entry.dot) || held.has(fingerprintOf(name, entry)))
  return { ...state, elements, seen: state.seen.union(seen) }
}

/** A generous estimate of a state's encoding without its elements. */
function historyBytesOf({ seen, updates }: Collection): number {
  return 256 + 24 * (seen.intervalCount + updates.length)
}

/** Dot sets and updates take up to this many times as much in the heap as encoded. */
const HEAP_FACTOR = 8

function pack(state: Collection, renderer: Renderer): Packed<Collection> | null {
  // Packing a small state does not pay, because a change leaves too few of its chunks to reuse.
  if (state.elements.chunks.length <= 2) return null
  const elements = state.elements.pack(renderer)
  const memoryBytes = elements.packedSize('memoryBytes') + HEAP_FACTOR * historyBytesOf(state)
  return { state: { ...state, elements }, memoryBytes }
}

const FORMAT = 1

function encode(state: Collection): Buffer {
  const writer = new ByteWriter(state.elements.packedSize('encodedBytes') + historyBytesOf(state))
  writer.u8(FORMAT)
  state.seen.encode(writer)
  state.elements.encode(writer)
  writer.list(state.updates, ({ id, fingerprint, timestamp }) => {
    writer.hex(id, 8)
    writer.hex(fingerprint, 4)
    writer.varint(timestamp)
  })
  return writer.finish()
}

function decode(bytes: Uint8Array, similar?: Collection): Collection {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== FORMAT) throw new MalformedBytes('unknown format of a set or map')
  const seen = DotSet.decode(reader)
  const elements = Elements.decode(reader, seen, similar)
  const updates = reader.list(13, () => ({
    id: reader.hex(8),
    fingerprint: reader.hex(4),
    timestamp: reader.varint(),
  }))
  reader.end()
  return { elements, seen, updates }
}

function collectionType(opening: Buffer, closing: Buffer, renderer: Renderer): DataType<Collection> {
  return {
    empty: { elements: Elements.NONE, seen: DotSet.empty(), updates: [] },
    join,
    clear,
    isCleared: ({ elements }) => elements.size === 0,
    removalsOf,
    without,
    dotsOf: ({ seen }) => seen,
    render: ({ elements }) => [opening, ...elements.render(renderer), closing],
    encode,
    decode,
    pack: (state) => pack(state, renderer),
  }
}

export const SET: DataType<Collection> = collectionType(Buffer.from('['), Buffer.from(']'), (elements) =>
  JSON.stringify(elements.map(([name]) => name)).slice(1, -1),
)

export const MAP: DataType<Collection> = collectionType(Buffer.from('{'), Buffer.from('}'), (elements) =>
  elements.map(([name, entries]) => `${JSON.stringify(name)}:${newestOf(entries).json}`).join(),
)
