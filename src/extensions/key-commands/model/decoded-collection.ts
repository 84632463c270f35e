// A hash, set or sorted set in memory.
//
// A command changes a few members of thousands, so it must not copy, sort or encode them all. Nor can it change them in
// place: readers share the collection, a command or its commit may fail, and a script can be stopped between any two
// statements. So a collection never changes. A change makes a new version, which shares all but a few chunks of members
// (`member-list.ts`) with the old one. Only those chunks are encoded again, and nothing ever has to be undone.
//
// A lookup by name checks a short list of recent changes first, and then a map that the versions share. Once the
// changes amount to a quarter of the collection's weight, the map is rebuilt, which costs amortized constant time per
// change.

import { invariant } from '../../../errors.ts'
import { type Chunk, type Member, MEMBER_OVERHEAD_BYTES, MemberList, type Ordering, weightOf } from './member-list.ts'

export type Entry<Value> = readonly [name: string, value: Value]

/** The new value of each changed member, by name. A value of undefined removes the member. */
export type Changes<Value> = ReadonlyMap<string, Value | undefined>

export interface CollectionType<Value> {
  /** What `TYPE` answers. */
  readonly name: 'hash' | 'set' | 'zset'
  readonly contentType: string
  /** Reads an element of the array. Null if it is malformed. */
  entryOf(json: unknown): Entry<Value> | null
  jsonOf(name: string, value: Value): unknown
  /** The sort order of the members. If it is absent, members keep the order in which they were added. */
  compare?(this: void, a: Member<Value>, b: Member<Value>): number
}

interface State<Value> {
  readonly list: MemberList<Value>
  /** The members as they were when the collection was last built. */
  readonly built: ReadonlyMap<string, Member<Value>>
  /** The members that have changed since, by name. One that was removed has no value. */
  readonly changed: MemberList<Value | undefined>
  /** The weight of those changes, and of the members that they have replaced. */
  readonly changedWeight: number
  readonly nextOrder: number
}

const CHANGED_SHARE_MAX = 1 / 4
const OPENING = '['.charCodeAt(0)
const COMMA = ','.charCodeAt(0)
const CLOSING = ']'.charCodeAt(0)

const BY_NAME: Ordering<unknown> = { compare: compareNames }
const BY_ADDITION: Ordering<unknown> = { compare: (a, b) => a.order - b.order }

const encoder = new TextEncoder()
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export class Collection<Value> {
  readonly type: CollectionType<Value>
  /** An identity that all versions derived from one collection share. */
  readonly lineage: object
  readonly #state: State<Value>
  /** The cached `byteLength`. Null until it is needed. */
  #byteLength: number | null

  /** Builds a collection. Returns null if a name is repeated. */
  static of<Value>(type: CollectionType<Value>, entries: Iterable<Entry<Value>>): Collection<Value> | null {
    const members = new Map<string, Member<Value>>()
    let order = 0
    for (const [name, value] of entries) members.set(name, { name, value, order: order++ })
    return members.size < order ? null : new Collection(type, {}, stateOf(type, members, order), null)
  }

  static empty<Value>(type: CollectionType<Value>): Collection<Value> {
    return new Collection(type, {}, stateOf(type, new Map(), 0), null)
  }

  private constructor(type: CollectionType<Value>, lineage: object, state: State<Value>, byteLength: number | null) {
    this.type = type
    this.lineage = lineage
    this.#state = state
    this.#byteLength = byteLength
  }

  get size(): number {
    return this.#state.list.size
  }

  /** The estimated bytes of the members in the heap. */
  get weight(): number {
    return this.#state.list.weight
  }

  /** The bytes of all names, and of all values that are text. */
  get textBytes(): number {
    return this.weight - this.size * MEMBER_OVERHEAD_BYTES
  }

  get chunks(): readonly Chunk<Value>[] {
    return this.#state.list.chunks
  }

  find(name: string): Member<Value> | undefined {
    const { built, changed } = this.#state
    const change = changed.size === 0 ? undefined : changed.find({ name, value: undefined, order: 0 })
    if (change === undefined) return built.get(name)
    return change.value === undefined ? undefined : (change as Member<Value>)
  }

  get(name: string): Value | undefined {
    return this.find(name)?.value
  }

  has(name: string): boolean {
    return this.find(name) !== undefined
  }

  /** `rank` must be below `size`. */
  at(rank: number): Member<Value> {
    return this.#state.list.at(rank)
  }

  /** The members from the rank `from` up to, but not including, `to`, which must be at most `size`. */
  members(from: number = 0, to: number = this.size): Member<Value>[] {
    return this.#state.list.slice(from, to)
  }

  /** Returns a new version with the changes applied. No score may be −0. */
  with(changes: Changes<Value>): Collection<Value> {
    let { list, changed, changedWeight, nextOrder } = this.#state
    for (const [name, value] of changes) {
      changedWeight += weightOf(name, value) + weightOf(name, this.get(name))
      if (changedWeight > CHANGED_SHARE_MAX * list.weight) return this.#rebuiltWith(changes)
    }
    let { byteLength } = this
    for (const [name, value] of changes) {
      const old = this.find(name)
      const order = old?.order ?? nextOrder++
      if (old !== undefined) {
        list = list.without(old)
        byteLength -= this.#byteLengthOf(old)
      }
      const member = { name, value, order }
      changed = changed.with(member)
      if (value === undefined) continue
      list = list.with(member as Member<Value>)
      byteLength += this.#byteLengthOf(member as Member<Value>)
    }
    const state = { list, built: this.#state.built, changed, changedWeight, nextOrder }
    return new Collection(this.type, this.lineage, state, byteLength)
  }

  #rebuiltWith(changes: Changes<Value>): Collection<Value> {
    const members = new Map<string, Member<Value>>()
    for (const member of this.members()) members.set(member.name, member)
    let { nextOrder } = this.#state
    for (const [name, value] of changes) {
      if (value === undefined) members.delete(name)
      else members.set(name, { name, value, order: members.get(name)?.order ?? nextOrder++ })
    }
    return new Collection(this.type, this.lineage, stateOf(this.type, members, nextOrder), null)
  }

  /** The length of `encode()`. */
  get byteLength(): number {
    if (this.size === 0) return '[]'.length
    return (this.#byteLength ??= this.chunks.reduce((sum, chunk) => sum + this.bytesOf(chunk).length + 1, 1))
  }

  /** The encoded length of a member, including the comma or bracket that follows it. */
  #byteLengthOf({ name, value }: Member<Value>): number {
    return Buffer.byteLength(JSON.stringify(this.type.jsonOf(name, value))) + 1
  }

  bytesOf(chunk: Chunk<Value>): Uint8Array {
    if (chunk.bytes !== null) return chunk.bytes
    const json = JSON.stringify(chunk.members.map(({ name, value }) => this.type.jsonOf(name, value)))
    // `Buffer.from` would take the bytes from a shared pool, which they would then keep in memory.
    return (chunk.bytes = encoder.encode(json.slice(1, -1)))
  }

  encode(): Buffer {
    if (this.size === 0) return Buffer.from('[]')
    const bytes = Buffer.allocUnsafe(this.byteLength)
    let at = 0
    for (const chunk of this.chunks) {
      const part = this.bytesOf(chunk)
      bytes[at] = at === 0 ? OPENING : COMMA
      bytes.set(part, at + 1)
      at += 1 + part.length
    }
    invariant(at === bytes.length - 1, 'a collection knows the length of its encoding')
    bytes[at] = CLOSING
    return bytes
  }

  /** Whether the collection has members, and `encode` would return these bytes. */
  encodesTo(bytes: Buffer): boolean {
    if (bytes.length !== this.byteLength) return false
    let at = 0
    for (const chunk of this.chunks) {
      const part = this.bytesOf(chunk)
      if (bytes[at] !== (at === 0 ? OPENING : COMMA) || !hasAt(bytes, at + 1, part)) return false
      at += 1 + part.length
    }
    return bytes[at] === CLOSING
  }
}

/** The entries of a JSON array. Null if it or one of them is malformed. */
export function parseEntries<Value>(type: CollectionType<Value>, bytes: Uint8Array): Entry<Value>[] | null {
  let json: unknown
  try {
    json = JSON.parse(utf8.decode(bytes))
  } catch {
    return null
  }
  if (!Array.isArray(json)) return null
  const entries: Entry<Value>[] = []
  for (const element of json) {
    const entry = type.entryOf(element)
    if (entry === null) return null
    entries.push(entry)
  }
  return entries
}

export function hasAt(bytes: Buffer, at: number, part: Uint8Array): boolean {
  return at + part.length <= bytes.length && bytes.compare(part, 0, part.length, at, at + part.length) === 0
}

export function compareNames(a: Member<unknown>, b: Member<unknown>): number {
  return a.name < b.name ? -1 : Number(a.name > b.name)
}

/** Unless the type has an order of its own, `built` must be in the order of addition. */
function stateOf<Value>(
  { compare }: CollectionType<Value>,
  built: ReadonlyMap<string, Member<Value>>,
  nextOrder: number,
): State<Value> {
  const members = [...built.values()]
  // Members that are in order already take one comparison each.
  if (compare) members.sort(compare)
  const list = MemberList.of<Value>(compare ? { compare } : BY_ADDITION, members)
  return { list, built, changed: MemberList.of<Value | undefined>(BY_NAME, []), changedWeight: 0, nextOrder }
}
