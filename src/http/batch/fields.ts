// Reads the fields of one operation of a batch into the requests of `KvService`. An option is spelled as in its header,
// or as a number or boolean, and the batch's own headers supply what is absent. A field that is null counts as absent,
// except for `ttl`. Every function throws a `Refusal` that names the field.

import type { IncomingHttpHeaders } from 'node:http'
import type { Content } from '../../core/causality/version.ts'
import type { DeleteRequest, KeyRequest, PutRequest, TouchRequest } from '../../service/requests.ts'
import { ENTITY_TAGS_WANTED, parseEntityTags } from '../conditions.ts'
import { Refusal } from '../problems.ts'
import {
  EXPECT_CONFLICT,
  LEASE,
  type Option,
  R,
  readPrecondition,
  RESOLVE,
  RETRY_AGE,
  SLOPPY,
  TIMEOUT,
  TTL,
  W,
} from '../request-headers.ts'
import { quoted } from '../wording.ts'

export type Fields = Readonly<Record<string, unknown>>

/** The defaults for each operation, from the batch's headers and query parameters. */
export interface Defaults {
  readonly request: Omit<KeyRequest, 'bucket' | 'key'>
  readonly ttlMs: number | null | undefined
  readonly idempotencyKey: string | undefined
  readonly retryAgeMs: number | undefined
  readonly meta: Content['meta']
  readonly resolve: 'newest' | undefined
  readonly leaseMs: number | undefined
  readonly leaseToken: string | undefined
  readonly conditions: IncomingHttpHeaders
}

/** The fields of all operations. One that does not apply to an operation has no effect on it. */
export const FIELD_NAMES: ReadonlySet<string> = new Set([
  ...['op', 'bucket', 'key', 'r', 'w', 'sloppy', 'timeout', 'explain', 'context', 'ifMatch', 'ifNoneMatch', 'resolve'],
  ...['text', 'base64', 'bytes', 'contentType', 'contentEncoding', 'meta', 'ttl', 'expiresAt', 'idempotencyKey'],
  ...['retryAge', 'by', 'add', 'set', 'remove'],
  ...['lease', 'leaseToken', 'expectConflict'],
])

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

export function badField(name: string, wanted: string, given: unknown): Refusal {
  const detail =
    given === undefined
      ? `${name} is missing; it must be ${wanted}`
      : `${name} must be ${wanted} (got ${quoted(given)})`
  return new Refusal('bad-body', detail, { fields: { property: name } })
}

function text(name: string, value: unknown): string {
  if (typeof value === 'string') return value
  throw badField(name, 'a string', value)
}

function optionalText(name: string, value: unknown): string | undefined {
  return value === undefined || value === null ? undefined : text(name, value)
}

function option<T>(
  name: string,
  { wanted, parse }: Pick<Option<T>, 'wanted' | 'parse'>,
  value: unknown,
): T | undefined {
  if (value === undefined || value === null) return undefined
  const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
  const parsed = isScalar ? parse(String(value)) : undefined
  if (parsed === undefined) throw badField(name, wanted, value)
  return parsed
}

/** Mutable, so that an operation can add its own fields without copying the request. */
export type ParsedRequest = { -readonly [K in keyof Omit<PutRequest, 'content'>]: PutRequest[K] }

export function readKeyRequest(fields: Fields, { request }: Defaults): ParsedRequest {
  return {
    principal: request.principal,
    bucket: text('bucket', fields['bucket']),
    key: text('key', fields['key']),
    caller: request.caller,
    arrivedBeforeDrain: request.arrivedBeforeDrain,
    timeoutMs: option('timeout', TIMEOUT, fields['timeout']) ?? request.timeoutMs,
    deadlineMs: request.deadlineMs,
    trace: request.trace,
    r: option('r', R, fields['r']) ?? request.r,
    w: option('w', W, fields['w']) ?? request.w,
    sloppy: option('sloppy', SLOPPY, fields['sloppy']) ?? request.sloppy,
    explain: option('explain', SLOPPY, fields['explain']) ?? request.explain,
    expectConflict: option('expectConflict', EXPECT_CONFLICT, fields['expectConflict']) ?? request.expectConflict,
    context: optionalText('context', fields['context']) ?? request.context,
  }
}

export function readLease(fields: Fields, defaults: Defaults): number | undefined {
  return option('lease', LEASE, fields['lease']) ?? defaults.leaseMs
}

export function readResolve(fields: Fields, defaults: Defaults): 'newest' | undefined {
  return option('resolve', RESOLVE, fields['resolve']) ?? defaults.resolve
}

/** `ifMatch` and `ifNoneMatch` as headers. An operation that has either does not inherit the other. */
export function readConditions(fields: Fields, defaults: Defaults): IncomingHttpHeaders {
  const match = entityTags('ifMatch', fields['ifMatch'])
  const noneMatch = entityTags('ifNoneMatch', fields['ifNoneMatch'])
  if (match === undefined && noneMatch === undefined) return defaults.conditions
  return { 'if-match': match, 'if-none-match': noneMatch }
}

/** Limits the entity tags, which are parsed again for each operation even if they come from a header. */
const TAGS_CHARS_MAX = 1024

export function readDefaultConditions(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const conditions = { 'if-match': headers['if-match'], 'if-none-match': headers['if-none-match'] }
  for (const [name, tags] of Object.entries(conditions)) {
    if (tags !== undefined && (tags.length > TAGS_CHARS_MAX || parseEntityTags(tags) === null))
      throw new Refusal('bad-header', `${name} must be ${ENTITY_TAGS_WANTED}, at most ${TAGS_CHARS_MAX} characters`)
  }
  if (headers['if-unmodified-since'] !== undefined && headers['if-match'] === undefined)
    throw new Refusal('bad-header', 'if-unmodified-since cannot guard a batch; give its operations ifMatch')
  return conditions
}

/** A single tag may lack its quotes. */
function entityTags(name: string, value: unknown): string | undefined {
  const given = optionalText(name, value)
  if (given === undefined) return undefined
  const tags = given === '*' || given === '' || given.includes('"') ? given : `"${given}"`
  if (tags.length <= TAGS_CHARS_MAX && parseEntityTags(tags) !== null) return tags
  throw badField(name, `* or entity tags as in a result's etag, at most ${TAGS_CHARS_MAX} characters`, value)
}

export function readWrite(fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders): DeleteRequest {
  const request = readKeyRequest(fields, defaults)
  request.precondition = readPrecondition(conditions)
  request.idempotencyKey = optionalText('idempotencyKey', fields['idempotencyKey']) ?? defaults.idempotencyKey
  request.retryAgeMs = option('retryAge', RETRY_AGE, fields['retryAge']) ?? defaults.retryAgeMs
  request.leaseToken = optionalText('leaseToken', fields['leaseToken']) ?? defaults.leaseToken
  return request
}

export function readWriteWithTtl(fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders): ParsedRequest {
  const request: ParsedRequest = readWrite(fields, defaults, conditions)
  request.expiresAtMs = readExpiresAt(fields['expiresAt'])
  if (request.expiresAtMs === undefined) request.ttlMs = readTtl(fields, defaults)
  else if ((fields['ttl'] ?? null) !== null) throw new Refusal('bad-body', 'send either ttl or expiresAt, not both')
  return request
}

export function readTouch(fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders): TouchRequest {
  const request = readWriteWithTtl(fields, defaults, conditions)
  if (request.ttlMs !== undefined || request.expiresAtMs !== undefined) return request
  throw new Refusal('bad-body', 'a touch needs expiresAt or ttl: a duration, or "none" to remove the expiry')
}

export function readPut(fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders): PutRequest {
  const request = readWriteWithTtl(fields, defaults, conditions)
  request.contentEncoding = optionalText('contentEncoding', fields['contentEncoding'])
  const content = {
    contentType: optionalText('contentType', fields['contentType']) || 'application/octet-stream',
    meta: readMeta(fields['meta'], defaults.meta),
    bytes: readValue(fields),
  }
  return Object.assign(request, { content })
}

/** Null: no expiry, whatever the bucket's default. */
export function readTtl(fields: Fields, defaults: Defaults): number | null | undefined {
  const { ttl } = fields
  return ttl === undefined ? defaults.ttlMs : (option('ttl', TTL, ttl) ?? null)
}

const DATE_TIME = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/i

function readExpiresAt(value: unknown): number | undefined {
  if (value === undefined || value === null) return undefined
  const ms = value instanceof Date ? value.getTime() : typeof value === 'string' ? parseDateTime(value) : value
  if (typeof ms === 'number' && Number.isFinite(ms)) return Math.ceil(ms)
  throw badField('expiresAt', 'an RFC 3339 time such as 2030-01-02T03:04:05Z, or milliseconds since 1970', value)
}

function parseDateTime(given: string): number {
  const day = DATE_TIME.exec(given)?.[1]
  // `Date` reads February 30 as a day in March.
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) ? Date.parse(given) : Number.NaN
}

/** Stores names and values as their headers would: names in lower case, values as the bytes of their UTF-8. */
function readMeta(value: unknown, inherited: Content['meta']): Content['meta'] {
  if (value === undefined || value === null) return inherited
  if (!isFields(value)) throw badField('meta', 'an object of strings', value)
  const meta = new Map<string, string>()
  for (const [given, entry] of Object.entries(value)) {
    if (typeof entry !== 'string' || !entry.isWellFormed()) throw badField('meta', 'an object of strings', entry)
    const name = given.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
    if (meta.has(name)) throw new Refusal('bad-body', `meta has ${quoted(name)} twice; its names are case-insensitive`)
    meta.set(name, Buffer.from(entry).toString('latin1'))
  }
  return [...inherited.filter(([name]) => !meta.has(name)), ...meta]
}

export function readValue(fields: Fields): Buffer {
  const [asText, base64, bytes] = [fields['text'] ?? null, fields['base64'] ?? null, fields['bytes'] ?? null]
  if (Number(asText !== null) + Number(base64 !== null) + Number(bytes !== null) !== 1)
    throw new Refusal('bad-body', 'a put needs its value in exactly one of: text, base64, bytes (MessagePack only)')
  if (bytes !== null) {
    // The copy keeps a stored value from holding on to the whole batch.
    if (bytes instanceof Uint8Array) return Buffer.from(bytes)
    throw badField('bytes', 'MessagePack binary data; in JSON, use text or base64', bytes)
  }
  if (asText !== null) {
    if (typeof asText === 'string' && asText.isWellFormed()) return Buffer.from(asText)
    throw badField('text', 'a string of valid Unicode', asText)
  }
  const encoded = text('base64', base64)
  const decoded = Buffer.from(encoded, 'base64')
  // Node's decoder skips what it does not understand, so a damaged value would be stored shorter.
  const digits = encoded.length - (encoded.endsWith('==') ? 2 : encoded.endsWith('=') ? 1 : 0)
  if (digits % 4 !== 1 && !/[^\w+/-]/.test(encoded.slice(0, digits))) return decoded
  throw badField('base64', 'base64 without line breaks', base64)
}
