// The two encodings of a batch, JSON and MessagePack. Results are encoded one by one, so that their exact size is known
// and a value is not kept beyond its result.

import { Packr, Unpackr } from 'msgpackr'
import { parseInt64 } from '../../../extensions/key-commands/model/steps.ts'
import { parseKeepingDigits } from '../../../core/exact-json.ts'
import { unpack } from '../../../support/message-pack.ts'
import { acceptWeight } from '../requests/accept.ts'
import { decodeJson, JSON_TYPE, UNDECLARED_TYPE } from '../requests/json-body.ts'
import { Refusal } from '../errors/problems.ts'
import { textOrBase64 } from '../responses/version-reply.ts'
import { quoted } from '../errors/wording.ts'
import { type Fields, isFields } from '../requests/body-fields.ts'
import { prescanJson, prescanMessagePack } from './prescan.ts'

export interface Format {
  readonly mediaType: string
  /** Decodes a request body, or throws a `Refusal`. A key `__proto__` becomes an own property. */
  readonly decode: (body: Buffer) => unknown
  /** The field of a result that holds a value. */
  readonly valueField: (bytes: Uint8Array) => object
  /** Parses stored JSON for a result, and keeps its numbers as exact as the format can. */
  readonly parseStored: (json: string) => unknown
  readonly encodeResult: (result: object) => Buffer
  /** Encodes a result for `encodeResponse`. */
  readonly encodeListed: (result: object) => Encoded
  /** Joins encoded results into the response body `{"results": […]}`. */
  readonly encodeResponse: (results: readonly Encoded[]) => Buffer
}

/** Short JSON stays text, so that a response needs only one buffer. Longer JSON leaves the heap at once. */
export type Encoded = Buffer | string
const TEXT_CHARS_MAX = 1024

export function encodedJson(json: string): Encoded {
  return json.length <= TEXT_CHARS_MAX ? json : Buffer.from(json)
}

function bytesOf(encoded: Encoded): Buffer {
  return typeof encoded === 'string' ? Buffer.from(encoded) : encoded
}

const JSON_FORMAT: Format = {
  mediaType: 'application/json',
  decode: (body): unknown => {
    prescanJson(body)
    const text = body.toString()
    return withExactNumbers(decodeJson(text), text)
  },
  valueField: textOrBase64,
  parseStored: (json): unknown => (INEXACT_NUMBER.test(json) ? parseKeepingDigits(json) : JSON.parse(json)),
  encodeResult: (result) => Buffer.from(JSON.stringify(result)),
  encodeListed: (result) => encodedJson(JSON.stringify(result)),
  encodeResponse: (results) => endingInList('{"results":[', results),
}

/** Matches every number that a round trip through a double may change, such as 1.0, -0 or one with many digits. */
const INEXACT_NUMBER = /[:,[]\s*(?:-0|-?\d+[.eE]|-?\d{16})/

/** The fields of an operation whose numbers reach the store. */
const STORED_FIELDS = ['json', 'set', 'by']

/** Gives the numbers in those fields the digits that were sent. That takes a second, slower parse. */
function withExactNumbers(batch: unknown, text: string): unknown {
  const ops = operationsIn(batch)
  if (!ops.some(hasStoredField) || !INEXACT_NUMBER.test(text)) return batch
  for (const [at, exact] of operationsIn(decodeJson(text, parseKeepingDigits)).entries()) {
    if (!hasStoredField(exact)) continue
    for (const name of STORED_FIELDS) if (name in exact) Reflect.set(ops[at] as Fields, name, exact[name])
  }
  return batch
}

function hasStoredField(op: unknown): op is Fields {
  return isFields(op) && STORED_FIELDS.some((name) => name in op)
}

function operationsIn(batch: unknown): unknown[] {
  return isFields(batch) && Array.isArray(batch['ops']) ? batch['ops'] : []
}

const packr = new Packr({ useRecords: false, variableMapSize: true })
const toObjects = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' })
/** When msgpackr decodes to objects it renames the key `__proto__`, which is a valid metadata name. */
const toMaps = new Unpackr({ useRecords: false, mapsAsObjects: false, int64AsType: 'number' })

function mapsToObjects(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(mapsToObjects)
  if (!(value instanceof Map)) return value
  return Object.fromEntries([...value].map(([name, member]) => [name, mapsToObjects(member)]))
}

function withInt64(_name: string, item: unknown, context?: { source: string }): unknown {
  const mayBeRounded = typeof item === 'number' && !Number.isSafeInteger(item)
  return (mayBeRounded && context ? parseInt64(context.source) : null) ?? item
}

/** A map of one entry, its key, and the tag of an array with a 16-bit length. */
const PACKED_HEAD = Buffer.from('\x81\xa7results\xdc', 'latin1')

const MESSAGE_PACK_FORMAT: Format = {
  mediaType: 'application/msgpack',
  decode: (body): unknown =>
    prescanMessagePack(body).hasProtoKey ? mapsToObjects(unpack(toMaps, body)) : unpack(toObjects, body),
  valueField: (bytes) => ({ bytes }),
  parseStored: (json): unknown => JSON.parse(json, INEXACT_NUMBER.test(json) ? withInt64 : undefined),
  encodeResult: (result) => packr.pack(result),
  encodeListed: (result) => packr.pack(result),
  encodeResponse: (results) =>
    Buffer.concat([PACKED_HEAD, Buffer.from([results.length >> 8, results.length & 0xff]), ...results.map(bytesOf)]),
}

const MESSAGE_PACK_TYPE = /^application\/(?:x-|vnd\.)?msgpack\s*(?:;|$)/i

export function requestFormat(contentType = ''): Format {
  if (MESSAGE_PACK_TYPE.test(contentType)) return MESSAGE_PACK_FORMAT
  if (JSON_TYPE.test(contentType) || UNDECLARED_TYPE.test(contentType)) return JSON_FORMAT
  const detail = `Content-Type must be application/json or application/msgpack (got ${quoted(contentType)})`
  throw new Refusal('unsupported-media-type', detail)
}

/** Returns the format that Accept prefers, or else the request's format. */
export function responseFormat(accept: string | undefined, ofRequest: Format): Format {
  const UNNAMED = 0.0001
  const json = acceptWeight(accept, JSON_TYPE) ?? UNNAMED
  const packed = acceptWeight(accept, MESSAGE_PACK_TYPE) ?? UNNAMED
  return json === packed ? ofRequest : json > packed ? JSON_FORMAT : MESSAGE_PACK_FORMAT
}

const COMMA = Buffer.from(',')

/** A JSON object whose last member is a list of encoded items. `head` ends with the list's opening bracket. */
export function endingInList(head: string, items: readonly Encoded[]): Buffer {
  if (items.every((item) => typeof item === 'string')) return Buffer.from(`${head}${items.join()}]}\n`)
  const parts: Buffer[] = [Buffer.from(head)]
  for (const item of items) {
    if (parts.length > 1) parts.push(COMMA)
    parts.push(bytesOf(item))
  }
  parts.push(Buffer.from(']}\n'))
  return Buffer.concat(parts)
}
