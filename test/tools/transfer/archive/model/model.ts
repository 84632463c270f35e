// The model: the states that the cluster has had, the writes between them, and the state that each point must hold.
//
// A state is read from the node after each write, because other tests check the store. No two writes have the same
// time, and a state keeps its values after they have expired.

export type Mode = 'siblings' | 'lww' | 'atomic' | 'counter' | 'set' | 'map'

export interface Settings {
  readonly conflict: Mode
  readonly [name: string]: unknown
}

export interface Value {
  /** For a counter, its sum. For a set or a map, a JSON object with sorted names. */
  readonly text: string
  /** Infinity if the value never expires. */
  readonly expiresAtMs: number
}

/** A key's siblings, in no particular order. */
export type Values = readonly Value[]

export interface BucketState {
  readonly isConfigured: boolean
  readonly settings: Settings
  readonly keys: ReadonlyMap<string, Values>
}

/** The buckets that exist. */
export type State = ReadonlyMap<string, BucketState>

export interface Place {
  readonly bucket: string
  readonly key: string
}

/** The application, or one run of a command. */
export interface Author {
  /** For an undo, this names a bucket's two points. */
  stretch?: (bucket: string) => string
  /** For an undo, whether its flags choose the key. */
  chooses?: (place: Place) => boolean
}

export interface Write {
  readonly author: Author
  readonly atMs: number
  readonly before: State
  readonly after: State
  /** What was written, even if it has not changed. One without a key stands for a whole bucket. */
  readonly targets: readonly { readonly bucket: string; readonly key?: string; readonly isTouch?: boolean }[]
  /** When a command last read keys before this write. */
  readonly readAtMs?: number | undefined
}

/** The model has true times. The clock of a command that began then was `skewMs` ahead. */
export interface Moment {
  readonly startedAtMs: number
  readonly skewMs: number
}

export interface Reading extends Moment {
  readonly endedAtMs: number
  readonly state: State
}

export interface Point extends Reading {
  readonly file: string
  readonly isDaily: boolean
  /** For each bucket that it repeats, the start of the last point that read it, or null if none did. */
  readonly repeats: ReadonlyMap<string, number | null>
}

export class Model {
  readonly writes: Write[] = []
  /** The points that the archive has now. */
  points: Point[] = []
  /** Those and the ones that it has dropped. */
  readonly pointsEver: Point[] = []
  /** The files in the archive that belong to no point, and when each appeared. */
  readonly otherFiles: Map<string, Moment> = new Map()
  /** When the commands' clock last jumped. */
  jumpedAtMs = 0
  /** The runs of `undo` that were allowed to write. */
  readonly undos: Author[] = []

  get state(): State {
    return this.stateAt(Infinity)
  }

  /** The state after all writes before that time. */
  stateAt(timeMs: number): State {
    return this.writes.findLast(({ atMs }) => atMs < timeMs)?.after ?? new Map()
  }

  writesBetween(fromMs: number, toMs: number): Write[] {
    return this.writes.filter(({ atMs }) => atMs > fromMs && atMs < toMs)
  }
}

/** The key's values in the state that are still live at `nowMs`. */
export function valuesOf(state: State, { bucket, key }: Place, nowMs: number): Values {
  return liveAt(nowMs, state.get(bucket)?.keys.get(key) ?? [])
}

export function liveAt(nowMs: number, values: Values): Values {
  return values.filter(({ expiresAtMs }) => expiresAtMs > nowMs)
}

/** The keys in which two states differ by more than the expiry of values until `nowMs`. */
export function differences(one: State, other: State, nowMs: number): Place[] {
  const keysOf = (bucket: string): string[] =>
    [one, other].flatMap((state) => [...(state.get(bucket)?.keys.keys() ?? [])])
  return [...new Set([...one.keys(), ...other.keys()])]
    .flatMap((bucket) => [...new Set(keysOf(bucket))].map((key) => ({ bucket, key })))
    .filter((place) => !areSame(valuesOf(one, place, nowMs), valuesOf(other, place, nowMs)))
}

export function reaches({ targets }: Write, place: Place): boolean {
  return targets.some(({ bucket, key = place.key }) => bucket === place.bucket && key === place.key)
}

/** Siblings may be equal, so each of `others` takes away one value at most. */
export function without(values: Values, others: Values): Values {
  const rest = [...values]
  for (const other of others) {
    const at = rest.findIndex(({ text, expiresAtMs }) => text === other.text && expiresAtMs === other.expiresAtMs)
    if (at >= 0) rest.splice(at, 1)
  }
  return rest
}

export function areAmong(values: Values, others: Values): boolean {
  return without(values, others).length === 0
}

export function areSame(values: Values, others: Values): boolean {
  return values.length === others.length && areAmong(values, others)
}

/** The number in a counter or an account. */
export function amountOf([value]: Values): number {
  return Number(value?.text ?? 0)
}

export function isDataType(mode: Mode | undefined): boolean {
  return mode === 'counter' || mode === 'set' || mode === 'map'
}

interface ExportedValue {
  readonly text?: string
  readonly contentType?: string
  readonly expiresAt?: string | null
}

/** A key as listings, backups and `history` print it. */
export interface Line extends ExportedValue {
  readonly key: string
  readonly siblings?: readonly ExportedValue[]
  readonly deleted?: true
}

export function valuesIn(line: Line): Values {
  return (line.deleted ? [] : (line.siblings ?? [line])).map((value) => ({
    text: textOf(value),
    expiresAtMs: value.expiresAt ? Date.parse(value.expiresAt) : Infinity,
  }))
}

function textOf({ text = '', contentType = '' }: ExportedValue): string {
  if (!contentType.includes('quorate-type=')) return text
  const { value } = JSON.parse(text) as { value: number | string[] | object }
  if (typeof value === 'number') return String(value)
  const entries = Array.isArray(value)
    ? value.map((element: string) => [element, true] as const)
    : Object.entries(value)
  return JSON.stringify(Object.fromEntries(entries.toSorted(([a], [b]) => a.localeCompare(b))))
}
