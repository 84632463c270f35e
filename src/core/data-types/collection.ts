// Sets and maps: an observed-remove map without tombstones (Bieniusa et al., "An optimized conflict-free replicated
// set", 2012). A set is a map whose fields have no value.
//
// Each element has the dots of the writes that added it, and the state has every dot that it has seen. In a join, an entry
// survives if both sides hold it or the other side has not seen its dot. So a remove takes only the adds that it saw.

import { ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../causality/attempts.ts'
import { compareDots, type Dot, sameDot } from '../causality/dot.ts'
import { DotSet } from '../causality/dot-set.ts'
import { type HybridTime, hybridFromMs } from '../causality/hybrid-clock.ts'
import type { IdempotencyToken } from '../causality/version.ts'
import { hashOfFields } from '../hash64.ts'
import type { DataType } from './data-type.ts'

/** The limit on a set's elements or a map's fields. */
export const ELEMENTS_MAX = 10_000
/** The limit on the UTF-8 of all elements, or of all field names and their JSON values. */
export const COLLECTION_BYTES_MAX: number = 256 << 10
export const ELEMENT_BYTES_MAX = 1024
/** How many idempotent updates a key remembers. */
export const UPDATES_REMEMBERED = 128

interface Entry {
  readonly dot: Dot
  /** Orders concurrent values of a map's field. 0 in a set. */
  readonly timestamp: HybridTime
  /** Empty in a set. */
  readonly json: string
}

interface Remembered extends IdempotencyToken {
  readonly timestamp: HybridTime
}

export interface Collection {
  /** Each list is in dot order and not empty. It has several entries after concurrent writes. */
  readonly elements: ReadonlyMap<string, readonly Entry[]>
  /** Includes the dots of all entries. */
  readonly seen: DotSet
  /** Oldest first. */
  readonly updates: readonly Remembered[]
}

export interface ElementChange {
  /** The names to add, each with its JSON text, which is empty in a set. They are applied after the removals. */
  readonly put: readonly (readonly [name: string, json: string])[]
  readonly remove: readonly string[]
}

/** The write that stores a change. Several changes may share one. */
export interface Carrier {
  readonly dot: Dot
  readonly timestamp: HybridTime
}

/** With a `scope`, a removal affects only the entries whose dots are in that set. */
export function change(
  state: Collection,
  { put, remove }: ElementChange,
  by: Carrier,
  scope: DotSet | null,
): Collection {
  const elements = new Map(state.elements)
  for (const name of remove) store(elements, name, unseenBy(scope, elements.get(name) ?? []))
  for (const [name, json] of put) elements.set(name, [{ dot: by.dot, timestamp: json ? by.timestamp : 0, json }])
  return { ...state, elements, seen: state.seen.union(DotSet.of(by.dot)) }
}

/** Whether the key remembers an update with this idempotency key: `same` if it had the same body, and otherwise `other`. */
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
  let bytes = 0
  for (const [name, entries] of elements) bytes += Buffer.byteLength(name) + Buffer.byteLength(newestOf(entries).json)
  return { elements: elements.size, bytes }
}

function isRecent({ timestamp }: Remembered, now: HybridTime): boolean {
  return now - timestamp < hybridFromMs(IDEMPOTENCY_WINDOW_MS)
}

function unseenBy(scope: DotSet | null, entries: readonly Entry[]): readonly Entry[] {
  return scope === null ? [] : entries.filter(({ dot }) => !scope.has(dot))
}

function store(elements: Map<string, readonly Entry[]>, name: string, entries: readonly Entry[]): void {
  if (entries.length > 0) elements.set(name, entries)
  else elements.delete(name)
}

function newestOf(entries: readonly Entry[]): Entry {
  return entries.reduce((newest, entry) => (entry.timestamp >= newest.timestamp ? entry : newest))
}

function join(a: Collection, b: Collection): Collection {
  const elements = new Map<string, readonly Entry[]>()
  for (const name of new Set([...a.elements.keys(), ...b.elements.keys()])) {
    const mine = a.elements.get(name) ?? []
    const theirs = b.elements.get(name) ?? []
    const kept = mine.filter(({ dot }) => !b.seen.has(dot) || theirs.some((other) => sameDot(other.dot, dot)))
    const entries = [...kept, ...unseenBy(a.seen, theirs)].sort((x, y) => compareDots(x.dot, y.dot))
    store(elements, name, entries)
  }
  return { elements, seen: a.seen.union(b.seen), updates: uniteUpdates(a.updates, b.updates) }
}

function uniteUpdates(a: readonly Remembered[], b: readonly Remembered[]): readonly Remembered[] {
  const byName = new Map([...a, ...b].map((use) => [`${use.id}${use.fingerprint}${use.timestamp}`, use]))
  return [...byName].sort(([x, p], [y, q]) => p.timestamp - q.timestamp || (x < y ? -1 : 1)).map(([, use]) => use)
}

function clear(state: Collection, scope: DotSet | null): Collection {
  const elements = new Map<string, readonly Entry[]>()
  for (const [name, entries] of state.elements) store(elements, name, unseenBy(scope, entries))
  return { ...state, elements }
}

/** The fingerprint has 40 bits, so a removed entry is mistaken for one of 10,000 others with a probability below 10^-8. */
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
  const elements = new Map<string, readonly Entry[]>()
  for (const [name, entries] of state.elements) {
    const kept = entries.filter((entry) => !seen.has(entry.dot) || held.has(fingerprintOf(name, entry)))
    store(elements, name, kept)
  }
  return { ...state, elements, seen: state.seen.union(seen) }
}

/** By UTF-16 code units, as JavaScript sorts. */
function sorted({ elements }: Collection): (readonly [string, readonly Entry[]])[] {
  return [...elements].sort(([a], [b]) => (a < b ? -1 : 1))
}

const FORMAT = 1

function encode(state: Collection): Buffer {
  const writer = new ByteWriter()
  const actors = [...new Set([...state.elements.values()].flat().map(({ dot }) => dot.actor))].sort()
  const places = new Map(actors.map((actor, place) => [actor, place]))
  writer.u8(FORMAT)
  state.seen.encode(writer)
  writer.list(actors, (actor) => writer.actor(actor))
  writer.list(sorted(state), ([name, entries]) => {
    writer.text(name)
    writer.list(entries, ({ dot, timestamp, json }) => {
      writer.varint(places.get(dot.actor) ?? 0)
      writer.varint(dot.counter)
      writer.varint(timestamp)
      writer.text(json)
    })
  })
  writer.list(state.updates, ({ id, fingerprint, timestamp }) => {
    writer.hex(id, 8)
    writer.hex(fingerprint, 4)
    writer.varint(timestamp)
  })
  return writer.finish()
}

function decode(bytes: Uint8Array): Collection {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== FORMAT) throw new MalformedBytes('unknown format of a set or map')
  const seen = DotSet.decode(reader)
  const actors = reader.list(8, () => reader.actor())
  const entry = (): Entry => {
    const actor = actors[reader.varint()]
    const counter = reader.varint()
    if (actor === undefined || !seen.has({ actor, counter })) throw new MalformedBytes('an entry with an unseen dot')
    return { dot: { actor, counter }, timestamp: reader.varint(), json: reader.text() }
  }
  const elements = new Map<string, readonly Entry[]>()
  for (let left = reader.count(2); left > 0; left--) store(elements, reader.text(), reader.list(4, entry))
  const updates = reader.list(13, () => ({
    id: reader.hex(8),
    fingerprint: reader.hex(4),
    timestamp: reader.varint(),
  }))
  reader.end()
  return { elements, seen, updates }
}

export const SET: DataType<Collection> = {
  empty: { elements: new Map(), seen: DotSet.empty(), updates: [] },
  join,
  clear,
  isCleared: ({ elements }) => elements.size === 0,
  removalsOf,
  without,
  dotsOf: ({ seen }) => seen,
  render: (state) => JSON.stringify(sorted(state).map(([name]) => name)),
  encode,
  decode,
}

export const MAP: DataType<Collection> = {
  ...SET,
  render: (state) => {
    const fields = sorted(state).map(([name, entries]) => `${JSON.stringify(name)}:${newestOf(entries).json}`)
    return `{${fields.join()}}`
  },
}
