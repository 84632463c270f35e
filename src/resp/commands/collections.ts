// What the commands on hashes, sets and sorted sets share. Each collection is one value (`core/atomic/collections.ts`),
// so a command reads or rewrites all of it. Members are binary strings, as they are there.

import {
  type Collection,
  collectionOf,
  type CollectionType,
  decodeCollection,
  encodeCollection,
  isAscii,
} from '../../core/atomic/collections.ts'
import { GET } from '../../core/atomic/steps.ts'
import { type Content, NO_META } from '../../core/causality/version.ts'
import type { Draft } from '../draft.ts'
import type { Result } from '../key-operation.ts'
import { COSTLY_ELEMENTS_MIN } from '../limits.ts'
import type { Words } from '../parser.ts'
import { type Reply, ValueTooLarge } from '../reply.ts'
import { cursorOf, SYNTAX, WRONG_TYPE } from './arguments.ts'
import type { KeyCommand } from './command.ts'
import { changing, DELETE, onKey, reading } from './plans.ts'
import { scanOptionsOf } from './scans.ts'

/** A member of level 2 has only hashes. It cannot run the other commands, and would take their values for strings. */
export const SETS_LEVEL = 3

const EMPTY: Collection<never> = { members: [], values: new Map<string, never>() }
/** The most that JSON makes of one byte, and that it adds to an entry. */
const JSON_BYTES_MAX = { byte: 6, entry: 48 }

/** The collections of the contents whose bytes nobody has asked for yet. */
const unencoded = new WeakMap<Content, Collection<unknown>>()
/** The collection that a draft has stored last, and an upper bound of its bytes. */
const lastEdits = new WeakMap<Draft, { readonly content: Content; readonly bytesMax: number }>()

/** The words after the key. */
export function textsOf(words: Words): string[] {
  return words.slice(2).map((word) => word.toString('latin1'))
}

export function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** Null for what is missing. */
export function bulkOf(text: string | undefined): Reply {
  return text === undefined ? null : isAscii(text) ? text : bytesOf(text)
}

export function collectionIn<Value>(type: CollectionType<Value>, { content }: Result): Collection<Value> {
  return unencodedOf(type, content) ?? decodedOf(type, content)
}

function unencodedOf<Value>(type: CollectionType<Value>, content: Content | null): Collection<Value> | undefined {
  return content?.contentType === type.contentType ? (unencoded.get(content) as Collection<Value>) : undefined
}

function decodedOf<Value>(type: CollectionType<Value>, content: Content | null): Collection<Value> {
  const collection = content ? decodeCollection(type, content) : EMPTY
  if (collection === null) throw WRONG_TYPE
  return collection
}

function encodeLater<Value>(type: CollectionType<Value>, collection: Collection<Value>): Content {
  let encoded: Content | undefined
  const content: Content = {
    contentType: type.contentType,
    meta: NO_META,
    get bytes() {
      encoded ??= encodeCollection(type, (unencoded.get(content) as Collection<Value>).values)
      unencoded.delete(content)
      return encoded.bytes
    },
  }
  unencoded.set(content, collection)
  return content
}

/** Throws if the value would be too large. */
export function encodeNow<Value>(
  type: CollectionType<Value>,
  values: ReadonlyMap<string, Value>,
  bytesMax: number,
): Content {
  // The encoding can be six times as long as the members, so it is not built if they cannot fit.
  let bytes = 0
  for (const [member, value] of values)
    bytes += member.length + (typeof value === 'string' ? value.length + '["",""],'.length : '"",'.length)
  const content = bytes > bytesMax ? null : encodeCollection(type, values)
  if (content !== null && content.bytes.length <= bytesMax) return content
  throw tooLarge(type.name, bytesMax, content?.bytes.length ?? bytes)
}

function tooLarge(name: CollectionType<unknown>['name'], bytesMax: number, bytes: number): ValueTooLarge {
  // Clients may rely on the released code for hashes. phpredis turns that code into `false`, so the others get their own.
  return new ValueTooLarge(
    `${name === 'hash' ? 'ERR' : 'TOOLARGE'} a value has at most ${bytesMax} bytes, and this one would have ${bytes} or more`,
  )
}

/** A read whose arguments cannot be wrong. */
export function readingMembers<Value>(
  type: CollectionType<Value>,
  arity: number,
  reply: (collection: Collection<Value>, texts: readonly string[]) => Reply,
): KeyCommand {
  return reading(arity, (words) => {
    const plan = onKey(words, [GET], (result) => reply(collectionIn(type, result), textsOf(words)))
    return words.length > COSTLY_ELEMENTS_MIN ? { ...plan, isCostly: true } : plan
  })
}

/**
 * Changes a copy of a collection, because others may be reading the decoded one.
 *
 * A script may add thousands of members one by one. So a draft's further changes are encoded only once their bytes are
 * needed, and until then that draft changes its copy in place. A script that exceeds the size limit is discarded as a
 * whole, so such a change never has to be undone.
 */
export class Editor<Value> {
  /** Read it before the first change. */
  readonly before: Collection<Value>
  readonly #isOwn: boolean
  #copy: Map<string, Value> | null = null
  #addedBytesMax = 0
  #newMemberBytes = 0
  readonly #requireRoom: (bytes: number) => void

  /** Stores the collection if `change` has changed it. An empty one is deleted. */
  static run<Value, Outcome>(
    type: CollectionType<Value>,
    draft: Draft,
    change: (editor: Editor<Value>) => Outcome,
  ): Outcome {
    const [held, last] = [draft.apply(GET).content, lastEdits.get(draft)]
    const own = last?.content === held ? unencodedOf(type, held) : undefined
    const { valueBytesMax } = draft.limits
    const editor = new Editor(own ?? decodedOf(type, held), own !== undefined, (bytes) => {
      if (bytes > valueBytesMax) throw tooLarge(type.name, valueBytesMax, bytes)
    })
    const outcome = change(editor)
    const values = editor.#copy
    if (values === null) return outcome
    lastEdits.delete(draft)
    if (values.size === 0) draft.apply(DELETE)
    else {
      const bytesMax = last?.content === held ? last.bytesMax + editor.#addedBytesMax : Infinity
      const fits = bytesMax <= valueBytesMax
      const content = fits ? encodeLater(type, collectionOf(values, type)) : encodeNow(type, values, valueBytesMax)
      lastEdits.set(draft, { content, bytesMax: fits ? bytesMax : content.bytes.length })
      draft.apply({ ...GET, op: 'replace', content })
    }
    return outcome
  }

  private constructor(before: Collection<Value>, isOwn: boolean, requireRoom: (bytes: number) => void) {
    this.#requireRoom = requireRoom
    this.before = before
    this.#isOwn = isOwn
  }

  get(member: string): Value | undefined {
    return (this.#copy ?? this.before.values).get(member)
  }

  /** Returns whether the member is new. */
  set(member: string, value: Value): boolean {
    const isNew = this.get(member) === undefined
    // V8 hashes a long string by its length alone, so adding megabytes of them would take quadratic time.
    if (isNew) this.#requireRoom((this.#newMemberBytes += member.length))
    this.#changed().set(member, value)
    const bytes = member.length + (typeof value === 'string' ? value.length : 0)
    this.#addedBytesMax += bytes * JSON_BYTES_MAX.byte + JSON_BYTES_MAX.entry
    return isNew
  }

  /** Returns how many of the members existed. */
  delete(members: readonly string[]): number {
    return members.filter((member) => this.get(member) !== undefined && this.#changed().delete(member)).length
  }

  #changed(): Map<string, Value> {
    return (this.#copy ??= this.#isOwn ? (this.before.values as Map<string, Value>) : new Map(this.before.values))
  }
}

/** A command that changes a set or a sorted set. */
export function changingSet(arity: number, change: NonNullable<KeyCommand['change']>): KeyCommand {
  return { ...changing(arity, change), level: SETS_LEVEL }
}

/** The change of HDEL, SREM and ZREM. */
export function removing<Value>(type: CollectionType<Value>): NonNullable<KeyCommand['change']> {
  return (words, draft) => Editor.run(type, draft, (editor) => editor.delete(textsOf(words)))
}

/** Returns all members at once, as Redis does for a small collection. `textOf` gives what follows each. */
export function scanning<Value>(type: CollectionType<Value>, textOf?: (value: Value) => string): KeyCommand {
  return reading(-3, (words) => {
    cursorOf(words[2])
    const plan = onKey(words, [GET], (result) => {
      const { members, values } = collectionIn(type, result)
      if (members.length === 0) return ['0', []]
      const { glob, type: wanted } = scanOptionsOf(words.slice(3))
      if (wanted !== null) throw SYNTAX
      const found = glob.filter(members, (member) => member)
      const texts = textOf ? found.flatMap((member) => [member, textOf(values.get(member) as Value)]) : found
      return ['0', texts.map(bulkOf)]
    })
    return { ...plan, isCostly: words.length > 3 }
  })
}
