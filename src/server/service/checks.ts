// Validates the parts of a request. Each check returns the rejection, or null if the part is valid.

import { hasContextForm } from '../../core/causality/context-token.ts'
import { readNarrowed } from '../../support/narrowed-context.ts'
import { WRITTEN_AT_META_NAME } from '../../core/causality/backdating.ts'
import { LEASE_WRITE_META_NAME } from '../../core/causality/lease-write.ts'
import { TOUCH_META_NAME } from '../../core/causality/touch.ts'
import { CONTENT_ENCODING_NAME } from '../../core/causality/content-encoding.ts'
import { bucketNameOf } from '../../core/bucket-generation.ts'
import type { Step } from '../../extensions/key-commands/model/steps.ts'
import type { Content } from '../../core/causality/version.ts'
import { ELEMENT_BYTES_MAX } from '../../extensions/data-types/model/collection.ts'
import type { NodeApi } from '../node/node.ts'
import {
  BUCKET_BYTES_MAX,
  IDEMPOTENCY_KEY_MAX,
  KEY_BYTES_MAX,
  MAX_BYTES_MIN,
  type ServiceLimits,
  STEP_BYTES_MAX,
  STEPS_MAX,
  TTL_SECONDS_MAX,
} from './limits.ts'
import { type Rejected, rejected } from './requests.ts'

/** Without `key`, only the bucket is checked. */
export function checkNames(bucket: string, key?: string): Rejected | null {
  if (bucketNameOf(bucket) !== bucket)
    return rejected('bad-name', 'a bucket name cannot end in a NUL character, "gen:" and a number: that is reserved')
  return checkName('bucket', bucket, BUCKET_BYTES_MAX) ?? (key === undefined ? null : checkKey(key))
}

export function checkReady(
  node: Pick<NodeApi, 'readiness' | 'clusterId'>,
  arrivedBeforeDrain = false,
): Rejected | null {
  const readiness = node.readiness()
  if (!readiness.ready) {
    const isServed = readiness.serves === 'begun' ? arrivedBeforeDrain : readiness.serves !== undefined
    if (!isServed) return rejected('not-ready', readiness.reason)
  }
  // The key that seals contexts is derived from the cluster id.
  return node.clusterId === null ? rejected('not-ready', 'the cluster is not formed yet') : null
}

export function checkKey(key: string): Rejected | null {
  return checkName('key', key, KEY_BYTES_MAX)
}

/** Unlike a key, a prefix may be empty, `.` or `..`. */
export function checkPrefix(prefix: string): Rejected | null {
  return checkText('prefix', prefix, KEY_BYTES_MAX)
}

/** Checks an end of a range of keys, which like a prefix need not be a valid key. */
export function checkBound(which: 'start' | 'end', bound: string): Rejected | null {
  return checkText(`range's ${which}`, bound, KEY_BYTES_MAX)
}

export function checkDelimiter(delimiter: string): Rejected | null {
  return checkText('delimiter', delimiter, KEY_BYTES_MAX)
}

/** Checks the elements of a set, or the field names of a map. */
export function checkElements(names: readonly string[]): Rejected | null {
  for (const name of names) {
    if (!name.isWellFormed()) return rejected('bad-element', 'an element or field name is not valid Unicode')
    const bytes = Buffer.byteLength(name)
    if (bytes > ELEMENT_BYTES_MAX)
      return rejected(
        'value-too-large',
        `an element or field name has at most ${ELEMENT_BYTES_MAX} bytes of UTF-8 (got ${bytes})`,
      )
  }
  return null
}

function checkName(what: string, name: string, bytesMax: number): Rejected | null {
  if (name === '') return rejected('bad-name', `the ${what} is empty`)
  if (name === '.' || name === '..')
    return rejected('bad-name', `"." and ".." cannot be a ${what}: URL libraries remove them`)
  return checkText(what, name, bytesMax)
}

function checkText(what: string, text: string, bytesMax: number): Rejected | null {
  // UTF-8 encodes every lone surrogate as U+FFFD, so different names would share one key.
  if (!text.isWellFormed()) return rejected('bad-name', `the ${what} is not valid Unicode`)
  // A UTF-16 code unit takes at most three bytes of UTF-8, so most names need no counting.
  if (text.length * 3 <= bytesMax) return null
  const bytes = Buffer.byteLength(text)
  if (bytes <= bytesMax) return null
  return rejected('name-too-long', `a ${what} has at most ${bytesMax} bytes of UTF-8 (got ${bytes})`)
}

/** A value that is larger than its bucket's budget would evict everything else, and then itself. */
export function checkBudget(
  { bytes }: Pick<Content, 'bytes'>,
  bucket: string,
  node: Pick<NodeApi, 'getBucket'>,
): Rejected | null {
  const maxBytes = bytes.length > MAX_BYTES_MIN ? node.getBucket(bucket).settings.maxBytes : null
  if (maxBytes === null || bytes.length <= maxBytes) return null
  return rejected(
    'value-too-large',
    `the value has ${bytes.length} bytes, more than the bucket's maxBytes of ${maxBytes}`,
  )
}

export function checkContent({ bytes, contentType, meta }: Content, limits: ServiceLimits): Rejected | null {
  if (bytes.length > limits.valueBytesMax)
    return rejected('value-too-large', `a value has at most ${limits.valueBytesMax} bytes (got ${bytes.length})`)
  if (!isMetadataValue(contentType))
    return rejected('bad-metadata', 'the content type must be Latin-1 text without control characters')
  let metaBytes = 0
  for (const [name, value] of meta) {
    if (!isMetadataName(name))
      return rejected('bad-metadata', "a metadata name must consist of letters, digits and !#$%&'*+-.^_`|~")
    if (name === TOUCH_META_NAME || name === LEASE_WRITE_META_NAME || name === WRITTEN_AT_META_NAME)
      return rejected('bad-metadata', `the metadata name ${name} is reserved`)
    if (name === CONTENT_ENCODING_NAME) return rejected('bad-metadata', 'a metadata name must be in lower case')
    if (!isMetadataValue(value))
      return rejected('bad-metadata', 'a metadata value must be Latin-1 text without control characters')
    metaBytes += name.length + value.length
  }
  if (metaBytes <= limits.metaBytesMax) return null
  return rejected('metadata-too-large', `metadata names and values exceed ${limits.metaBytesMax} bytes`)
}

// Every front end must be able to return what another has stored, so metadata is limited to what the strictest can
// carry: a token and a field value of RFC 9110, sections 5.6.2 and 5.5.
const METADATA_NAME = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
const METADATA_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/

export function isMetadataName(text: string): boolean {
  return METADATA_NAME.test(text)
}

/** Also applies to the content type. Each character stands for one byte. */
export function isMetadataValue(text: string): boolean {
  return METADATA_VALUE.test(text)
}

export function checkRange(what: string, value: number, max: number): Rejected | null {
  if (Number.isInteger(value) && value >= 1 && value <= max) return null
  return rejected('bad-option', `${what} must be a whole number from 1 to ${max} (got ${value})`)
}

export function checkTtl(ttlMs: number | null | undefined): Rejected | null {
  return typeof ttlMs === 'number' ? checkRange('the TTL in milliseconds', ttlMs, TTL_SECONDS_MAX * 1000) : null
}

export function checkExpiry(expiresAtMs: number, nowMs: number): Rejected | null {
  if (Number.isInteger(expiresAtMs) && expiresAtMs > nowMs && expiresAtMs - nowMs <= TTL_SECONDS_MAX * 1000) return null
  const given = new Date(expiresAtMs).toJSON() ?? `${expiresAtMs} ms since 1970`
  const detail = `the expiry must be in the future, by at most 100 years (got ${given}; it is now ${new Date(nowMs).toJSON()})`
  return { ...rejected('bad-option', detail), invalid: 'expiry' }
}

/** An expiry may be in the past here, because a condition can compare with it. */
export function checkSteps(steps: readonly Step[], limits: ServiceLimits, nowMs: number): Rejected | null {
  let written = 0
  let reads = 0
  for (const { op, content, ttlMs, expiresAtMs } of steps) {
    const rejection =
      (content && op !== 'program' ? checkContent(content, limits) : null) ??
      checkTtl(ttlMs) ??
      (expiresAtMs === null ? null : checkRange('the expiry', expiresAtMs, Math.ceil(nowMs) + TTL_SECONDS_MAX * 1000))
    if (rejection !== null) return rejection
    written += content?.bytes.length ?? 0
    if (op === 'get') reads++
  }
  const readsMax = Math.floor(STEP_BYTES_MAX / limits.valueBytesMax)
  if (written <= STEP_BYTES_MAX && reads <= readsMax) return checkRange('the number of steps', steps.length, STEPS_MAX)
  const detail = `one atomic write carries at most ${STEP_BYTES_MAX} bytes and returns the value at most ${readsMax} times`
  return rejected('value-too-large', detail)
}

export function checkIdempotencyKey(key: string | undefined): Rejected | null {
  if (key === undefined || (key.length <= IDEMPOTENCY_KEY_MAX && /^[\x20-\x7e]+$/.test(key))) return null
  return rejected('bad-option', `an idempotency key must be 1 to ${IDEMPOTENCY_KEY_MAX} printable ASCII characters`)
}

/** Shortens the timeout to the time that is left, or rejects the request if there is none. */
export function applyDeadline(
  deadlineMs: number | undefined,
  clock: { nowMs(): number },
  options: { timeoutMs: number },
): Rejected | null {
  if (deadlineMs === undefined) return null
  const nowMs = Math.floor(clock.nowMs())
  if (deadlineMs <= nowMs)
    return { ...rejected('deadline-passed', 'the deadline had passed on this node’s clock; nothing was done'), nowMs }
  options.timeoutMs = Math.min(options.timeoutMs, deadlineMs - nowMs)
  return null
}

/** Whether the text is `latest`, or the context of some key. */
export function looksLikeContext(text: string): boolean {
  return text === 'latest' || hasContextForm(readNarrowed(text)?.token ?? text)
}
