// The stored form of a session, and how concurrent saves of one session merge.
//
// Session middleware saves the whole session, so two siblings alone do not say which request changed a field, or
// whether a missing field was removed or never seen. A record therefore has a timestamp for each top-level field, which
// a save raises only for the fields that differ from the record that the request loaded. Records merge as a map of
// last-write-wins registers (Shapiro et al., 2011): the result does not depend on order or repetition.
//
// @fastify/session regenerates a session under the same id, and names the new generation in a field. Only records of
// the latest generation merge. Otherwise a request that began before a login could write into the new session.

import { isRecord } from '../client/operations.ts'

export type SessionFields = Readonly<Record<string, unknown>>

export interface SessionRecord {
  /** The session as JSON, with its `cookie`. */
  readonly session: SessionFields
  /** When each field last changed, in milliseconds since the epoch. A field that is listed only here was removed. */
  readonly changedAt: Readonly<Record<string, number>>
}

/** Stands for a destroyed session. It wins over every record. */
export interface LogoutMarker {
  readonly destroyed: true
  /** The TTL that the marker was written with. */
  readonly ttlMs: number
}

export interface StoredRecord extends SessionRecord {
  /** The session's id, if its key is a hash. */
  readonly id?: string | undefined
}

export type StoredSession = StoredRecord | LogoutMarker

/** The middleware passes on whatever the application has configured, so a field may have any type. */
interface CookieFields {
  /** In express-session, `false` also means a cookie that lasts until the browser closes. */
  readonly expires?: unknown
  readonly originalMaxAge?: unknown
}

/** A field's state in one record. `json` is undefined if the field was removed. */
interface Register {
  readonly value: unknown
  readonly json: string | undefined
  readonly changedAt: number
}

type Registers = ReadonlyMap<string, Register>

const NEVER_SET: Register = { value: undefined, json: undefined, changedAt: 0 }
export const EMPTY_RECORD: SessionRecord = { session: {}, changedAt: {} }
/** A record remembers this many removed fields, the most recent ones. */
export const REMOVALS_MAX = 128
/** express-session derives `originalMaxAge` from two clock readings, so it drifts without having been changed. */
const MAX_AGE_DRIFT_MS = 1000
/** A session without this field is in its first generation, whose name is its id. */
const GENERATION_FIELD = '__fastifySessionMetadata'

export function isMarker(stored: StoredSession): stored is LogoutMarker {
  return 'destroyed' in stored
}

export function isStoredSession(value: unknown): value is StoredSession {
  if (!isRecord(value)) return false
  if ('destroyed' in value) return value['destroyed'] === true && typeof value['ttlMs'] === 'number'
  const { session, changedAt, id = '' } = value
  const hasTimes = isRecord(changedAt) && Object.values(changedAt).every(Number.isFinite)
  return isRecord(session) && hasTimes && typeof id === 'string'
}

export function generationOf(id: string, session: SessionFields): unknown {
  const metadata = session[GENERATION_FIELD]
  return isRecord(metadata) ? metadata['generation'] : id
}

/** The first generation is stored without its name, so that saving it never counts as a regeneration. */
export function withoutFirstGeneration(id: string, session: SessionFields): SessionFields {
  const { [GENERATION_FIELD]: _metadata, ...fields } = session
  return generationOf(id, session) === id ? fields : session
}

/** The record that results from saving `session`, which was loaded as `base`. */
export function revise(base: SessionRecord, session: SessionFields, nowMs: number): SessionRecord {
  const registers = registersOf(base)
  for (const name of new Set([...registers.keys(), ...Object.keys(session)])) {
    const before = registers.get(name)
    const value = ownField(session, name)
    const json = JSON.stringify(value)
    const isSame = name === 'cookie' ? isSameCookie(before?.value, value) : before?.json === json
    // A change must win over the value that it replaces, even if this machine's clock is behind.
    const changedAt = before !== undefined && isSame ? before.changedAt : Math.max(nowMs, (before?.changedAt ?? 0) + 1)
    registers.set(name, { value, json, changedAt })
  }
  return recordOf(registers)
}

export function mergeRecords(records: readonly SessionRecord[]): SessionRecord {
  const merged = new Map<string, Register>()
  for (const registers of ofLatestGeneration(records.map(registersOf))) {
    for (const [name, register] of registers) {
      const other = merged.get(name)
      if (other === undefined || winsOver(name, register, other)) merged.set(name, register)
    }
  }
  return recordOf(merged)
}

/** How much longer the session's cookie is valid, or `defaultMs` if it has no expiry. */
export function remainingMs({ session }: SessionRecord, nowMs: number, defaultMs: number): number {
  const expiresAtMs = expiryOf(session['cookie'])
  return expiresAtMs === null ? defaultMs : expiresAtMs - nowMs
}

/** The longest TTL that a request which loaded this record would save it with. */
export function lifetimeMs(record: SessionRecord, nowMs: number, defaultMs: number): number {
  const { originalMaxAge } = cookieOf(record.session['cookie'])
  return Math.max(typeof originalMaxAge === 'number' ? originalMaxAge : 0, remainingMs(record, nowMs, defaultMs), 0)
}

function ofLatestGeneration(records: readonly Registers[]): Registers[] {
  const isLater = (one: Registers, other: Registers): boolean =>
    winsOver(GENERATION_FIELD, one.get(GENERATION_FIELD) ?? NEVER_SET, other.get(GENERATION_FIELD) ?? NEVER_SET)
  return records.filter((record) => !records.some((other) => isLater(other, record)))
}

function winsOver(name: string, register: Register, other: Register): boolean {
  if (register.changedAt !== other.changedAt) return register.changedAt > other.changedAt
  const laterMs = name === 'cookie' ? (expiryOf(register.value) ?? 0) - (expiryOf(other.value) ?? 0) : 0
  return laterMs === 0 ? (register.json ?? '') > (other.json ?? '') : laterMs > 0
}

/**
 * Every request moves the cookie's expiry forward. That is not a change, or it would undo a concurrent request that
 * set another `maxAge`.
 */
function isSameCookie(before: unknown, after: unknown): boolean {
  const old = cookieOf(before)
  const next = cookieOf(after)
  const attributes = (cookie: CookieFields): string =>
    JSON.stringify({ ...cookie, expires: undefined, originalExpires: undefined, originalMaxAge: undefined })
  if (attributes(old) !== attributes(next)) return false
  if (typeof old.originalMaxAge === 'number' && typeof next.originalMaxAge === 'number')
    return Math.abs(old.originalMaxAge - next.originalMaxAge) < MAX_AGE_DRIFT_MS
  return expiryOf(old) === expiryOf(next)
}

function cookieOf(cookie: unknown): CookieFields {
  return isRecord(cookie) ? cookie : {}
}

function expiryOf(cookie: unknown): number | null {
  const { expires } = cookieOf(cookie)
  if (!expires || (typeof expires !== 'string' && typeof expires !== 'number')) return null
  const expiresAtMs = new Date(expires).getTime()
  return Number.isNaN(expiresAtMs) ? null : expiresAtMs
}

function registersOf({ session, changedAt }: SessionRecord): Map<string, Register> {
  const registers = new Map<string, Register>()
  for (const name of new Set([...Object.keys(session), ...Object.keys(changedAt)])) {
    const value = ownField(session, name)
    registers.set(name, { value, json: JSON.stringify(value), changedAt: ownField(changedAt, name) ?? 0 })
  }
  return registers
}

function recordOf(registers: Registers): SessionRecord {
  const present = [...registers].filter(([, { json }]) => json !== undefined)
  const removed = [...registers]
    .filter(([, { json }]) => json === undefined)
    .sort(([nameA, a], [nameB, b]) => b.changedAt - a.changedAt || (nameA < nameB ? -1 : 1))
    .slice(0, REMOVALS_MAX)
  return {
    session: Object.fromEntries(present.map(([name, { value }]) => [name, value])),
    changedAt: Object.fromEntries([...present, ...removed].map(([name, { changedAt }]) => [name, changedAt])),
  }
}

/** A field may have the name of an inherited property, such as `constructor`. */
function ownField<Value>(fields: Readonly<Record<string, Value>>, name: string): Value | undefined {
  return Object.hasOwn(fields, name) ? fields[name] : undefined
}
