// The body of an update of a set or a map, from a request of its own or from the fields of a batch operation.

import { COLLECTION_BYTES_MAX, ELEMENTS_MAX } from '../../../extensions/data-types/model/collection.ts'
import { keptDigitsOf } from '../../../core/exact-json.ts'
import { exceededLimit } from '../../../core/json-shape.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { UpdateRequest, UpdateResult } from '../../service/requests.ts'
import { badField, type Fields, isExactNumber, isFields } from './body-fields.ts'
import { type Decoder, heapBytesOf } from './decoder.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

export type Changes = Pick<UpdateRequest, 'add' | 'set' | 'remove'>

/** An update whose changes are still JSON text. */
export type UnparsedUpdate = Omit<UpdateRequest, keyof Changes> & { readonly body: Uint8Array }

const NAMES = ['add', 'set', 'remove']
const EXAMPLES = '{"add": ["a"], "remove": ["b"]} for a set, or {"set": {"a": 1}, "remove": ["b"]} for a map'
const WANTED_IN_MESSAGE_PACK = 'JSON without integers beyond 2^53, unless the update’s body is sent as text'
const DEPTH_MAX = 64
/**
 * Limits the body. It holds twice the largest collection, even if every byte is sent as a six-character JSON escape.
 */
export const UPDATE_BYTES_MAX: number = 3 << 20
/**
 * The most elements and fields that an update may name. That is enough to replace a collection that concurrent writes
 * have taken well beyond its limit.
 */
const NAMES_MAX = 5 * ELEMENTS_MAX
/**
 * The most array elements and object members in a body. The densest JSON, `[],[],…`, has 175,000 items in the bytes of
 * the largest collection.
 */
const ITEMS_MAX = 200_000
const LIMITS = {
  depth: DEPTH_MAX + 2,
  items: ITEMS_MAX,
  secondLevelItems: NAMES_MAX,
  nestedBytes: COLLECTION_BYTES_MAX,
}

/** Authorizes an update, parses its body and runs it. Rejects with a `Refusal` if the body is not valid. */
export async function runUpdate(
  service: KvService,
  decoder: Decoder,
  { body, ...request }: UnparsedUpdate,
): Promise<UpdateResult> {
  const { principal, bucket, key, caller, arrivedBeforeDrain } = request
  const rejection =
    service.access.authorize(principal, 'write', { operation: 'update', bucket }) ??
    service.validate(bucket, key, arrivedBeforeDrain)
  if (rejection !== null) return rejection
  const changes = await decoder.run(body.length, caller, () => readUpdateBody(body))
  return decoder.holding(heapBytesOf(changes), () => service.call('update', { ...request, ...changes }))
}

/** Reads JSON whatever its Content-Type, as `curl -d` calls everything a form. Throws a `Refusal`. */
export function readUpdateBody(body: Uint8Array): Changes {
  if (body.length > UPDATE_BYTES_MAX) throw tooLong(UPDATE_BYTES_MAX)
  const exceeded = exceededLimit(body, LIMITS)
  if (exceeded === 'depth') throw new Refusal('bad-body', `the value of a field is nested more than ${DEPTH_MAX} deep`)
  if (exceeded !== null) throw tooManyItems()
  const numbers: string[] = []
  const fields = parseJson(body, numbers)
  if (!isFields(fields)) throw badBody()
  const unknown = Object.keys(fields).find((name) => !NAMES.includes(name))
  if (unknown === undefined) return readChanges(fields, UPDATE_BYTES_MAX, (index) => numbers[index] ?? '')
  const detail = `unknown property ${quoted(unknown)}; the properties are ${NAMES.join(', ')}`
  throw new Refusal('unknown-property', detail, { fields: { properties: [unknown.slice(0, 80)] } })
}

/**
 * Reads `add`, `set` and `remove` from decoded fields. Throws a `Refusal` if they are malformed, or as soon as the
 * names and values exceed `bytesMax`. The caller has bounded the depth of the fields. `digitsOf` returns the text of a
 * number in the fields.
 */
export function readChanges(
  { add, set, remove }: Fields,
  bytesMax: number,
  digitsOf: (number: number) => string = String,
): Changes {
  const shown = (value: unknown): unknown => (typeof value === 'number' ? Number(digitsOf(value)) : value)
  let bytes = 0
  const counted = (text: string, length = Buffer.byteLength(text)): string => {
    if ((bytes += length) > bytesMax) throw tooLong(bytesMax)
    return text
  }
  const readStrings = (name: string, list: unknown): readonly string[] => {
    if (!Array.isArray(list)) throw badField(name, 'an array of strings', shown(list))
    return list.map((item: unknown) => {
      if (typeof item !== 'string') throw badField(`each item of ${name}`, 'a string', shown(item))
      return counted(item)
    })
  }
  const jsonOf = (value: unknown): string => {
    // Escapes can make a string six times as long, so one that is too long already is refused without them.
    if (typeof value === 'string') return counted(value.length > bytesMax ? value : JSON.stringify(value))
    const isNumber = typeof value === 'number' && isExactNumber(value)
    if (isNumber || value === null || typeof value === 'boolean') {
      const text = isNumber ? digitsOf(value) : String(value)
      return counted(text, text.length)
    }
    const kept = keptDigitsOf(value)
    if (kept !== null) return counted(kept, kept.length)
    if (Array.isArray(value)) return counted(`[${value.map(jsonOf).join()}]`, value.length + 1)
    // MessagePack can carry values that JSON cannot. They are refused instead of being changed.
    if (!isFields(value)) throw badField('the value of a field', WANTED_IN_MESSAGE_PACK, value)
    const members = Object.keys(value).map((name) => `${jsonOf(name)}:${jsonOf(value[name])}`)
    return counted(`{${members.join()}}`, 2 * members.length + 1)
  }

  if (add === undefined && set === undefined && remove === undefined) throw badBody()
  if (set !== undefined && !isFields(set)) throw badField('set', 'an object of fields and their values', shown(set))
  const names = Object.keys(set ?? {})
  if (names.length + lengthOf(add) + lengthOf(remove) > NAMES_MAX) throw tooManyItems()
  return {
    add: add === undefined ? undefined : readStrings('add', add),
    set: set && names.map((name) => [counted(name), jsonOf(set[name])]),
    remove: remove === undefined ? [] : readStrings('remove', remove),
  }
}

function lengthOf(list: unknown): number {
  return Array.isArray(list) ? list.length : 0
}

function badBody(): Refusal {
  return new Refusal('bad-body', `an update must be a JSON object in UTF-8 such as ${EXAMPLES}`)
}

export function tooLong(bytesMax: number): Refusal {
  return new Refusal('value-too-large', `the body of an update has at most ${bytesMax} bytes`)
}

function tooManyItems(): Refusal {
  const detail = `the update is too large: it may name ${NAMES_MAX} entries and have ${ITEMS_MAX} array elements and object members, and a key holds at most ${ELEMENTS_MAX} entries and ${COLLECTION_BYTES_MAX} bytes; nothing was written, so spread them over several keys`
  const fields = { elementsMax: ELEMENTS_MAX, bytesMax: COLLECTION_BYTES_MAX }
  return new Refusal('collection-too-large', detail, { fields })
}

/** Matches a JSON string or number. It also matches an unterminated string, which keeps the scan linear. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\[^][^"\\]*)*"?|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/g

/**
 * Parses the body without losing digits. A double would round long numbers, so each number is replaced by the index of
 * its text in `numbers`. A reviver could get that text too, but takes several times as long. Returns undefined if the
 * body is not JSON.
 */
function parseJson(body: Uint8Array, numbers: string[]): unknown {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(body)
    const pieces: string[] = []
    let copied = 0
    let tokens = 0
    for (const { 0: token, index } of text.matchAll(STRING_OR_NUMBER)) {
      // In valid JSON, an item has at most a name and a value.
      if (++tokens > 2 * ITEMS_MAX || numbers.length > ITEMS_MAX) return undefined
      if (token.startsWith('"')) continue
      // The spaces keep a malformed number, such as 01, from becoming a valid one.
      pieces.push(`${text.slice(copied, index)} ${numbers.push(token) - 1} `)
      copied = index + token.length
    }
    return JSON.parse(pieces.join('') + text.slice(copied))
  } catch {
    return undefined
  }
}
