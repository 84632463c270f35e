// Tells the user which options would import a JSON input that has no keys, or that is one object around the items.
// Advice is derived from the input and tried on it, so that following it imports whole records under distinct keys.

import { isRecord } from '../../../clients/client/operations.ts'
import { shellWord } from '../../../support/shell-word.ts'
import { jsonObject } from '../../command/json-object.ts'
import { counted, quote } from '../../command/text.ts'
import { ID_FIELDS, type Item } from './item.ts'
import { fieldsOfRule, hasKey, ItemError, type KeyRule, ruleOfFields, toRecord } from './to-record.ts'

/** How deep and how many fields are searched for the key or the items. */
const SEARCH = { depthMax: 4, fieldsMax: 200 }
/** The most fields that a message offers as the one that holds the items. */
const COLLECTIONS_NAMED_MAX = 5
/** How many records of a collection are looked at. */
const SAMPLE_MAX = 1000

/** An array of records, or an object of records by id. */
interface Collection {
  readonly path: readonly string[]
  readonly records: readonly unknown[]
  readonly isArray: boolean
}

/** Suggests a key option, after trying it on the item. */
export function keyAdvice(item: Item): string {
  const [likely] = likelyKeyFields(item)
  if (likely !== undefined) return `to take the key from the item, use --key-field ${shellWord(likely)}`
  const usable = usableFields(item)
  if (usable.length === 0) return 'to number the items, use --key-position'
  const fields = usable.slice(0, 20).map(shellWord).join(', ')
  return `give --key-field one or more of the fields ${fields}, or number the items with --key-position`
}

/** The error message for a single object without a key, which lists the options for each way to read it. */
export function wrapperAdvice(wrapper: Item, rule: KeyRule): string {
  const members = jsonObject(wrapper.value)
  const collections = innerCollections(wrapper.value)
  const readings = collections.slice(0, COLLECTIONS_NAMED_MAX).map((one) => collectionAdvice(one, rule))
  // With one member, `--entries` would store all records under one key.
  if (members.size > 1 || collections.length === 0)
    readings.push(`to import each of its members as a key and a value, ${adding('', '--entries', rule)}`)
  // The id of one of its records does not identify the whole.
  const id = likelyKeyFields(wrapper).find((fields) => !fields.split('.').some(looksLikeId))
  const keyOption = rule === 'position' ? '' : id === undefined ? '--key-position' : `--key-field ${shellWord(id)}`
  readings.push(`to store it as one item, ${adding('--format jsonl', keyOption, rule)}`)
  const wanted = (fieldsOfRule(rule) ?? ['key']).map(quote).join(' and ')
  return `the input is a single JSON object${wanted && ` without the field ${wanted}`}: ${readings.join('; ')}`
}

function collectionAdvice({ path, records, isArray }: Collection, rule: KeyRule): string {
  const field = path.join('.')
  const options = adding(`--items-field ${shellWord(field)}`, isArray ? keyOptionFor(records, rule) : '--entries', rule)
  return `to import only the ${counted(records.length, isArray ? 'item' : 'member')} of ${quote(field)}, ${options}`
}

/** An import takes one option that determines the keys, so a new one replaces that of the user. */
function adding(options: string, keyOption: string, rule: KeyRule): string {
  if (rule === null || keyOption === '') return `add ${`${options} ${keyOption}`.trim()}`
  return `${options && `add ${options} and `}replace the key option by ${keyOption}`
}

/** An option that gives each record a key of its own. It is empty if the user's rule finds their keys. */
function keyOptionFor(records: readonly unknown[], rule: KeyRule): string {
  const items = records.slice(0, SAMPLE_MAX).map(itemOf)
  const [first] = items
  if (first === undefined || hasKey(first, rule)) return ''
  const isDistinct = (fields: string): boolean => {
    const keys = new Set(items.map((item) => keyFrom(item, fields)))
    return keys.size === items.length && !keys.has(null)
  }
  const fields = likelyKeyFields(first).find(isDistinct)
  return fields === undefined ? '--key-position' : `--key-field ${shellWord(fields)}`
}

/** An item that has only the fields from which a key can be made, because a record may be nested to any depth. */
function itemOf(record: unknown): Item {
  const pruned = (value: unknown, depth: number): unknown => {
    if (typeof value !== 'object') return value
    if (depth === 0 || !isRecord(value)) return null
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, pruned(member, depth - 1)]))
  }
  const value = pruned(record, SEARCH.depthMax)
  return { type: 'item', line: 1, bytes: Buffer.from(JSON.stringify(value)), value }
}

/** The fields of a wrapper that probably hold the items, the largest first. */
function innerCollections(wrapper: unknown): readonly Collection[] {
  if (holdsRecordsById(wrapper, 0)) return []
  const found = [...collectionsIn(wrapper, [])].toSorted((a, b) => b.records.length - a.records.length)
  if (found.length > 0) return found
  // The items may be plain values.
  const members = [...jsonObject(wrapper)]
  return members.flatMap(([name, member]): Collection[] => {
    if (Array.isArray(member)) return [{ path: [name], records: member, isArray: true }]
    const isAll = members.length === 1 && isRecord(member)
    return isAll ? [{ path: [name], records: Object.values(member), isArray: false }] : []
  })
}

/** It never looks inside a collection, because a list in one record is not the input's items. */
function* collectionsIn(value: unknown, parents: readonly string[]): Generator<Collection, undefined> {
  for (const [name, member] of parents.length < SEARCH.depthMax ? jsonObject(value) : []) {
    const path = [...parents, name]
    if (Array.isArray(member)) {
      if (member.some(isRecord)) yield { path, records: member, isArray: true }
    } else if (holdsRecordsById(member, path.length))
      yield { path, records: [...jsonObject(member).values()], isArray: false }
    else yield* collectionsIn(member, path)
  }
}

/**
 * Whether an object maps ids to records, instead of being a structure with named parts. Its members are then mostly
 * objects or arrays, and either their names look like ids or they resemble each other. The top level of a file is often a
 * structure of similar parts, such as `{"users": […], "orders": […]}`, so it needs more evidence.
 */
function holdsRecordsById(value: unknown, depth: number): boolean {
  const members = [...jsonObject(value).entries().take(SAMPLE_MAX)].filter(([, member]) => member !== null)
  const records = members.filter(([, member]) => typeof member === 'object')
  const isMost = (some: readonly unknown[]): boolean => 2 * some.length > members.length
  if (!isMost(records)) return false
  const hasIds = isMost(records.filter(([name]) => looksLikeId(name)))
  if (hasIds) return depth > 0 || members.length > 1
  if (records.length < 2) return false
  const shapes = records.map(([, member]) => (Array.isArray(member) && depth > 0 ? member[0] : member) as unknown)
  const byField = Map.groupBy(
    shapes.flatMap((shape) => [...jsonObject(shape).keys()]),
    (name) => name,
  )
  if (byField.entries().some(([name, uses]) => !/\d/.test(name) && uses.length > 1 && isMost(uses))) return true
  // Records may have no field in common. Collections side by side are the parts of a structure.
  const isPlainRecord = ([, member]: [string, unknown]): boolean =>
    isRecord(member) && Object.values(member).some((field) => typeof field !== 'object')
  return depth > 0 && members.every(isPlainRecord)
}

/** Whether a member's name is a number, a generated id or an email address. */
function looksLikeId(name: string): boolean {
  return /^-|[\d@]/.test(name)
}

/** The arguments of `--key-field` that probably identify the item, best first. */
function likelyKeyFields(item: Item): readonly string[] {
  const usable = usableFields(item)
  const names = pathsOf(item).toSorted((a, b) => a.length - b.length)
  const ids = ID_FIELDS.flatMap((pattern) => names.filter((path) => pattern.test(path.at(-1) ?? '')))
  // In the exports of MongoDB and DynamoDB an id is an object, such as {"$oid": "…"}, whose members make the key.
  const partsOf = (id: string): string => usable.filter((name) => name === id || name.startsWith(`${id}.`)).join()
  return ids.map((path) => partsOf(path.join('.'))).filter((fields) => keyFrom(item, fields) !== null)
}

function usableFields(item: Item): readonly string[] {
  return pathsOf(item)
    .map((path) => path.join('.'))
    .filter((name) => keyFrom(item, name) !== null)
}

/** The key that `--key-field` with this argument gives the item, or null if it fails. */
function keyFrom(item: Item, fields: string): string | null {
  try {
    return toRecord(item, 0, ruleOfFields(fields.split(','))).key
  } catch (error) {
    if (error instanceof ItemError) return null
    throw error
  }
}

function pathsOf(item: Item): readonly (readonly string[])[] {
  return [...pathsIn(item.value, SEARCH.depthMax).take(SEARCH.fieldsMax)]
}

/** The paths of an object's fields, and of the fields in those, down to `depth` levels. */
function* pathsIn(value: unknown, depth: number): Generator<readonly string[], undefined> {
  for (const [name, member] of depth > 0 ? jsonObject(value) : []) {
    yield [name]
    for (const path of pathsIn(member, depth - 1)) yield [name, ...path]
  }
}
