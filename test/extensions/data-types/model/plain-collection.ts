// Sets and maps the plain way, as the reference for results and for the stored format: one Map, which every step copies.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../../src/core/bytes.ts'
import { compareDots, sameDot } from '../../../../src/core/causality/dot.ts'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import type { HybridTime } from '../../../../src/core/causality/hybrid-clock.ts'
import type { IdempotencyToken } from '../../../../src/core/at-most-once/tokens.ts'
import { hashOfFields } from '../../../../src/core/hash64.ts'
import type { Entry } from '../../../../src/extensions/data-types/model/chunk.ts'
import type { Carrier, ElementChange } from '../../../../src/extensions/data-types/model/collection.ts'

interface Remembered extends IdempotencyToken {
  readonly timestamp: HybridTime
}

export interface Collection {
  readonly elements: ReadonlyMap<string, readonly Entry[]>
  readonly seen: DotSet
  readonly updates: readonly Remembered[]
}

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

export function sizeOf({ elements }: Collection): { readonly elements: number; readonly bytes: number } {
  let bytes = 0
  for (const [name, entries] of elements) bytes += Buffer.byteLength(name) + Buffer.byteLength(newestOf(entries).json)
  return { elements: elements.size, bytes }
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

function fingerprintOf(name: string, { json }: Entry): number {
  const { hi, lo } = hashOfFields([name, json])
  return hi * 256 + (lo & 0xff)
}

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

export const SET = {
  empty: { elements: new Map(), seen: DotSet.empty(), updates: [] } as Collection,
  join,
  clear,
  removalsOf,
  without,
  render: (state: Collection) => JSON.stringify(sorted(state).map(([name]) => name)),
  encode,
  decode,
}

export const MAP = {
  ...SET,
  render: (state: Collection) => {
    const fields = sorted(state).map(([name, entries]) => `${JSON.stringify(name)}:${newestOf(entries).json}`)
    return `{${fields.join()}}`
  },
}
