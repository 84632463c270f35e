// Checks the arguments that a request could not carry faithfully, or that only the client uses. Nodes check the rest.

import { inspect } from 'node:util'
import { durationMsOf } from '../../support/duration.ts'
import { HANDED_DOWN_ROWS, type OperationName, type OptionValues } from '../../support/key-options.ts'
import type { KnownErrorCode } from './errors/error-codes.ts'
import { DecodeError, InvalidRequestError } from './errors/errors.ts'
import { prefixOf } from './transport/http.ts'
import type { ClientOptions, Duration, TemporalDuration } from './api/types.ts'

export const CLIENT_OPTIONS: readonly string[] = [
  'token',
  'ca',
  'tlsName',
  'dispatcher',
  'timeout',
  'failFast',
  'discover',
  'batch',
  'contextBytesMax',
  'warnings',
]

const CLIENT_PORT_DEFAULT = 7480
const NAME_BYTES_MAX = { bucket: 255, key: 1024, prefix: 1024, start: 1024, end: 1024, delimiter: 1024 }
/** The longest delay of a Node timer. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1

export function invalid(message: string, code: KnownErrorCode = 'bad-argument', cause?: unknown): InvalidRequestError {
  return new InvalidRequestError(code, message, { cause })
}

/** Shows a caller's value in a message, escaped and shortened. */
export function shown(value: unknown): string {
  return inspect(value, { depth: 0, maxStringLength: 80, maxArrayLength: 4, breakLength: Infinity })
}

/** Names a key in a message. */
export function shownKey(bucket: string, key: string): string {
  return `${shown(key)} in bucket ${shown(bucket)}`
}

export function checkName(what: keyof typeof NAME_BYTES_MAX, name: unknown): void {
  if (typeof name !== 'string') throw invalid(`the ${what} must be a string (got ${shown(name)})`, 'bad-key')
  if ((what === 'bucket' || what === 'key') && (name === '' || name === '.' || name === '..'))
    throw invalid(`the ${what} cannot be empty, "." or ".."`, 'bad-key')
  if (!name.isWellFormed()) throw invalid(`the ${what} is not valid Unicode (got ${shown(name)})`, 'bad-key')
  const bytesMax = NAME_BYTES_MAX[what]
  if (name.length * 3 > bytesMax && Buffer.byteLength(name) > bytesMax)
    throw invalid(
      `${what === 'end' ? 'an' : 'a'} ${what} has at most ${bytesMax} bytes of UTF-8 (got ${Buffer.byteLength(name)})`,
      'key-too-long',
    )
}

/** Refuses options that are not an object or have an unknown name, because a misspelled `ttl` must not go unnoticed. */
export function checkOptions(options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null || isTemporalDuration(options))
    throw invalid(`options must be an object with any of: ${known.join(', ')} (got ${shown(options)})`)
  for (const name in options)
    if (!known.includes(name)) throw invalid(`unknown option ${shown(name)}; use any of: ${known.join(', ')}`)
}

export function checkDispatcher({ dispatcher, ca, tlsName }: ClientOptions): void {
  if (dispatcher === undefined) return
  // The message must not show the value, which may be a proxy's URL with its password.
  if (typeof dispatcher?.dispatch !== 'function')
    throw invalid(
      'dispatcher must be an undici Dispatcher, such as an Agent or a ProxyAgent; it has no method dispatch',
    )
  if (ca === undefined && tlsName === undefined) return
  const [option, theirs] = ca === undefined ? ['tlsName', 'servername'] : ['ca', 'ca']
  throw invalid(
    `${option} cannot be used with a dispatcher, which makes the connections; give it to the dispatcher, as in new Agent({ connect: { ${theirs} } }) or new ProxyAgent({ uri, requestTls: { ${theirs} } })`,
  )
}

const CALL_OPTIONS = HANDED_DOWN_ROWS.filter(({ isCallOption }) => isCallOption)

/** The names of the options that a call passes on unchanged with this operation. */
export function callOptionsOf(op: OperationName): string[] {
  return CALL_OPTIONS.filter(({ operations }) => operations.includes(op)).map(({ name }) => name)
}

/** Checks the options that calls pass on unchanged, and adds to `operation` those that apply to it. */
export function checkCallOptions(
  options: OptionValues,
  operation?: OptionValues & { readonly op: OperationName },
): void {
  for (const { name, kind, operations } of CALL_OPTIONS) {
    const value = options[name]
    if (value === undefined) continue
    if (kind === 'level') checkLevel(name, value)
    else if (kind === 'flag') checkFlag(name, value)
    else if (typeof value !== 'number') checkHeaderText(name, value)
    // A read ignores `w`, which would only keep it from sharing a request.
    if (operation === undefined || (operation.op === 'get' && name === 'w')) continue
    if (operations.includes(operation.op)) operation[name] = value
  }
}

export function checkFlag(name: string, flag: unknown): void {
  if (flag !== undefined && typeof flag !== 'boolean')
    throw invalid(`${name} must be true or false (got ${shown(flag)})`)
}

/** Refuses an optional argument of another type. */
export function checkType(name: string, value: unknown, type: 'function' | 'number' | 'string'): void {
  if (value !== undefined && typeof value !== type) throw invalid(`${name} must be a ${type} (got ${shown(value)})`)
}

export function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && typeof Reflect.get(value, Symbol.iterator) === 'function'
}

function checkLevel(name: string, level: unknown): void {
  if (level === 'one' || level === 'quorum' || level === 'all') return
  if (typeof level === 'number' && Number.isInteger(level) && level >= 1) return
  throw invalid(`${name} must be a number of replicas or one of: one, quorum, all (got ${shown(level)})`, 'bad-quorum')
}

/** Goes by the tag, because a runtime may have no global `Temporal`, and a program may use a polyfill. */
export function isTemporalDuration(value: unknown): value is TemporalDuration {
  return (value as Partial<TemporalDuration> | null | undefined)?.[Symbol.toStringTag] === 'Temporal.Duration'
}

/** Converts a duration to milliseconds. Returns NaN for anything that is not a duration. */
export function millisecondsOf(duration: unknown, bareUnitMs: number): number {
  if (typeof duration === 'number') return duration * bareUnitMs
  if (typeof duration === 'string') return durationMsOf(duration, bareUnitMs) ?? Number.NaN
  if (!isTemporalDuration(duration)) return Number.NaN
  const { years, months, weeks, days, hours, minutes, seconds, milliseconds, microseconds, nanoseconds } = duration
  if (years !== 0 || months !== 0)
    throw invalid(`a duration cannot have months or years, whose length varies; use days (got ${shown(duration)})`)
  // `total` refuses weeks without a starting date.
  const allMinutes = ((weeks * 7 + days) * 24 + hours) * 60 + minutes
  return (allMinutes * 60 + seconds) * 1000 + milliseconds + microseconds / 1e3 + nanoseconds / 1e6
}

/** Converts a time to milliseconds since 1970. Returns NaN for anything that is not a time. */
export function epochMsOf(time: unknown): number {
  if (typeof time === 'string') return Number.NaN
  try {
    return Math.ceil(Number((time as { readonly epochMilliseconds?: unknown }).epochMilliseconds ?? time))
  } catch {
    // `Number` throws for a symbol, and for the objects of Temporal that name no instant.
    return Number.NaN
  }
}

export function timeoutMsOf(timeout: Duration): number {
  const ms = millisecondsOf(timeout, 1)
  if (ms > 0) return Math.min(TIMEOUT_MS_MAX, Math.ceil(ms))
  throw invalid(`timeout must be a positive number of milliseconds, or a duration such as "2s" (got ${shown(timeout)})`)
}

/** Converts a TTL to milliseconds. Null means no expiry. */
export function ttlMsOf(ttl: Duration | null): number | null {
  if (ttl === null || ttl === 'none') return null
  const ms = millisecondsOf(ttl, 1000)
  if (ms > 0 && Number.isFinite(ms)) return Math.max(1, Math.round(ms))
  throw invalid(`ttl must be a positive number of seconds, a duration such as "1h", or null (got ${shown(ttl)})`)
}

const LEASE_MS = { min: 100, max: 60_000 }

export function leaseMsOf(lease: Duration): number {
  const ms = Math.round(millisecondsOf(lease, 1000))
  if (ms >= LEASE_MS.min && ms <= LEASE_MS.max) return ms
  throw invalid(`lease must be from 0.1 to 60 seconds, as a number or a duration such as "5s" (got ${shown(lease)})`)
}

const LOCK_TTL_MS = { min: 100, max: 7 * 86_400_000 }

export function lockTtlMsOf(ttl: Duration): number {
  const ms = Math.round(millisecondsOf(ttl, 1000))
  if (ms >= LOCK_TTL_MS.min && ms <= LOCK_TTL_MS.max) return ms
  throw invalid(
    `the ttl of a lock must be from 100ms to 7d, as seconds or a duration such as "30s" (got ${shown(ttl)})`,
  )
}

/**
 * A TTL without a unit gets a warning from this value on. Other lock libraries count in milliseconds, and a lock seldom
 * has to outlast its holder by this many seconds.
 */
const LOCK_TTL_SUSPECT_MIN = 1000

/** Returns a warning if the TTL is a number without a unit that was probably meant as milliseconds. */
export function lockTtlWarning(ttl: Duration): string | null {
  const seconds = typeof ttl === 'object' ? 0 : Number(ttl)
  if (!(seconds >= LOCK_TTL_SUSPECT_MIN)) return null
  const span = seconds >= 7200 ? `${Math.round(seconds / 3600)} hours` : `${Math.round(seconds / 60)} minutes`
  return `a lock's ttl of ${seconds} means seconds, so a holder that dies blocks others for about ${span}; write "${seconds}ms" for milliseconds, or "${seconds}s"`
}

/** Like `timeoutMsOf`, but allows 0. */
export function waitMsOf(timeout: Duration): number {
  return millisecondsOf(timeout, 1) === 0 ? 0 : timeoutMsOf(timeout)
}

/** A header cannot carry ASCII control characters other than tab (RFC 9110, section 5.5). */
export function checkHeaderText(what: string, text: unknown): void {
  if (text === undefined) return
  if (typeof text !== 'string' || /[^\t\x20-\x7e\x80-\uffff]/.test(text) || !text.isWellFormed())
    throw invalid(`${what} must be a string without control characters (got ${shown(text)})`)
}

export function checkHeaderName(what: string, name: string): void {
  if (!/^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/.test(name))
    throw invalid(`${what} must consist of letters, digits and !#$%&'*+-.^_\`|~ (got ${shown(name)})`)
}

/** Takes URLs or `host[:port]`, as a list or separated by commas, and returns the distinct base URLs. */
export function baseUrlsOf(urls: string | URL | readonly (string | URL)[]): string[] {
  const list: readonly unknown[] = Array.isArray(urls) ? urls : [urls]
  const texts = list.flatMap((url) => {
    if (typeof url === 'string' || url instanceof URL) return String(url).split(/[\s,]+/)
    throw invalid(`the URL of a node must be a string such as "http://127.0.0.1:7480" (got ${shown(url)})`)
  })
  const bases = texts.filter((text) => text !== '').map(baseUrlOf)
  if (bases.length === 0) throw invalid('give the URL of at least one node, such as "http://127.0.0.1:7480"')
  return [...new Set(bases)]
}

function baseUrlOf(text: string): string {
  const withPort = text.replace(/^[^/]*/, (host) => (/:\d+$/.test(host) ? host : `${host}:${CLIENT_PORT_DEFAULT}`))
  const url = URL.parse(text.includes('://') ? text : `http://${withPort}`)
  const refuse = (advice: string): Error =>
    invalid(`${shown(text.replace(/[^/]*@/, ''))} is not the URL of a node: ${advice}`)
  if (url === null) throw refuse('write it like "http://127.0.0.1:7480"')
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw refuse('the scheme must be http or https')
  if (url.username + url.password !== '') throw refuse('pass credentials in the token option')
  if (url.search !== '') throw refuse('leave out the query')
  return url.origin + prefixOf(url)
}

export function tokenOf(name: string, token: unknown): string {
  if (typeof token === 'string' && /^[\x20-\x7e]+$/.test(token)) return token
  throw invalid(`${name} must be a string of printable ASCII characters (got ${shown(token)})`)
}

/** Runs the checks of a write, and marks their errors as `not-applied`. */
export function beforeWrite<R>(check: () => R): R {
  try {
    return check()
  } catch (error) {
    return throwNotApplied(error)
  }
}

/** Rethrows the error of a check that precedes a write. */
export function throwNotApplied(error: unknown): never {
  const isRefusal = error instanceof InvalidRequestError || error instanceof DecodeError
  throw isRefusal ? Object.assign(error, { outcome: 'not-applied' }) : error
}
