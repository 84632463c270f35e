// Conditional requests (RFC 9110, section 13): parses dates and evaluates preconditions. A malformed tag list is an
// error, while a malformed date is ignored (section 13.1.3).

import type { IncomingHttpHeaders } from 'node:http'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import { parseEntityTags } from '../entity-tags.ts'

const IMF = /^[A-Z][a-z]{2}, \d{2} [A-Z][a-z]{2} \d{4} \d{2}:\d{2}:\d{2} GMT$/
const RFC_850 = /^[A-Z][a-z]{5,8}, \d{2}-[A-Z][a-z]{2}-\d{2} \d{2}:\d{2}:\d{2} GMT$/
const ASCTIME = /^[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d \d{2}:\d{2}:\d{2} \d{4}$/

/** Milliseconds since the epoch, or null. */
function parseHttpDate(text: string): number | null {
  const standard = IMF.test(text) || RFC_850.test(text) ? text : ASCTIME.test(text) ? `${text} GMT` : null
  if (standard === null) return null
  const ms = Date.parse(standard)
  return Number.isNaN(ms) ? null : ms
}

const DATES_MAX = 1024
const dates = new Map<number, string>()

/** Caches the text by second, because formatting a date costs more than all other headers of a read. */
export function formatHttpDate(ms: number): string {
  const second = Math.floor(ms / 1000)
  let text = dates.get(second)
  if (text === undefined) {
    text = new Date(second * 1000).toUTCString()
    if (dates.size >= DATES_MAX) dates.clear()
    dates.set(second, text)
  }
  return text
}

/** The current validators of a resource (RFC 9110, section 8.8). */
export interface Validators {
  readonly etag: string
  /** Maps the entity tags of duplicate write attempts to the canonical tag. */
  readonly aliases?: ReadonlyMap<string, string> | undefined
  /** Whether the resource is known not to have changed after the second of this HTTP date. */
  readonly isUnchangedSince: (dateMs: number) => boolean
}

/**
 * Whether a key is known not to have changed after `dateMs`. `Last-Modified` is the time of the latest write that is
 * shown, and a key can change without a later write. In a `siblings` bucket, an expiry may uncover an older sibling, so
 * the date must equal `Last-Modified`. A counter, set or map changes when an earlier write arrives late or expires, and
 * its date then stays the same.
 */
export function isUnchangedSince(
  dateMs: number,
  mode: BucketSettings['conflict'],
  modifiedMs: number,
  nowMs: number,
): boolean {
  if (dateMs > nowMs) return true
  const shownDateMs = Math.floor(modifiedMs / 1000) * 1000
  switch (mode) {
    case 'lww':
    case 'atomic':
      return shownDateMs <= dateMs
    case 'siblings':
      return shownDateMs === dateMs
    case 'counter':
    case 'set':
    case 'map':
      return false
  }
}

export function isNamed({ etag, aliases }: Validators, tag: string): boolean {
  return tag === etag || aliases?.get(tag) === etag
}

/**
 * Both `not-modified` results mean 304. With `not-modified`, an entity tag matched, so the client has exactly the
 * current version. With `not-modified-since`, only a date or `*` matched, so the client's version is unknown.
 */
export type ConditionResult = 'send' | 'not-modified' | 'not-modified-since' | 'precondition-failed' | 'malformed'

/**
 * Evaluates the preconditions of a GET or HEAD that would otherwise get a 200, in the order of RFC 9110, section
 * 13.2.2.
 */
export function judgeConditions(headers: IncomingHttpHeaders, validators: Validators): ConditionResult {
  const ifMatch = headers['if-match']
  const ifNoneMatch = headers['if-none-match']
  if (ifMatch !== undefined) {
    const tags = parseEntityTags(ifMatch)
    if (tags === null) return 'malformed'
    if (tags !== '*' && !tags.some((t) => !t.weak && isNamed(validators, t.tag))) return 'precondition-failed'
  } else if (headers['if-unmodified-since'] !== undefined) {
    const date = parseHttpDate(headers['if-unmodified-since'])
    if (date !== null && !validators.isUnchangedSince(date)) return 'precondition-failed'
  }
  if (ifNoneMatch !== undefined) {
    const tags = parseEntityTags(ifNoneMatch)
    if (tags === null) return 'malformed'
    if (tags === '*') return 'not-modified-since'
    return tags.some((t) => isNamed(validators, t.tag)) ? 'not-modified' : 'send'
  }
  if (headers['if-modified-since'] !== undefined) {
    const date = parseHttpDate(headers['if-modified-since'])
    if (date !== null && validators.isUnchangedSince(date)) return 'not-modified-since'
  }
  return 'send'
}
