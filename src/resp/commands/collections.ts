// What the commands on hashes, sets and sorted sets share. Each collection is one value (`core/atomic/collections.ts`),
// so a command reads or rewrites all of it. Members are binary strings, as they are there.

import {
  type Collection,
  type CollectionType,
  decodeCollection,
  encodeCollection,
  isAscii,
} from '../../core/atomic/collections.ts'
import { GET } from '../../core/atomic/steps.ts'
import type { Draft } from '../draft.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import type { Reply } from '../reply.ts'
import { cursorOf, SYNTAX, WRONG_TYPE } from './arguments.ts'
import type { KeyCommand } from './command.ts'
import { changing, DELETE, onKey, reading } from './plans.ts'
import { scanOptionsOf } from './scans.ts'

/** A member of level 2 has only hashes. It cannot run the other commands, and would take their values for strings. */
export const SETS_LEVEL = 3

const EMPTY: Collection<never> = { members: [], values: new Map<string, never>() }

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
  const collection = content ? decodeCollection(type, content) : EMPTY
  if (collection === null) throw WRONG_TYPE
  return collection
}

/** A read whose arguments cannot be wrong. */
export function readingMembers<Value>(
  type: CollectionType<Value>,
  arity: number,
  reply: (collection: Collection<Value>, texts: readonly string[]) => Reply,
): KeyCommand {
  return reading(arity, (words) => onKey(words, [GET], (result) => reply(collectionIn(type, result), textsOf(words))))
}

/** Changes a copy of a collection, because others may be reading the decoded one. */
export class Editor<Value> {
  readonly before: Collection<Value>
  #copy: Map<string, Value> | null = null

  /** Stores the collection if `change` has changed it. An empty one is deleted. */
  static run<Value, Outcome>(
    type: CollectionType<Value>,
    draft: Draft,
    change: (editor: Editor<Value>) => Outcome,
  ): Outcome {
    const editor = new Editor(collectionIn(type, draft.apply(GET)))
    const outcome = change(editor)
    const values = editor.#copy
    if (values === null) return outcome
    // The encoding can be six times as long as the members, so it is not built if they cannot fit.
    let bytes = 0
    for (const [member, value] of values)
      bytes += member.length + (typeof value === 'string' ? value.length + '["",""],'.length : '"",'.length)
    draft.requireRoom(bytes)
    if (values.size === 0) draft.apply(DELETE)
    else draft.replace(encodeCollection(type, values))
    return outcome
  }

  private constructor(before: Collection<Value>) {
    this.before = before
  }

  get(member: string): Value | undefined {
    return (this.#copy ?? this.before.values).get(member)
  }

  /** Returns whether the member is new. */
  set(member: string, value: Value): boolean {
    const isNew = this.get(member) === undefined
    this.#changed().set(member, value)
    return isNew
  }

  /** Returns how many of the members existed. */
  delete(members: readonly string[]): number {
    return members.filter((member) => this.get(member) !== undefined && this.#changed().delete(member)).length
  }

  #changed(): Map<string, Value> {
    return (this.#copy ??= new Map(this.before.values))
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
    return onKey(words, [GET], (result) => {
      const { members, values } = collectionIn(type, result)
      if (members.length === 0) return ['0', []]
      const { glob, type: wanted } = scanOptionsOf(words.slice(3))
      if (wanted !== null) throw SYNTAX
      const found = members.filter((member) => glob.matches(bytesOf(member)))
      const texts = textOf ? found.flatMap((member) => [member, textOf(values.get(member) as Value)]) : found
      return ['0', texts.map(bulkOf)]
    })
  })
}
