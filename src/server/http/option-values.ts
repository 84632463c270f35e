// The types of request options: their spellings and limits. Each parser returns undefined for text that it does not
// accept. A type's parser, error message and schema all come from the same limits.

import { type TSchema, Type } from 'typebox'
import { dateTimeMsOf } from '../../support/date-time.ts'
import { durationMsOf } from '../../support/duration.ts'
import { FENCE_TEXT } from '../../core/at-most-once/fence.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'

export interface OptionType<T> {
  /** The valid values, worded to follow "must be". Empty if the option's description says it all. */
  readonly wanted: string
  readonly parse: (text: string) => T | undefined
  /** The schema of the option as a field of a batch. */
  readonly schema: TSchema
  /** The schema of the option as a header or query parameter, if its value is more than text. */
  readonly parameterSchema?: TSchema | undefined
  /** What the option's header must match. */
  readonly pattern?: RegExp | undefined
}

const LEVEL_WORDS = wordsSchema(['one', 'quorum', 'all'])

export const LEVEL: OptionType<Level> = {
  wanted: 'a number of replicas from 1 to N, or one of: one, quorum, all',
  parse: parseLevel,
  // Clients that were generated from a released document have a `number` in this field.
  schema: Type.Union([Type.Number({ minimum: 1, multipleOf: 1 }), LEVEL_WORDS]),
  parameterSchema: Type.Union([Type.Integer({ minimum: 1 }), LEVEL_WORDS]),
}

export const BOOLEAN: OptionType<boolean> = {
  wanted: 'one of: ?1, ?0, true, false, 1, 0',
  parse: parseBoolean,
  schema: Type.Boolean(),
  parameterSchema: Type.Boolean(),
}

/** Parses to milliseconds. `unit` is that of a bare number. */
export function duration(
  minMs: number,
  maxMs: number,
  unit: 'seconds' | 'milliseconds',
  examples: string,
): OptionType<number> {
  const unitMs = unit === 'seconds' ? 1000 : 1
  const minimum = minMs / unitMs
  const maximum = maxMs / unitMs
  const schema = Type.Union([Type.Number({ minimum, maximum }), Type.String()])
  return {
    wanted: `from ${minimum} to ${maximum} ${unit}, as a number or with a unit such as ${examples}`,
    parse(text) {
      const ms = parseDurationMs(text, unitMs)
      return ms !== undefined && ms >= minMs && ms <= maxMs ? ms : undefined
    },
    schema,
    parameterSchema: schema,
  }
}

/** Null: no expiry, whatever the bucket's default. */
/** A duration, null for no expiry, or `keep`. */
export type Ttl = number | null | 'keep'

export function ttl({ wanted, parse, schema, parameterSchema }: OptionType<number>): OptionType<Ttl> {
  return {
    wanted: `${wanted}, or none for no expiry, or keep`,
    parse: (text) => {
      const lowered = text.toLowerCase()
      if (lowered === 'none') return null
      return lowered === 'keep' ? lowered : parse(text)
    },
    schema,
    parameterSchema,
  }
}

export function word<const Word extends string>(words: readonly Word[]): OptionType<Word> {
  return {
    wanted: `${words.length > 1 ? 'one of: ' : ''}${words.join(', ')}`,
    parse: (text) => words.find((one) => one === text.toLowerCase()),
    schema: wordsSchema(words),
    parameterSchema: wordsSchema(words),
  }
}

function wordsSchema(words: readonly string[]): TSchema {
  return Type.Unsafe<string>({ type: 'string', enum: words })
}

/** Text that is checked where it is used, by code that single requests and batches share. */
export const TEXT: OptionType<string> = { wanted: '', parse: (text) => text, schema: Type.String() }

/**
 * A context or a lease token. It is not parsed here, because the service verifies its seal, which covers every
 * character.
 */
export function token(maxLength: number): OptionType<string> {
  return { ...TEXT, schema: Type.String({ maxLength }), pattern: new RegExp(`^[A-Za-z0-9_-]{1,${maxLength}}$`) }
}

const BARE_OR_QUOTED = /^(?:[!#-+\x2d-\x5b\]-~]+|"(?:[ !#-\x5b\]-~]|\\["\\])+")$/

/** In a header, a bare word or an RFC 9651 string. */
export function quotable(maxLength: number): OptionType<string> {
  return {
    wanted: `1 to ${maxLength} printable ASCII characters, in double quotes if they include a space, comma, quote or backslash`,
    parse(text) {
      if (!BARE_OR_QUOTED.test(text)) return undefined
      const bare = text.startsWith('"') ? text.slice(1, -1).replace(/\\(["\\])/g, '$1') : text
      return bare.length <= maxLength ? bare : undefined
    },
    schema: Type.String({ minLength: 1, maxLength }),
    pattern: BARE_OR_QUOTED,
  }
}

const TIME_DIGITS = /^[0-9]{1,15}$/

export const TIME: OptionType<number> = {
  wanted: 'a whole number of milliseconds since 1970',
  parse: (text) => (TIME_DIGITS.test(text) ? Number(text) : undefined),
  schema: Type.Integer(),
  pattern: TIME_DIGITS,
}

export const COUNT: OptionType<number> = {
  ...TIME,
  wanted: 'a whole number, 0 or more',
  schema: Type.Integer({ minimum: 0 }),
}

const RFC_3339 = /^\d{4}-\d\d-\d\d[Tt]\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:[Zz]|[+-]\d\d:\d\d)$/

/** Parses to milliseconds since 1970. */
export const DATE_TIME: OptionType<number> = {
  wanted: 'an RFC 3339 time such as 2030-01-02T03:04:05Z',
  parse: (text) => (RFC_3339.test(text) ? (dateTimeMsOf(text) ?? undefined) : undefined),
  schema: Type.String(),
  pattern: RFC_3339,
}

export const FENCE: OptionType<string> = {
  wanted: 'two times in milliseconds since 1970 and 16 lower-case hex digits, separated by dots',
  parse: (text) => (FENCE_TEXT.test(text) ? text : undefined),
  schema: Type.String({ pattern: FENCE_TEXT.source }),
  pattern: FENCE_TEXT,
}

export function parseLevel(text: string): Level | undefined {
  const lower = text.toLowerCase()
  if (lower === 'one' || lower === 'quorum' || lower === 'all') return lower
  return /^-?[0-9]{1,15}$/.test(text) ? Number(text) : undefined
}

function parseBoolean(text: string): boolean | undefined {
  const lower = text.toLowerCase()
  if (lower === '?1' || lower === 'true' || lower === '1') return true
  return lower === '?0' || lower === 'false' || lower === '0' ? false : undefined
}

/**
 * Returns whole milliseconds. A number without a unit counts in `bareUnitMs`, and is not accepted if that is absent.
 */
export function parseDurationMs(text: string, bareUnitMs?: number): number | undefined {
  const ms = durationMsOf(text, bareUnitMs)
  return ms === null ? undefined : Math.round(ms)
}
