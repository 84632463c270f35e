// What the readers of all formats produce, and how they fail.

import { UsageError } from '../../command/exit-status.ts'

/** One JSON value, or one row of a table as a JSON object. */
export interface Item {
  readonly type: 'item'
  /** The line on which the item starts, counted from 1. */
  readonly line: number
  /** Valid JSON in UTF-8, as it is written in the input. */
  readonly bytes: Buffer
  /** The parsed `bytes`. Its numbers may be rounded, so they are never stored or used in a key. */
  readonly value: unknown
  /** The key, if the format determines it: a member's name, or a row's cell in the `key` column. */
  readonly key?: string
  /** Rows are always stored whole, whatever their columns are called. */
  readonly isRow?: boolean
}

/** A part of the input that cannot be read. The reader goes on after it. */
export interface BadItem {
  readonly type: 'bad'
  readonly line: number
  readonly reason: string
}

/** Tells the user how the input was interpreted. */
export type Notify = (notice: string) => void

/** The greatest `--value-bytes-max` that a node accepts. */
export const VALUE_BYTES_MAX: number = 16 * 1024 * 1024

export const TOO_LARGE = 'it is too large: no node takes a value of more than 16 MiB'

export const NOT_DECODABLE =
  'it is not valid UTF-8, or not valid in the encoding that was given; name the encoding of the file, as in --encoding windows-1252'

/** The names of fields that probably identify an item, best first. They are only used to suggest a `--key-field`. */
export const ID_FIELDS: readonly RegExp[] = [
  /^\s*key\s*$/i,
  /^_?id$/i,
  /^(uu|gu)id$/i,
  /[a-z](_id|Id|ID)$/,
  /^(code|slug|sku|email|name)$/i,
]

/** The error for an input that cannot be read any further. The items before that point are valid. */
export class BrokenInput extends Error {}

/** Returns the error for an input that is ambiguous, or needs another option. It is thrown before the first item. */
export function needsOption(message: string): UsageError {
  return new UsageError(message)
}
