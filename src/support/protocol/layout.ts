// The two ways to describe a message for `message-table.ts`. All checks are those of `fields.ts`.
//
// A `Layout` lists the fields of a message. The message's type follows from it, and two loops map any such message to a
// positional array and back. V8 cannot specialize a loop that sees every message's shape, so the messages that each
// client operation causes have an interface and a `Format` instead: a pair of functions that see one shape.

import {
  amount,
  arrayOf,
  binary,
  boolean,
  bucket,
  exactly,
  type Fields,
  hash,
  integer,
  key,
  KEY_BYTES_MAX,
  label,
  listAt,
  NAME_BYTES_MAX,
  text,
  enumValue,
} from './fields.ts'

export interface Format<T> {
  /** Appends the message's fields. Throws `protocol` if `parse` would reject a value that a client may have chosen. */
  readonly pack: (message: T, to: unknown[]) => void
  /** Reads the fields from `at` to the end of the array. */
  readonly parse: (fields: Fields, at: number) => T
}

/** How a value is written to one slot of an array, and how it is checked and read back. */
export interface Field<T> {
  readonly parse: (fields: Fields, at: number) => T
  /** If absent, the value is written unchanged, and `parse` checks it. */
  readonly pack?: (value: T) => unknown
  /**
   * Only for trailing fields. An optional field is left out unless its value is truthy. If a later field is
   * present, it is sent as null instead.
   */
  readonly optional?: { readonly isPresent: (fields: Fields, at: number) => boolean; readonly otherwise?: T }
}

/** Fields by their names. The order of the keys is the order on the wire. */
export type Layout = Readonly<Record<string, Pick<Field<unknown>, 'parse'>>>

/** The type of a field's values. */
export type ValueOf<F> = F extends Pick<Field<infer T>, 'parse'> ? T : never

type Values<L> = { readonly [Name in keyof L]: ValueOf<L[Name]> }
type OptionalNames<L> = { [Name in keyof L]: undefined extends ValueOf<L[Name]> ? Name : never }[keyof L]
/** Merges an intersection into one object type, which is easier to read in the compiler's messages. */
type Merged<T> = { [Name in keyof T]: T[Name] } & {}

/** The object that a layout describes. It may leave out the fields that are `optional`. */
export type ObjectOf<L> = Merged<Omit<Values<L>, OptionalNames<L>> & Partial<Pick<Values<L>, OptionalNames<L>>>>

/** The message that a layout or a format describes. */
export type Message<Type, Description> =
  Description extends Format<infer T> ? T : Merged<{ readonly type: Type } & ObjectOf<Description>>

type Slots = readonly Slot[]

/** Every slot has the same shape, which keeps the two loops fast. */
interface Slot {
  readonly name: string
  readonly parse: Field<unknown>['parse']
  readonly pack: Field<unknown>['pack']
  readonly optional: Field<unknown>['optional']
}

export const BOOLEAN: Field<boolean> = { parse: boolean }
export const INTEGER: Field<number> = { parse: integer }
export const SAFE_INTEGER: Field<number> = { parse: (fields, at) => integer(fields, at, Number.MAX_SAFE_INTEGER) }
export const AMOUNT: Field<number> = { parse: amount }
export const HASH: Field<string> = { parse: hash }
export const BUCKET: Field<string> = { parse: bucket }
export const KEY: Field<string> = { parse: key }
export const KEY_OR_EMPTY: Field<string> = textOf(KEY_BYTES_MAX)
export const LABEL: Field<string> = { parse: label }
export const NAME: Field<string> = textOf(NAME_BYTES_MAX, 1)
export const BINARY: Field<Uint8Array> = { parse: binary }
export const OPTIONAL_BINARY: Field<Uint8Array | undefined> = optional(BINARY)
export const OPTIONAL_FLAG: Field<boolean> = {
  parse: boolean,
  optional: { isPresent: (fields, at) => fields[at] === true, otherwise: false },
}

export function textOf(bytesMax: number, bytesMin: number = 0): Field<string> {
  return { parse: (fields, at) => text(fields, at, bytesMax, bytesMin) }
}

export function oneOf<const Name extends string | number>(names: readonly Name[]): Field<Name> {
  return { parse: (fields, at) => enumValue(fields, at, names), pack: (name) => integer([names.indexOf(name)], 0) }
}

export function nullable<T>({ parse, pack }: Field<T>): Field<T | null> {
  return {
    parse: (fields, at) => (fields[at] === null ? null : parse(fields, at)),
    ...(pack && { pack: (value) => (value === null ? null : pack(value)) }),
  }
}

export function optional<T>(field: Field<T>): Field<T | undefined> {
  return { ...(field as Field<T | undefined>), optional: { isPresent: (fields, at) => fields.length === at + 1 } }
}

export function listOf<T>({ parse, pack }: Field<T>): Field<readonly T[]> {
  return {
    parse: (fields, at) => listAt(fields, at, parse),
    ...(pack && { pack: (list) => list.map((value) => pack(value)) }),
  }
}

/** An object as a nested positional array. */
export function tuple<L extends Layout>(layout: L): Field<ObjectOf<L>> {
  return nestedArray(layout)
}

/** Like `tuple`, for a type that another module declares. The layout must have a field for each of its properties. */
export function tupleFor<T extends object>(layout: { readonly [Name in keyof Required<T>]: Field<T[Name]> }): Field<T> {
  return nestedArray(layout)
}

function nestedArray<T>(layout: object): Field<T> {
  const slots = slotsOf(layout)
  return {
    parse: (fields, at) => parseFields(slots, arrayOf(fields, at), 0, {}) as T,
    pack: (value) => packFields(slots, value as object, []),
  }
}

/** `description` is the layout of a message of this type, or already its format. */
export function formatOf<T>(type: string, description: object): Format<T> {
  if ('parse' in description) return description as Format<T>
  const slots = slotsOf(description)
  return {
    pack: (message, to) => packFields(slots, message as object, to),
    parse: (fields, at) => parseFields(slots, fields, at, { type }) as T,
  }
}

function slotsOf(layout: object): Slots {
  const fields = Object.entries(layout as Readonly<Record<string, Field<unknown>>>)
  return fields.map(([name, { parse, pack, optional }]) => ({ name, parse, pack, optional }))
}

function packFields(slots: Slots, source: object, target: unknown[]): readonly unknown[] {
  let omitted = 0
  for (const { name, parse, pack, optional } of slots) {
    const value = (source as Record<string, unknown>)[name]
    if (!value && optional) omitted++
    else {
      for (; omitted > 0; omitted--) target.push(null)
      if (pack) target.push(pack(value))
      else parse(target, target.push(value) - 1)
    }
  }
  return target
}

/** Reads the fields from `first` to the end of the array into `target`. */
function parseFields(slots: Slots, fields: Fields, first: number, target: Record<string, unknown>): object {
  let end = first + slots.length
  while (end > first && slots[end - first - 1]?.optional?.isPresent(fields, end - 1) === false) end--
  exactly(fields, end)
  let at = first
  for (const { name, parse, optional } of slots) {
    const isOmitted = at >= end || (optional !== undefined && at < end - 1 && fields[at] === null)
    const value = isOmitted ? optional?.otherwise : parse(fields, at)
    at++
    if (value !== undefined) target[name] = value
  }
  return target
}

export type Formats<Request, Reply> = { readonly request: Format<Request>; readonly reply: Format<Reply> }
