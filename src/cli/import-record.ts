// Converts one item of an import into a key, a value and a content type.

import { valueIn } from './json-items.ts'
import { textAt, jsonObject, type JsonObject } from './json-object.ts'

export interface ImportRecord {
  readonly key: string
  readonly body: Buffer
  readonly contentType: string
}

/** How an item's key is derived. `own` uses the item's "key" field or, without one, its position. */
export type KeyRule =
  | { readonly type: 'fields'; readonly fields: readonly string[] }
  | { readonly type: 'template'; readonly template: string }
  | { readonly type: 'own' }

const JSON_TYPE = 'application/json'

/** Throws an Error that says what is wrong with the item. */
export function toRecord(item: Buffer, index: number, rule: KeyRule): ImportRecord {
  const parsed: unknown = JSON.parse(item.toString('utf8'))
  const fields = jsonObject(parsed)
  switch (rule.type) {
    case 'fields':
      return { key: rule.fields.map((name) => fieldText(fields, name)).join('/'), body: item, contentType: JSON_TYPE }
    case 'template':
      return {
        key: rule.template.replace(/\{([^{}]+)\}/g, (_, name: string) => fieldText(fields, name)),
        body: item,
        contentType: JSON_TYPE,
      }
    case 'own': {
      const key = fields.has('key') ? fieldText(fields, 'key') : null
      return key === null ? { key: String(index), body: item, contentType: JSON_TYPE } : keyed(key, fields, item)
    }
  }
}

/**
 * Handles `{key, text | base64 | value, contentType}`, the shape of the API's JSON. Without a value field, the whole
 * item is stored.
 */
function keyed(key: string, fields: JsonObject, item: Buffer): ImportRecord {
  const contentType = textAt(fields, 'contentType')
  const text = textAt(fields, 'text')
  if (text !== null) {
    refuseOthers(fields, 'text')
    return { key, body: Buffer.from(text), contentType: contentType ?? 'text/plain; charset=utf-8' }
  }
  const base64 = textAt(fields, 'base64')
  if (base64 !== null) {
    refuseOthers(fields, 'base64')
    return { key, body: Buffer.from(base64, 'base64'), contentType: contentType ?? 'application/octet-stream' }
  }
  const value = fields.has('value') ? valueIn(item, 'value') : null
  if (value !== null) refuseOthers(fields, 'value')
  return { key, body: value ?? item, contentType: contentType ?? JSON_TYPE }
}

/** If one field is the value, any additional field would be dropped silently, so the item is refused. */
function refuseOthers(fields: JsonObject, value: string): void {
  const other = [...fields.keys()].find((name) => name !== 'key' && name !== 'contentType' && name !== value)
  if (other !== undefined)
    throw new Error(`its field "${other}" would be lost beside "${value}": --key-field key stores whole items`)
}

function fieldText(fields: JsonObject, name: string): string {
  const value = fields.get(name)
  if (typeof value === 'string') return value
  // Parsing has rounded this number, so two different keys could collide.
  if (typeof value === 'number' && Number.isInteger(value) && !Number.isSafeInteger(value))
    throw new Error(`its field "${name}" is too large a number to be a key: write it as text`)
  if (typeof value === 'number' || typeof value === 'boolean') return String(value)
  throw new Error(
    value === undefined ? `it has no field "${name}"` : `its field "${name}" is neither text nor a number`,
  )
}
