// Turns one item of an import or a backup into a key and its values.

import { encodeHeader } from '../../../clients/client/transport/http.ts'
import { isRecord } from '../../../clients/client/operations.ts'
import { isHeaderText } from '../../command/header-text.ts'
import { jsonObject, type JsonObject } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import { KEY_BYTES_MAX } from '../../../server/service/limits.ts'
import { dateTimeMsOf } from '../../../support/date-time.ts'
import type { ExportRecord, Value } from '../../../support/export-record.ts'
import { conversionAdvice } from './foreign-exports.ts'
import { type Item, TOO_LARGE, VALUE_BYTES_MAX } from './item.ts'
import { memberOf } from './json-scanner.ts'
import { columnOf } from './table-layout.ts'

/**
 * How to form an item's key: literal text and field names in alternation, beginning and ending with text. `user/{id}`
 * is `['user/', 'id', '']`. With null, the key is the item's own.
 */
export type KeyRule = readonly string[] | 'position' | null

/** Says what is wrong with one item. */
export class ItemError extends Error {}

/** The field that should hold an item's key is missing, or is neither text nor a number. */
export class KeyFieldError extends ItemError {}

const JSON_TYPE = 'application/json'
const VALUE_FIELDS = ['text', 'base64', 'value'] as const
const DEFAULT_TYPES = { text: 'text/plain; charset=utf-8', base64: 'application/octet-stream', value: JSON_TYPE }
const PRINTABLE_ASCII = /^[ -~]+$/
const NO_META: Value['meta'] = []
const ATTRIBUTES = new Set(['contentType', 'contentEncoding', 'meta', 'expiresAt'])

export function ruleOfFields(names: readonly string[]): KeyRule {
  return [...names.flatMap((name, at) => [at === 0 ? '' : '/', name]), '']
}

export function ruleOfTemplate(template: string): KeyRule {
  return template.split(/\{([^{}]+)\}/)
}

export function fieldsOfRule(rule: KeyRule): readonly string[] | null {
  return rule === 'position' ? [] : (rule?.filter((_, at) => at % 2 === 1) ?? null)
}

/** Whether the item has the fields that the rule names. */
export function hasKey(item: Item, rule: KeyRule): boolean {
  if (rule === null) return item.key !== undefined || (!item.isRow && isRecord(item.value) && 'key' in item.value)
  return fieldsOfRule(rule)?.every((name) => fieldOf(item, name) !== undefined) === true
}

/** Converts an item to a record. Throws an ItemError if its key or value cannot be stored. */
export function toRecord(item: Item, position: number, rule: KeyRule, allowsEmptyCells: boolean = false): ExportRecord {
  return ordinaryRecord(item, rule) ?? anyRecord(item, position, rule, allowsEmptyCells)
}

/**
 * The fast path, for a line with a short key and one value without metadata. Returns null for any other item, and
 * otherwise returns or throws what `anyRecord` would.
 */
export function ordinaryRecord(item: Item, rule: KeyRule): ExportRecord | null {
  const { value: fields } = item
  if (!mayDescribe(item, rule) || !isRecord(fields) || item.bytes.length > VALUE_BYTES_MAX) return null
  const field = 'text' in fields ? 'text' : 'base64' in fields ? 'base64' : 'value'
  for (const name in fields)
    if (name !== 'key' && name !== field && name !== 'contentType' && name !== 'expiresAt') return null
  const { key, contentType = DEFAULT_TYPES[field], expiresAt } = fields
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  if (typeof key !== 'string' || 3 * key.length > KEY_BYTES_MAX || !key.isWellFormed()) return null
  if (key === '' || key === '.' || key === '..') return null
  if (typeof contentType !== 'string' || !PRINTABLE_ASCII.test(contentType) || !(field in fields)) return null
  const given = field === 'value' ? '' : fields[field]
  if (typeof given !== 'string' || !given.isWellFormed()) return null
  const bytes = bytesOf(item, field, given)
  return {
    key,
    values: [{ bytes, contentType, contentEncoding: null, meta: NO_META, expiresAtMs: expiryOf(expiresAt) }],
  }
}

export function anyRecord(item: Item, position: number, rule: KeyRule, allowsEmptyCells: boolean): ExportRecord {
  const key = keyOf(item, position, rule)
  const fields = fieldsOfRule(rule) ?? []
  const empty = fields.filter((name) => fieldOf(item, name)?.value === '')
  if (empty.length > 0 && empty.length === fields.length) throw new ItemError('its key is empty')
  // In a table, an empty cell is how a field is missing.
  if (empty[0] !== undefined && item.isRow && !allowsEmptyCells)
    throw new ItemError(`its key is empty in the column ${quote(empty[0])}; --partial-keys accepts that`)
  if (Buffer.byteLength(key) > KEY_BYTES_MAX) throw new ItemError(`its key has more than ${KEY_BYTES_MAX} bytes`)
  if (!key.isWellFormed()) throw new ItemError('its key has an unpaired surrogate, so it is not valid Unicode')
  if (key === '' || key === '.' || key === '..')
    throw new ItemError(key ? `its key cannot be "${key}"` : 'its key is empty')
  const values = mayDescribe(item, rule) ? describedValues(item) : [whole(item, JSON_TYPE)]
  if (values.some(({ bytes }) => bytes.length > VALUE_BYTES_MAX)) throw new ItemError(TOO_LARGE)
  return { key, values }
}

/** Whether the item may describe a value, as a line of an export does, instead of being the value itself. */
function mayDescribe(item: Item, rule: KeyRule): boolean {
  return rule === null && item.key === undefined && hasKey(item, null)
}

/** Whether an item that `toRecord` stores whole may have been meant as a line of an export. */
export function resemblesExport(item: Item, rule: KeyRule): boolean {
  if (!mayDescribe(item, rule) || !isRecord(item.value)) return false
  const { text, base64, value } = item.value
  if (typeof text === 'string' || typeof base64 === 'string' || value !== undefined) return false
  const fields = withoutMark(jsonObject(item.value))
  const hasField = ['text', 'base64', 'expiresAt'].some((name) => fields.has(name))
  return hasField || (fields.size > 1 && hasOnlyExportFields(fields))
}

function hasOnlyExportFields(fields: JsonObject): boolean {
  return [...fields.keys()].every((name) => ['key', ...VALUE_FIELDS].includes(name) || ATTRIBUTES.has(name))
}

/**
 * Throws for a line of an export that has lost its value. An export gives every value a content type and an expiry, so
 * an item with both and no foreign field is taken for such a line.
 */
function refuseExportWithoutValue(fields: JsonObject): void {
  if (valueFieldOf(fields) !== undefined) return
  if (fields.has('contentType') && fields.has('expiresAt') && hasOnlyExportFields(fields))
    throw new ItemError(
      'it is a line of an export, but lacks a string in "text" or "base64"; add the value, or remove the line',
    )
}

function keyOf(item: Item, position: number, rule: KeyRule): string {
  if (rule === 'position') return String(position)
  if (rule !== null) return rule.map((part, at) => (at % 2 === 0 ? part : keyText(item, part))).join('')
  return item.key ?? keyText(item, 'key')
}

function keyText(item: Item, name: string): string {
  const field = fieldOf(item, name)
  if (field === undefined) throw new KeyFieldError(`it has no field ${quote(name)}`)
  const { value, path } = field
  if (typeof value === 'string' || typeof value === 'boolean') return String(value)
  if (typeof value !== 'number') throw new KeyFieldError(`its field ${quote(name)} is neither text nor a number`)
  // Parsing may have rounded the number, and two keys would then collide.
  return path.reduce((bytes, part) => memberOf(bytes, part) ?? bytes, item.bytes).toString()
}

interface Field {
  readonly value: unknown
  readonly path: readonly string[]
}

/** Finds a field by its name, or else a nested one by the dots in it. */
function fieldOf({ value: root, isRow }: Item, name: string): Field | undefined {
  const follow = (path: readonly string[]): Field | undefined => {
    let value = root
    for (const part of path) {
      if (!isRecord(value) || !Object.hasOwn(value, part)) return undefined
      value = value[part]
    }
    return { value, path }
  }
  const exact = follow([name])
  if (exact !== undefined || !isRecord(root)) return exact
  if (!isRow) return follow(name.trim().split('.'))
  const names = Object.keys(root)
  return follow([names[columnOf(names, name)] ?? name])
}

function whole({ bytes }: Item, contentType: string): Value {
  return { bytes, contentType, contentEncoding: null, meta: [], expiresAtMs: undefined }
}

/** Whether a record has the mark of `markedLineOf`. Backups up to release 0.10.0 have it in the content type. */
export function isMarked(record: unknown): boolean {
  if (!isRecord(record)) return false
  const { snapshot, siblings, contentType } = record
  if (snapshot === false || (isRecord(contentType) && contentType['snapshot'] === false)) return true
  return Array.isArray(siblings) && isMarked(siblings[0])
}

/** Handles the lines of an export, and `{key, value}`. Any other item is itself the value. */
function describedValues(item: Item): readonly Value[] {
  const fields = withoutMark(jsonObject(item.value))
  const siblings = fields.get('siblings')
  if (fields.size === 2 && Array.isArray(siblings) && siblings.length > 0) {
    const all = siblings.map(jsonObject)
    for (const one of all) refuseExportWithoutValue(one)
    // An ordinary item, such as one about a person, may have a field "siblings" too.
    if (all.every((one) => valueFieldOf(one) === 'text' || valueFieldOf(one) === 'base64'))
      return all.map((one) => valueOf(one, item))
  }
  if (valueFieldOf(fields) !== undefined) return [valueOf(fields, item)]
  refuseExportWithoutValue(fields)
  const contentType = fields.get('contentType')
  return [whole(item, typeof contentType === 'string' ? headerOf('content type', contentType) : JSON_TYPE)]
}

function withoutMark(fields: JsonObject): JsonObject {
  return fields.get('snapshot') === false ? new Map([...fields].filter(([name]) => name !== 'snapshot')) : fields
}

function valueFieldOf(fields: JsonObject): (typeof VALUE_FIELDS)[number] | undefined {
  return VALUE_FIELDS.find((name) => (name === 'value' ? fields.has(name) : typeof fields.get(name) === 'string'))
}

function valueOf(fields: JsonObject, item: Item): Value {
  const field = valueFieldOf(fields) ?? 'value'
  for (const name of fields.keys()) {
    if (name !== 'key' && name !== field && !ATTRIBUTES.has(name))
      throw new ItemError(
        `its field ${quote(name)} would be lost beside "${field}": ${conversionAdvice(item.value) ?? '--key-field key stores whole items'}`,
      )
  }
  const given = field === 'value' ? '' : String(fields.get(field))
  if (!given.isWellFormed()) throw new ItemError(`its "${field}" has an unpaired surrogate, so it is not valid Unicode`)
  const encoding = fields.get('contentEncoding') ?? null
  return {
    bytes: bytesOf(item, field, given),
    contentType: headerOf('content type', fields.get('contentType') ?? DEFAULT_TYPES[field]) || DEFAULT_TYPES.base64,
    contentEncoding: encoding === null || encoding === 'identity' ? null : headerOf('content encoding', encoding),
    meta: metaOf(fields.get('meta') ?? {}),
    expiresAtMs: expiryOf(fields.get('expiresAt')),
  }
}

/** `given` is the string in the field `text` or `base64`. */
function bytesOf(item: Item, field: (typeof VALUE_FIELDS)[number], given: string): Buffer {
  if (field === 'value') return memberOf(item.bytes, field) ?? item.bytes
  return field === 'text' ? Buffer.from(given) : fromBase64(given)
}

/**
 * Decodes base64 in either alphabet, with or without line breaks and padding. It checks the text first, because Node's
 * decoder silently skips invalid characters.
 */
function fromBase64(text: string): Buffer {
  const digits = text.replace(/[\r\n]/g, '').replace(/==?$/, '')
  if (digits.length % 4 === 1 || /[^\w+/-]/.test(digits)) throw new ItemError('its "base64" is not valid base64')
  return Buffer.from(digits, 'base64')
}

/** `given` is text, or `{"base64"}` for bytes that are not UTF-8. */
function headerOf(what: string, given: unknown): string {
  const base64 = typeof given === 'string' ? null : jsonObject(given).get('base64')
  const isText = typeof given === 'string' && given.isWellFormed()
  if (!isText && typeof base64 !== 'string') throw new ItemError(`its ${what} is not text`)
  const value = isText ? encodeHeader(given) : fromBase64(String(base64)).toString('latin1')
  if (isHeaderText(value)) return value
  throw new ItemError(`its ${what} has a line break or control character`)
}

function metaOf(given: unknown): Value['meta'] {
  if (!isRecord(given)) throw new ItemError('its "meta" is not an object of strings')
  const meta = new Map<string, string>()
  for (const [name, value] of Object.entries(given)) {
    if (!/^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/.test(name) || meta.has(name.toLowerCase()))
      throw new ItemError(`its metadata name ${quote(name)} is not a header name, or is given twice`)
    meta.set(name.toLowerCase(), headerOf(`metadata ${quote(name)}`, value))
  }
  return [...meta]
}

/** Parses `expiresAt`. It refuses a number, which could be seconds or milliseconds, and a time without its zone. */
function expiryOf(given: unknown): number | null | undefined {
  if (given === undefined || given === null) return given
  const ms = typeof given === 'string' ? dateTimeMsOf(given) : null
  if (ms !== null) return ms
  throw new ItemError('its "expiresAt" is neither null nor a time with its zone, such as 2030-01-02T03:04:05Z')
}
