// Reads the headers of a request, and the query parameters that stand for them, into the options of an operation.
// Whatever is malformed is a 400 before anything is tried.

import type { IncomingHttpHeaders } from 'node:http'
import type { Precondition } from '../coordinator/operations.ts'
import { CONFLICT_MODES, type ConflictMode } from '../core/causality/merge-policy.ts'
import type { Level } from '../core/membership/bucket-settings.ts'
import { IDEMPOTENCY_KEY_MAX, LEASE_MS_MAX, OPERATION_TIMEOUT_MS_MAX, TTL_SECONDS_MAX } from '../service/limits.ts'
import type { FeedRequest } from '../service/requests.ts'
import { isShard, SHARD_WANTED } from '../service/watchers.ts'
import { traceOf } from '../telemetry/trace-context.ts'
import { ENTITY_TAGS_WANTED, parseEntityTags } from './conditions.ts'
import { type HeaderName, matchesSchema, type OptionName } from './header-schemas.ts'
import { WAIT_MS_MAX } from './limits.ts'
import { BOOLEAN_SPELLINGS, parseBoolean, parseDurationMs, parseLevel } from './option-values.ts'
import { Refusal } from './problems.ts'
import { parseSfString } from './structured-fields.ts'
import { quoted } from './wording.ts'

const META_PREFIX = 'quorate-meta-'

export type OptionQuery = Readonly<Partial<Record<OptionName, string | undefined>>>

const NO_QUERY: OptionQuery = {}

function badHeader(name: HeaderName, wanted: string, given: unknown): Refusal {
  return new Refusal('bad-header', `${name} must be ${wanted} (got ${quoted(given)})`, { fields: { header: name } })
}

export interface Option<T> {
  readonly parameter: OptionName
  readonly header: HeaderName
  /** The valid values, worded to follow "must be" in an error message. */
  readonly wanted: string
  /** Returns undefined if the text is malformed or out of range. */
  readonly parse: (text: string) => T | undefined
}

function readHeader<T>(option: Omit<Option<T>, 'parameter'>, headers: IncomingHttpHeaders): T | undefined {
  const text = headers[option.header]
  if (text === undefined) return undefined
  const value = option.parse(String(text))
  if (value === undefined) throw badHeader(option.header, option.wanted, text)
  return value
}

/** Undefined if neither the header nor the query parameter is given. */
function readOption<T>(option: Option<T>, headers: IncomingHttpHeaders, query: OptionQuery): T | undefined {
  const { parameter, header, wanted, parse } = option
  const value = readHeader(option, headers)
  const inQuery = query[parameter]
  if (inQuery === undefined) return value
  const fromQuery = parse(inQuery)
  if (fromQuery !== undefined && (value === undefined || value === fromQuery)) return fromQuery
  const detail =
    fromQuery === undefined
      ? `${parameter} must be ${wanted} (got ${quoted(inQuery)})`
      : `the query parameter ${parameter} (${quoted(inQuery)}) contradicts the header ${header} (${quoted(headers[header])}); send only one of them`
  throw new Refusal('bad-query', detail, { fields: { parameter } })
}

const LEVEL = { wanted: 'a number of replicas from 1 to N, or one of: one, quorum, all', parse: parseLevel }
export const R: Option<Level> = { parameter: 'r', header: 'quorate-r', ...LEVEL }
export const W: Option<Level> = { parameter: 'w', header: 'quorate-w', ...LEVEL }

export function readLevel(
  headers: IncomingHttpHeaders,
  name: 'quorate-r' | 'quorate-w',
  query: OptionQuery = NO_QUERY,
): Level | undefined {
  const option = name === 'quorate-r' ? R : W
  const level = readOption(option, headers, query)
  if (typeof level === 'number' && level < 1)
    throw new Refusal('bad-quorum', `${option.parameter} must be at least 1 replica (got ${level})`)
  return level
}

function durationUpTo(text: string, bareUnitMs: number, maxMs: number): number | undefined {
  const ms = parseDurationMs(text, bareUnitMs)
  return ms !== undefined && ms >= 1 && ms <= maxMs ? ms : undefined
}

export const TIMEOUT: Option<number> = {
  parameter: 'timeout',
  header: 'quorate-timeout',
  wanted: `from 1 to ${OPERATION_TIMEOUT_MS_MAX} milliseconds, as a number or with a unit such as 500ms or 2s`,
  parse: (text) => durationUpTo(text, 1, OPERATION_TIMEOUT_MS_MAX),
}

export function readTimeoutMs(headers: IncomingHttpHeaders, query: OptionQuery = NO_QUERY): number | undefined {
  return readOption(TIMEOUT, headers, query)
}

export function readDeadlineMs(headers: IncomingHttpHeaders): number | undefined {
  const text = headers['quorate-deadline']
  if (text === undefined) return undefined
  if (typeof text === 'string' && matchesSchema('quorate-deadline', text)) return Number(text)
  throw badHeader('quorate-deadline', 'a whole number of milliseconds since 1970', text)
}

export const RETRY_AGE: Omit<Option<number>, 'parameter'> = {
  header: 'quorate-retry-age',
  wanted: 'the milliseconds since the first attempt, as a number or with a unit such as 2s',
  parse: (text) => (text === '0' ? 0 : durationUpTo(text, 1, TTL_SECONDS_MAX * 1000)),
}

export function readRetryAgeMs(headers: IncomingHttpHeaders): number | undefined {
  return readHeader(RETRY_AGE, headers)
}

/** Adds the time that a retry waited on this node to its age, since its key may have forgotten the write meanwhile. */
export function ageRetry(request: { readonly key: string; retryAgeMs?: number | undefined }, waitedMs: number): void {
  if (request.retryAgeMs)
    request.retryAgeMs = Math.min(request.retryAgeMs + Math.ceil(waitedMs), TTL_SECONDS_MAX * 1000)
}

export const SLOPPY: Option<boolean> = {
  parameter: 'sloppy',
  header: 'quorate-sloppy',
  wanted: `one of: ${BOOLEAN_SPELLINGS}`,
  parse: parseBoolean,
}

export function readSloppy(headers: IncomingHttpHeaders, query: OptionQuery = NO_QUERY): boolean | undefined {
  return readOption(SLOPPY, headers, query)
}

export const TTL: Option<number | null> = {
  parameter: 'ttl',
  header: 'quorate-ttl',
  wanted: `from 0.001 to ${TTL_SECONDS_MAX} seconds, as a number or with a unit such as 500ms, 60s, 5m, 1h or 7d, or none for no expiry`,
  parse: (text) => (text.toLowerCase() === 'none' ? null : durationUpTo(text, 1000, TTL_SECONDS_MAX * 1000)),
}

/** Null: no expiry, whatever the bucket's default. */
export function readTtlMs(headers: IncomingHttpHeaders, query: OptionQuery = NO_QUERY): number | null | undefined {
  return readOption(TTL, headers, query)
}

export const LEASE: Omit<Option<number>, 'parameter'> = {
  header: 'quorate-lease',
  wanted: `from 0.001 to ${LEASE_MS_MAX / 1000} seconds, as a number or with a unit such as 500ms or 10s`,
  parse: (text) => durationUpTo(text, 1000, LEASE_MS_MAX),
}

export function readLeaseMs(headers: IncomingHttpHeaders): number | undefined {
  return readHeader(LEASE, headers)
}

export const EXPECT_CONFLICT: Omit<Option<ConflictMode>, 'parameter'> = {
  header: 'quorate-expect-conflict',
  wanted: `one of: ${CONFLICT_MODES.join(', ')}`,
  parse: (text) => CONFLICT_MODES.find((mode) => mode === text.toLowerCase()),
}

export function readExpectConflict(headers: IncomingHttpHeaders): ConflictMode | undefined {
  return readHeader(EXPECT_CONFLICT, headers)
}

/** The service verifies the token. */
export function readLeaseToken(headers: IncomingHttpHeaders): string | undefined {
  return headers['quorate-lease-token']?.toString()
}

export const RESOLVE: Option<'newest'> = {
  parameter: 'resolve',
  header: 'quorate-resolve',
  wanted: 'newest',
  parse: (text) => (text.toLowerCase() === 'newest' ? 'newest' : undefined),
}

export function readResolve(headers: IncomingHttpHeaders, query: OptionQuery = NO_QUERY): 'newest' | undefined {
  return readOption(RESOLVE, headers, query)
}

/** The event id, and the value of `after`, of a key without a live value. */
export const NO_VALUE = 'none'

/** Returns an unquoted ETag, or `NO_VALUE`. Last-Event-ID overrides the query, which a reconnecting client repeats. */
export function readAfter(headers: IncomingHttpHeaders, inQuery: string | undefined): string | undefined {
  const inHeader = headers['last-event-id']?.toString() || undefined
  const text = inHeader ?? inQuery
  if (text === undefined) return undefined
  const [, inQuotes, bare] = /^(?:(?:W\/)?"([!#-~]+)"|([!#-~]+))$/.exec(text) ?? []
  if (inQuotes !== undefined || bare !== undefined) return inQuotes ?? bare
  const [code, name] =
    inHeader === undefined ? (['bad-query', 'after'] as const) : (['bad-header', 'last-event-id'] as const)
  throw new Refusal(code, `${name} must be one ETag, or ${NO_VALUE} for a key without a value (got ${quoted(text)})`)
}

export function readWaitMs(given: string | number | undefined, code: 'bad-query' | 'bad-body'): number | undefined {
  if (given === undefined) return undefined
  const ms = typeof given === 'number' ? Math.round(given * 1000) : parseDurationMs(given, 1000)
  if (ms !== undefined && ms >= 0 && ms <= WAIT_MS_MAX) return ms
  const wanted = `from 0 to ${WAIT_MS_MAX / 1000} seconds, as a number or with a unit such as 500ms or 30s`
  throw new Refusal(code, `wait must be ${wanted} (got ${quoted(given)})`)
}

export function readShard(text: string | undefined, code: 'bad-query' | 'bad-body'): FeedRequest['shard'] {
  if (text === undefined) return undefined
  const [, index, count] = /^(\d{1,9})\/(\d{1,9})$/.exec(text) ?? []
  const shard = { index: Number(index), count: Number(count) }
  if (isShard(shard)) return shard
  throw new Refusal(code, `shard must be ${SHARD_WANTED} (got ${quoted(text)})`)
}

/** For a boolean that is only a header or only a query parameter. Absent is false. */
export function readFlag(name: string, text: unknown, code: 'bad-header' | 'bad-query'): boolean {
  if (text === undefined) return false
  const value = typeof text === 'string' ? parseBoolean(text) : undefined
  if (value === undefined) throw new Refusal(code, `${name} must be one of: ${BOOLEAN_SPELLINGS} (got ${quoted(text)})`)
  return value
}

/**
 * Returns a context token or `latest`. The syntax is not checked here: the service verifies the token's seal, which
 * covers every character.
 */
export function readContextToken(headers: IncomingHttpHeaders): string | undefined {
  return headers['quorate-context']?.toString()
}

export function readIdempotencyKey(headers: IncomingHttpHeaders): string | undefined {
  const text = headers['idempotency-key']
  if (text === undefined) return undefined
  const isWellFormed = typeof text === 'string' && matchesSchema('idempotency-key', text)
  const key = !isWellFormed ? null : text.startsWith('"') ? parseSfString(text) : text
  if (key !== null && key.length <= IDEMPOTENCY_KEY_MAX) return key
  const wanted = `1 to ${IDEMPOTENCY_KEY_MAX} printable ASCII characters, in double quotes if they include a space, comma, quote or backslash`
  throw badHeader('idempotency-key', wanted, text)
}

export function readPrecondition(headers: IncomingHttpHeaders): Precondition | undefined {
  // Beside If-Match the date is to be ignored (RFC 9110, section 13.1.4).
  if (headers['if-unmodified-since'] !== undefined && headers['if-match'] === undefined) {
    // Ignoring a precondition of a write would break the promise that the client relies on.
    throw new Refusal(
      'bad-header',
      'if-unmodified-since cannot guard a write, because dates are too coarse; use If-Match',
    )
  }
  const match = headers['if-match']
  const noneMatch = headers['if-none-match']
  if (noneMatch !== undefined && noneMatch.trim() !== '*') throw badHeader('if-none-match', '* on a write', noneMatch)
  if (match === undefined) return noneMatch === undefined ? undefined : { type: 'none' }
  const tags = parseEntityTags(match)
  if (tags === null) throw badHeader('if-match', ENTITY_TAGS_WANTED, match)
  // If-Match and `If-None-Match: *` can never both hold, so return a condition that always fails.
  if (noneMatch !== undefined) return { type: 'match', etags: [] }
  return { type: 'match', etags: tags === '*' ? '*' : tags.filter((t) => !t.weak).map((t) => t.tag) }
}

/** Other preferences are ignored, as RFC 7240 requires. */
export function prefersRepresentation(headers: IncomingHttpHeaders): boolean {
  const { prefer } = headers
  if (prefer === undefined) return false
  // Replace each quoted string by one word, keeping its text only if that is a plain token. An unterminated quote
  // matches to the end of the header, which keeps the scan linear.
  const bare = String(prefer).replace(/"((?:[^"\\]|\\.)*)("|\\?$)/g, (_, inner: string, end: string) =>
    end !== '"' ? '"' : /^\w+$/.test(inner) ? inner : '?',
  )
  if (bare.includes('"')) return false
  for (const preference of bare.split(',')) {
    const [, given, value = ''] = /^\s*return\s*(?:(=)\s*(?:(\w+)\s*)?)?(?:;|$)/i.exec(preference) ?? []
    // Only the first `return` preference counts.
    if (given !== undefined) return value.toLowerCase() === 'representation'
  }
  return false
}

/** Pairs of name, without the prefix, and value. The service checks their characters and size. */
export function readMeta(headers: IncomingHttpHeaders): readonly (readonly [string, string])[] {
  let meta: [string, string][] | null = null
  for (const name in headers) {
    // Few other headers begin with a q.
    if (name.charCodeAt(0) !== 0x71 || !name.startsWith(META_PREFIX)) continue
    const short = name.slice(META_PREFIX.length)
    const value = String(headers[name])
    if (short === '') throw new Refusal('bad-header', 'the header quorate-meta- lacks a name; send Quorate-Meta-<name>')
    meta ??= []
    meta.push([short, value])
  }
  return meta ?? NO_META
}

const NO_META: readonly (readonly [string, string])[] = []

/** W3C Trace Context; a malformed header is ignored. */
export function readTrace(headers: IncomingHttpHeaders): string | null {
  return traceOf(headers['traceparent'], headers['tracestate'])
}
