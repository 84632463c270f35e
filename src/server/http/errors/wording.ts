// Repeats a client's input in an error message. Invariant: the result has no control characters, so it is safe to
// print.

import { escapeText } from '../../../support/escape-text.ts'
import { shellWord } from '../../../support/shell-word.ts'

const QUOTED_CHARS_MAX = 80

/** A scalar as JSON, cut off after `QUOTED_CHARS_MAX` characters; an array or object by its kind. */
export function quoted(value: unknown): string {
  if (Array.isArray(value)) return `an array of length ${value.length}`
  if (typeof value === 'object' && value !== null) return 'an object'
  if (typeof value !== 'string') return String(value)
  return escapeText(JSON.stringify(value.length > QUOTED_CHARS_MAX ? `${value.slice(0, QUOTED_CHARS_MAX)}…` : value))
}

/** The command that changes a bucket's setting, for a POSIX shell. */
export function bucketCommand(bucket: string, setting: string): string {
  return `quorate bucket ${bucket.startsWith('-') ? '-- ' : ''}${shellWord(bucket)} ${setting}`
}

/** A header's name with its usual capitals, such as `Quorate-TTL`. */
export function headerTitle(name: string): string {
  return name.replace(/ttl|\b\w/g, (start) => start.toUpperCase())
}

/** Advice on resolving siblings. It ends the `detail` of a list of siblings and of the error `too-many-siblings`. */
export const WAYS_OUT_OF_SIBLINGS =
  'PUT the merged value with the context of a GET in the header Quorate-Context, overwrite them all with Quorate-Context: latest, or keep new data in a bucket with conflict=lww, where the last write wins'
