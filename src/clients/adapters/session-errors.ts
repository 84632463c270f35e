// Makes the client's errors fit for a web framework, which logs an error and answers the visitor with its `status`.
//
// The client names the key of a failed call, and here the key is a session id, which is a secret. A node's 4xx is about
// the application's token or bucket, so it must not reach a visitor. Calls for several sessions can share one error,
// so errors are copied and never changed.

import { shown } from '../client/arguments.ts'
import { QuorateError } from '../client/errors/errors.ts'

const MASK = '[session id]'
/** A shorter id could be part of any word, so it is masked only where it is quoted. */
const UNQUOTED_LENGTH_MIN = 6
/** Programs decide by these fields, which never come from an id. */
const KEPT_FIELDS: readonly PropertyKey[] = ['name', 'code', 'outcome']
/** These can hold the ids of other sessions: a listing's cursor encodes a key, and undici's errors carry responses. */
const DROPPED_FIELDS: readonly PropertyKey[] = ['cursor', 'data', 'body']

export function withServerStatus(error: unknown): unknown {
  if (!(error instanceof QuorateError) || error.status === undefined || error.status >= 500) return error
  return copyOf(error, [['status', 500]])
}

/** Settles like `work`, but its error does not hold `id`, which is null for a listing. */
export function hidingId<Result>(id: string | null, work: Promise<Result>): Promise<Result> {
  return work.catch((error: unknown) => {
    throw masked(error, spellingsOf(id), [])
  })
}

function spellingsOf(id: unknown): string[] {
  // The client quotes whatever it gets in place of a string, such as a session or a list of ids.
  if (typeof id !== 'string') return id ? [shown(id)] : []
  const quoted = [shown(id), JSON.stringify(id)]
  return id.length < UNQUOTED_LENGTH_MIN ? quoted : [...quoted, encodeURIComponent(id.toWellFormed()), id]
}

/** Returns `value` itself if it has nothing to hide. Drops cycles, and objects such as buffers and sockets. */
function masked(value: unknown, spellings: readonly string[], parents: readonly object[]): unknown {
  if (typeof value === 'string') return spellings.reduce((text, spelling) => text.replaceAll(spelling, MASK), value)
  if (typeof value !== 'object' || value === null) return value
  if (parents.includes(value) || !(isError(value) || Array.isArray(value) || isPlain(value))) return undefined
  const changes = fieldsOf(value).flatMap(([name, field]): Field[] => {
    if (DROPPED_FIELDS.includes(name)) return [[name, undefined]]
    const safe = KEPT_FIELDS.includes(name) ? field : masked(field, spellings, [...parents, value])
    return Object.is(safe, field) ? [] : [[name, safe]]
  })
  return changes.length === 0 ? value : copyOf(value, changes)
}

type Field = readonly [name: PropertyKey, value: unknown]

function fieldsOf(object: object): Field[] {
  // A `DOMException` inherits these as getters, which would throw on a copy.
  const inherited = isError(object) ? ['name', 'message', 'code'].filter((name) => name in object) : []
  return [...new Set([...Reflect.ownKeys(object), ...inherited])].map((name) => [name, Reflect.get(object, name)])
}

function copyOf(original: object, changes: readonly Field[]): object {
  const copy = isError(original) ? new Error() : Array.isArray(original) ? [] : {}
  Reflect.setPrototypeOf(copy, Reflect.getPrototypeOf(original))
  for (const [name, value] of new Map([...fieldsOf(original), ...changes])) {
    const { enumerable = false, configurable = true } = Object.getOwnPropertyDescriptor(original, name) ?? {}
    Object.defineProperty(copy, name, { value, enumerable, configurable, writable: true })
  }
  return copy
}

// Under Jest, Node's own errors and objects come from another realm.
function isError(value: object): boolean {
  return value instanceof Error || Error.isError(value)
}

function isPlain(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value)
  return prototype === null || Reflect.getPrototypeOf(prototype) === null
}
