// Checks and encodes the arguments of increments and of changes to sets and maps, and decodes their values.

import { invalid, isIterable, shown } from '../arguments.ts'
import { encodeJson } from './codecs.ts'
import { isPropertyName } from './losses.ts'
import { messageOf } from '../errors/message-of.ts'
import { type Content, isRecord, type StoredSibling } from '../operations.ts'

const DATA_TYPE = /^application\/json; quorate-type=(counter|set|map)$/

/** Returns the amount as digits. */
export function amountOf(by: unknown): string {
  if (Number.isSafeInteger(by) || (typeof by === 'bigint' && BigInt.asIntN(64, by) === by)) return String(by)
  throw invalid(`the amount of an increment must be a safe integer, or a bigint of 64 bits (got ${shown(by)})`)
}

/** Parses an integer in a response. A node sends an integer beyond 2^53 as digits, and it stays exact as a bigint. */
export function integerOf(json: unknown): number | bigint | undefined {
  if (typeof json === 'number') return json
  return typeof json === 'string' && /^-?\d+$/.test(json) ? BigInt(json) : undefined
}

export function namesOf(what: string, names: unknown): readonly string[] {
  const list = isIterable(names) ? [...names] : null
  if (list?.every((name) => typeof name === 'string')) return list
  throw invalid(`${what} must be an array of strings (got ${shown(names)})`)
}

export function fieldsOf(fields: unknown): object {
  const isMap = fields instanceof Map && [...fields.keys()].every(isPropertyName)
  const object = isMap ? (Object.fromEntries(fields) as unknown) : fields
  if (!isRecord(object) || Symbol.iterator in object)
    throw invalid(`the fields must be an object (got ${shown(fields)})`)
  const absent = Object.keys(object).find((name) => object[name] === undefined)
  if (absent === undefined) return object
  throw invalid(`the field ${shown(absent)} is undefined; use removeFields to remove a field`, 'bad-value')
}

/** A change of a set or map. It travels as JSON also in a MessagePack batch, so that it means the same either way. */
export interface ElementChange {
  readonly verb: 'add' | 'set' | 'remove'
  /** An object of fields for `set`, and otherwise an array of names. */
  readonly json: string
}

export function changeOf(verb: ElementChange['verb'], operand: object): ElementChange {
  try {
    return { verb, json: encodeJson(operand) }
  } catch (error) {
    throw invalid(`the update cannot be stored: ${messageOf(error)}`, 'bad-value', error)
  }
}

export function updateContent({ verb, json }: ElementChange): Content {
  return { bytes: Buffer.from(`{"${verb}":${json}}`), contentType: 'application/json' }
}

/** The elements or fields that a change names. They come from its JSON, which a `toJSON` method may have replaced. */
export function namesIn({ verb, json }: ElementChange): readonly string[] {
  const operand: unknown = JSON.parse(json)
  if (verb !== 'set') return namesOf('the elements', operand)
  return isRecord(operand) ? Object.keys(operand) : []
}

/** Merges non-empty changes into one. A field may then appear twice: a node checks both values, and the last counts. */
export function joinedChange(verb: ElementChange['verb'], changes: readonly ElementChange[]): ElementChange {
  const items = changes.map(({ json }) => json.slice(1, -1)).join()
  return { verb, json: verb === 'set' ? `{${items}}` : `[${items}]` }
}

/** The number, array or object of a counter, set or map. Undefined for any other value. */
export function dataTypeValueOf({ contentType, value }: StoredSibling): unknown {
  const type = DATA_TYPE.exec(contentType)?.[1]
  if (type === undefined) return undefined
  const body: unknown = JSON.parse(Buffer.from(value).toString())
  const inner = isRecord(body) ? body['value'] : undefined
  return type === 'counter' ? integerOf(inner) : inner
}
