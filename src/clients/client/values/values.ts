// Converts between a bucket's typed values and what is stored: encodes a value with its options, decodes, collapses
// and merges siblings, and checks both directions against the handle's schema.

import { isDeepStrictEqual } from 'node:util'
import {
  checkHeaderName,
  checkHeaderText,
  checkType,
  epochMsOf,
  invalid,
  shown,
  shownKey,
  ttlMsOf,
} from '../arguments.ts'
import { codecOf } from './codecs.ts'
import { dataTypeValueOf, type ElementChange } from './data-types.ts'
import { ConflictError, DecodeError, InvalidRequestError } from '../errors/errors.ts'
import { messageOf } from '../errors/message-of.ts'
import { opaqueKindOf, roundedNumbersIn } from './losses.ts'
import { ownedBytes } from '../../../owned.ts'
import { type Content, isRecord, NO_META, type Operation, type StoredSibling } from '../operations.ts'
import { allChecks, concerning, type PendingCheck, schemaOf, validate } from './schemas.ts'
import { digitsOf, INCREMENT_TYPE, isTextType, predictedSibling } from './stored-forms.ts'
import type {
  BucketOptions,
  Codec,
  Duration,
  Entry,
  Merge,
  OnDecodeError,
  Schema,
  Sibling,
  ValueOptions,
} from '../api/types.ts'

export type Resolved<T> = Pick<Entry<T>, 'key' | 'value' | 'siblings' | 'expiresAt' | 'meta'>

export class Values<T> {
  readonly #bucket: string
  readonly #codec: Codec<T>
  readonly #merge: Merge<T> | undefined
  readonly #schema: Schema<T> | undefined
  readonly #isOwnCodec: boolean
  /** Whether the codec may store a value as bytes that a node would mistake for the digits of another number. */
  readonly mayStoreAmbiguousDigits: boolean

  constructor(bucket: string, { codec, merge, schema }: BucketOptions<T>) {
    checkType('merge', merge, 'function')
    this.#bucket = bucket
    this.#codec = codecOf(codec)
    this.#merge = merge
    this.#schema = schemaOf(schema)
    this.#isOwnCodec = typeof codec === 'object'
    this.mayStoreAmbiguousDigits = codec !== 'bytes' && !isTextType(this.#codec.contentType ?? '')
  }

  encode(key: string, value: T, options: ValueOptions): Content {
    const { contentType = this.#codec.contentType ?? 'application/octet-stream', contentEncoding, meta } = options
    checkHeaderText('contentType', contentType)
    checkHeaderText('contentEncoding', contentEncoding)
    return { bytes: this.#bytesOf(key, value), contentType, contentEncoding, meta: metaOf(meta) }
  }

  /**
   * Checks a value that is to be written as `content`. If it would be read back as another value, as a `Date` is from
   * JSON, that one must pass too, or the write would make the key unreadable.
   */
  checkWrite(key: string, value: T, content: Content): PendingCheck {
    const schema = this.#schema
    if (schema === undefined) return undefined
    const refusal = (cause: unknown): Error => this.#unstorable(key, cause)
    let readBack = value
    try {
      readBack = this.#decodeCopy(predictedSibling(content))
    } catch {
      // The caller may store bytes for another reader, such as compressed ones.
    }
    // The copy is checked, because the caller may change its value while an asynchronous schema runs.
    if (isDeepStrictEqual(readBack, value)) return validate(schema, readBack, refusal)
    const afterDecoding = (cause: unknown): Error => this.#unstorable(key, cause, 'as the codec would read it back, ')
    return allChecks([validate(schema, value, refusal), validate(schema, readBack, afterDecoding)])
  }

  /** Checks the elements that a change adds to a set, or the fields that it sets in a map. */
  checkChange(key: string, { verb, json }: ElementChange): PendingCheck {
    if (this.#schema === undefined || verb === 'remove') return undefined
    const part = Object(JSON.parse(json)) as object
    return validate(this.#schema, part, (cause) => this.#unstorable(key, cause), concerning(part))
  }

  /**
   * Gives a new value the content type of the one that it replaces. It keeps the codec's type if the codec would read it as
   * another value under the old one, or if the old one only says that a node has stored a sum.
   */
  withTypeOf(replaced: readonly StoredSibling[], content: Content): Content {
    const newest = distinctOf(replaced).at(-1)
    if (newest === undefined || newest.contentType === content.contentType) return content
    const isSum = newest.contentType === INCREMENT_TYPE && digitsOf(newest.value) !== null
    if (isSum && this.mayStoreAmbiguousDigits) return content
    const relabelled = { ...content, contentType: newest.contentType }
    if (this.#codec === codecOf('bytes')) return relabelled
    try {
      const withKeptType = this.#decodeCopy(predictedSibling(relabelled))
      const withOwnType = this.#decodeCopy(predictedSibling(content))
      return isDeepStrictEqual(withKeptType, withOwnType) ? relabelled : content
    } catch {
      return content
    }
  }

  /** The numbers in the stored values that the json codec has read with other digits. */
  roundedNumbers(stored: readonly StoredSibling[]): string[] {
    if (this.#codec !== codecOf('json')) return []
    // A value that is one integer is read exactly.
    return stored.flatMap(({ value }) =>
      digitsOf(value) === null ? roundedNumbersIn(Buffer.from(value).toString()) : [],
    )
  }

  #bytesOf(key: string, value: T): Uint8Array {
    try {
      if (value === undefined) throw new TypeError('it is undefined; use delete to remove a key')
      const encoded = this.#codec.encode(value)
      if (typeof encoded === 'string' && !encoded.isWellFormed())
        throw new TypeError('encode has returned a string of invalid Unicode')
      // Bytes are copied, because the caller or the codec may reuse them before the request is sent.
      if (typeof encoded === 'string') return Buffer.from(encoded)
      if (ArrayBuffer.isView(encoded))
        return Buffer.from(new Uint8Array(encoded.buffer, encoded.byteOffset, encoded.byteLength))
      throw new TypeError(`encode must return a string or a Uint8Array (got ${shown(encoded)})`)
    } catch (error) {
      throw this.#unstorable(key, error)
    }
  }

  #unstorable(key: string, cause: unknown, lead = ''): Error {
    const message = `the value for ${shownKey(this.#bucket, key)} cannot be stored: ${lead}${messageOf(cause)}`
    return new InvalidRequestError('bad-value', message, { outcome: 'not-applied', cause })
  }

  /**
   * Returns only the value, and decodes no sibling that it does not need. With `onError`, a sibling that cannot be
   * decoded is reported and left out.
   */
  async value(key: string, stored: readonly StoredSibling[], onError?: OnDecodeError): Promise<T | undefined> {
    const distinct = distinctOf(stored)
    if (this.#merge !== undefined && distinct.length > 1) return (await this.resolve(key, distinct, onError)).value
    for (const sibling of distinct.toReversed()) {
      try {
        const value = this.#decode(key, sibling)
        if (this.#schema !== undefined) await this.#checkRead(key, value)
        return value
      } catch (error) {
        await report(error, onError)
      }
    }
    return undefined
  }

  /**
   * Returns the value with its siblings. `onError` acts as in `value`. For an update, the merged value is not checked,
   * so that its function can correct it.
   */
  async resolve(
    key: string,
    stored: readonly StoredSibling[],
    onError?: OnDecodeError,
    isForUpdate = false,
  ): Promise<Resolved<T>> {
    const readable: StoredSibling[] = []
    const siblings: Sibling<T>[] = []
    for (const sibling of distinctOf(stored)) {
      try {
        const value = this.#decode(key, sibling)
        if (this.#schema !== undefined) await this.#checkRead(key, value)
        readable.push(sibling)
        siblings.push({ ...sibling, value })
      } catch (error) {
        await report(error, onError)
      }
    }
    const newest = siblings.at(-1)
    let value = newest?.value
    if (this.#merge !== undefined && siblings.length > 1) {
      // `merge` gets copies of its own, so it may change its arguments.
      value = this.#merge(readable.map((sibling) => this.#decode(key, sibling)))
      if (value === undefined)
        throw invalid(`merge returned undefined for ${shownKey(this.#bucket, key)}; it must return a value`)
      try {
        if (!isForUpdate) await this.#checkRead(key, value, 'merged value')
      } catch (error) {
        await report(error, onError)
        value = undefined
      }
    }
    return { key, value, siblings, expiresAt: lastExpiryOf(stored), meta: newest?.meta ?? NO_META }
  }

  #checkRead(key: string, value: T, what = 'value'): PendingCheck {
    const bucket = this.#bucket
    const refusal = (cause: unknown): Error => {
      const message = `the ${what} of ${shownKey(bucket, key)} cannot be used: ${messageOf(cause)}; set or delete the key`
      return new DecodeError('decode-failed', message, { bucket, key, cause })
    }
    return this.#schema && validate(this.#schema, value, refusal)
  }

  /**
   * Throws if a node would increment the stored bytes as a number, although the codec decodes them to something else.
   */
  checkIncrement(key: string, [stored]: readonly StoredSibling[]): void {
    const digits = stored === undefined ? null : digitsOf(stored.value)
    if (stored === undefined || digits === null || stored.contentType === INCREMENT_TYPE) return
    let value: T
    try {
      value = this.#decodeCopy(stored)
    } catch {
      // The codec did not write these digits.
      return
    }
    if (this.#isDecodingOf(value, digits)) return
    const why = `its codec did not store ${shown(value)} as decimal text; use update, or the json codec for this key`
    throw new ConflictError('not-an-integer', `increment of ${shownKey(this.#bucket, key)} failed: ${why}`, {
      outcome: 'not-applied',
    })
  }

  /**
   * Whether `value` is a plausible decoding of these digits. A codec for text may give digits a meaning of its own,
   * such as cents, or build an object from them.
   */
  #isDecodingOf(value: T, digits: string): boolean {
    if (typeof value === 'object' && value !== null) return true
    if (String(value) === digits) return true
    try {
      return this.#codec.encode(value) === digits
    } catch {
      return false
    }
  }

  /**
   * Decodes a copy of the bytes, because a codec may change or keep its input. Other calls share the original, which
   * may also belong to an unsent write.
   */
  #decodeCopy(sibling: StoredSibling): T {
    const copy = this.#isOwnCodec ? ownedBytes(sibling.value) : Buffer.from(sibling.value)
    return this.#codec.decode(copy, sibling)
  }

  /**
   * Decodes with the application's codec, and throws if that misreads a sum, counter, set or map. Nodes write those
   * without the codec.
   */
  #decodeWithOwnCodec(sibling: StoredSibling): T {
    const value = this.#decodeCopy(sibling)
    const mayBeSum = sibling.contentType === INCREMENT_TYPE && this.#codec.contentType !== INCREMENT_TYPE
    const digits = mayBeSum ? digitsOf(sibling.value) : null
    if (digits !== null && !this.#isDecodingOf(value, digits))
      throw new TypeError(`it is the integer ${digits} as text, which the codec reads as ${shown(value)}`)
    const merged = typeof value === 'number' ? dataTypeValueOf(sibling) : undefined
    if (merged !== undefined && merged !== value)
      throw new TypeError(`it is a counter, set or map in JSON, which the codec reads as ${shown(value)}`)
    return value
  }

  #decode(key: string, sibling: StoredSibling): T {
    try {
      if (this.#isOwnCodec) return this.#decodeWithOwnCodec(sibling)
      const isStructured = this.#codec === codecOf('json') || this.#codec === codecOf('msgpack')
      const merged = isStructured ? (dataTypeValueOf(sibling) as T | undefined) : undefined
      return merged ?? this.#codec.decode(sibling.value, sibling)
    } catch (error) {
      const type = [sibling.contentType, sibling.contentEncoding ?? []].flat().map(shown).join(', ')
      const message = `the value of ${shownKey(this.#bucket, key)} (${type}) cannot be decoded: ${shown(messageOf(error))}; use the codec that wrote it, or "bytes"`
      throw new DecodeError('decode-failed', message, { bucket: this.#bucket, key, cause: error })
    }
  }
}

/** Hands a `DecodeError` to the caller's function, and throws it if there is none. */
function report(error: unknown, onError: OnDecodeError | undefined): unknown {
  if (onError === undefined || !(error instanceof DecodeError)) throw error
  return onError(error)
}

/** When the last of a key's values expires. Null if one never does, or if there is none. */
export function lastExpiryOf(stored: readonly StoredSibling[]): Date | null {
  const lastMs = Math.max(...stored.map(({ expiresAt }) => expiresAt?.getTime() ?? Infinity))
  return Number.isFinite(lastMs) ? new Date(lastMs) : null
}

/** Sorts oldest first, and keeps the newest of equal siblings, which a retried write leaves behind. */
function distinctOf(stored: readonly StoredSibling[]): readonly StoredSibling[] {
  if (stored.length < 2) return stored
  const sorted = stored.toSorted(
    (a, b) => a.timestamp.getTime() - b.timestamp.getTime() || a.version.localeCompare(b.version, 'en', NUMERIC),
  )
  return sorted.filter((sibling, at) => !sorted.some((later, index) => index > at && areEqual(sibling, later)))
}

const NUMERIC = { numeric: true }

function areEqual(a: StoredSibling, b: StoredSibling): boolean {
  return (
    Buffer.compare(a.value, b.value) === 0 &&
    a.contentType === b.contentType &&
    a.contentEncoding === b.contentEncoding &&
    isDeepStrictEqual(a.meta, b.meta)
  )
}

/** The error for a write that is computed from a number which its read has rounded. */
export function roundingError(bucket: string, key: string, number: string): Error {
  const loss = `it holds the number ${shown(number)}, which JavaScript reads as ${Number(number)}`
  const advice = 'store that number as a string, or use a codec that keeps its digits'
  return invalid(`the value of ${shownKey(bucket, key)} cannot be written back: ${loss}; ${advice}`, 'bad-value')
}

function metaOf(meta: unknown): Record<string, string> | undefined {
  if (meta === undefined || meta === null) return undefined
  if (!isRecord(meta) || opaqueKindOf(meta) !== null)
    throw invalid(`meta must be an object of strings (got ${shown(meta)})`)
  const pairs = new Map<string, string>()
  for (const [name, value] of Object.entries(meta)) {
    checkHeaderName('a metadata name', name)
    checkHeaderText(`the metadata value ${shown(name)}`, value)
    if (typeof value !== 'string') continue
    if (/^[ \t]|[ \t]$/.test(value))
      throw invalid(`the metadata value ${shown(name)} has white space around it, which HTTP drops; trim it`)
    if (pairs.has(name.toLowerCase())) throw invalid(`meta has the name ${shown(name)} twice, because case is ignored`)
    pairs.set(name.toLowerCase(), value)
  }
  return Object.fromEntries(pairs)
}

export function expiryOf(
  { ttl, expiresAt }: ValueOptions,
  defaultTtl: Duration | null | undefined,
): Pick<Operation, 'ttlMs' | 'expiresAtMs'> {
  if (expiresAt === undefined) {
    const chosen = ttl === undefined ? defaultTtl : ttl
    return { ttlMs: chosen === undefined ? undefined : ttlMsOf(chosen) }
  }
  if (ttl !== undefined) throw invalid('give either ttl or expiresAt, not both')
  if (expiresAt === null) return { ttlMs: null }
  const expiresAtMs = epochMsOf(expiresAt)
  if (new Date(expiresAtMs).getUTCFullYear() === 1970)
    throw invalid(`an expiresAt of ${expiresAtMs} is a time in 1970; give milliseconds instead of seconds, or use ttl`)
  if (!Number.isNaN(new Date(expiresAtMs).getTime())) return { expiresAtMs }
  throw invalid(
    `expiresAt must be a Date, a Temporal.Instant or ZonedDateTime, milliseconds since 1970, or null (got ${shown(expiresAt)})`,
  )
}
