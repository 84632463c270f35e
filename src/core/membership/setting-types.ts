// The types of values that bucket settings have. A type tells each interface how a value is spelled and shown.

import { REPLICAS_MAX } from '../ring/partition.ts'

export type Guard<T> = (value: unknown) => value is T

/** The limits on a new value, in the words of JSON Schema. */
interface Range {
  readonly minimum?: number
  readonly exclusiveMinimum?: number
  readonly maximum: number
}

export interface SettingType<Value = unknown> {
  readonly kind: 'flag' | 'choice' | 'level' | 'number' | 'duration' | 'size'
  /** Checks a value from a disk or a peer. It ignores `range`, so that a change of the limits leaves data readable. */
  readonly accepts: Guard<Value>
  /** The values that are spelled as a word. */
  readonly words?: readonly string[]
  readonly range?: Range
  readonly isWhole?: boolean
  /** The unit of a duration. */
  readonly unitMs?: number
}

const LEVEL_NAMES = ['one', 'quorum', 'all'] as const

/** A replica count: a number, or a name that is resolved against the effective N. */
export type Level = number | (typeof LEVEL_NAMES)[number]

const isAmount = (value: unknown): value is number => typeof value === 'number' && value >= 0

export function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 1
}

export const FLAG: SettingType<boolean> = {
  kind: 'flag',
  accepts: (value) => typeof value === 'boolean',
  words: ['true', 'false'],
}

export const FRACTION: SettingType<number> = {
  kind: 'number',
  accepts: (value): value is number => isAmount(value) && value <= 1,
  range: { minimum: 0, maximum: 1 },
}

export const REPLICAS: SettingType<number> = {
  kind: 'number',
  accepts: (value): value is number => isCount(value) && value <= REPLICAS_MAX,
  range: { minimum: 1, maximum: REPLICAS_MAX },
  isWhole: true,
}

export const LEVEL: SettingType<Level> = {
  ...REPLICAS,
  kind: 'level',
  accepts: (value): value is Level =>
    typeof value === 'number' ? Number.isInteger(value) && value >= 1 : LEVEL_NAMES.some((name) => name === value),
  words: LEVEL_NAMES,
}

export function choice<const Word extends string>(words: readonly Word[]): SettingType<Word> {
  return { kind: 'choice', accepts: (value): value is Word => words.some((word) => word === value), words }
}

export function seconds(maximum: number, lowest: Omit<Range, 'maximum'> = { minimum: 0 }): SettingType<number> {
  return { kind: 'duration', accepts: isAmount, range: { ...lowest, maximum }, unitMs: 1000 }
}

export function milliseconds(maximum: number): SettingType<number> {
  return { kind: 'duration', accepts: isAmount, range: { minimum: 0, maximum }, isWhole: true, unitMs: 1 }
}

export function bytes(minimum: number): SettingType<number> {
  return { kind: 'size', accepts: isAmount, range: { minimum, maximum: Number.MAX_SAFE_INTEGER }, isWhole: true }
}

/** Adds null, which users may spell `none`. */
export function orNone<Value>(type: SettingType<Value>): SettingType<Value | null> {
  return { ...type, accepts: (value): value is Value | null => value === null || type.accepts(value) }
}
