// Reads the input of an import. It converts the bytes to UTF-8, decides whether they are JSON or a table (CSV or TSV),
// and splits them into items: JSON values or rows. Each item becomes a record, which is a key with its values, or else
// is reported with the reason why it cannot.
//
// Where the input can be read in several ways, the user gets an error that names the option to add.

import { jsonObject, parseJson } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import type { ExportRecord } from '../../../support/export-record.ts'
import { shellWord } from '../../../support/shell-word.ts'
import { ByteWindow } from './byte-window.ts'
import { toUtf8 } from './decoding.ts'
import { conversionAdvice, isRedisCommands, REDIS_COMMANDS } from './foreign-exports.ts'
import { type BadItem, ID_FIELDS, type Item, needsOption, type Notify, TOO_LARGE } from './item.ts'
import { type JsonOptions, readJson } from './json-reader.ts'
import type { TableOptions } from './table-layout.ts'
import { readTable, sampleOf } from './table-reader.ts'
import type { Quoting } from './table-rows.ts'
import {
  fieldsOfRule,
  hasKey,
  ItemError,
  KeyFieldError,
  type KeyRule,
  resemblesExport,
  ruleOfFields,
  toRecord,
} from './to-record.ts'

type GivenTableOptions = Pick<TableOptions, 'delimiter' | 'headerLine' | 'columns' | 'shortRows' | 'onHeader'>

export type Format = 'json' | 'jsonl' | 'csv' | 'tsv'

export interface InputOptions extends Omit<JsonOptions, 'isLines'>, GivenTableOptions {
  /** The file's name, whose extension is a hint at the format. */
  readonly name: string
  /** How to form the key of an item, from `--key-field`, `--key-template` or `--key-position`. */
  readonly rule: KeyRule
  /** Whether some of the columns that form a key may be empty. */
  readonly partialKeys?: boolean | undefined
  readonly format?: Format
  readonly encoding?: string
  readonly quote?: Quoting
}

/** The result for one item: its record, or why it has none. `label` locates the item in messages, as in "line 7". */
export type Entry = { readonly label: string } & (
  | { readonly type: 'record'; readonly line: number; readonly record: ExportRecord }
  | BadItem
)

const EXTENSIONS: ReadonlyMap<string, Format> = new Map([
  ['json', 'json'],
  ['jsonl', 'jsonl'],
  ['ndjson', 'jsonl'],
  ['csv', 'csv'],
  ['tsv', 'tsv'],
  ['tab', 'tsv'],
])

/** The maximum number of warnings about items that resemble a line of an export, but are stored whole. */
const LOOKALIKES_NAMED_MAX = 5

/** How deep and how many fields are searched for one that can be suggested as the key. */
const SUGGESTED = { depthMax: 4, fieldsMax: 200 }

/**
 * Yields an entry for each item of the input. Throws a CommandError before the first entry if the input cannot be read
 * without another option, and BrokenInput at the point where it is truncated or cannot be read any further.
 */
export async function* readRecords(
  chunks: AsyncIterable<Uint8Array>,
  options: InputOptions,
  notify: Notify,
): AsyncGenerator<Entry, void> {
  const { rule } = options
  let position = 0
  let isFirst = true
  let lookalikes = 0
  for await (const item of await itemsOf(new ByteWindow(toUtf8(chunks, options.encoding, notify)), options, notify)) {
    if (isFirst && item.type === 'item' && !item.isRow) {
      isFirst = false
      const conversion = conversionAdvice(item.value)
      if (rule === null && (conversion !== null || !hasKey(item, rule)))
        throw needsOption(conversion ?? `line ${item.line} has no field "key"; ${keyAdvice(item)}`)
      if (conversion !== null) notify(conversion)
    }
    const entry = entryOf(item, position++, options)
    if (
      entry.type === 'record' &&
      item.type === 'item' &&
      lookalikes < LOOKALIKES_NAMED_MAX &&
      resemblesExport(item, rule)
    ) {
      lookalikes++
      notify(
        `line ${item.line} has no string in "text" or "base64", so the whole item is the value and "expiresAt" does not apply, as for all such items; if you mean that, add --key-field key`,
      )
    }
    yield entry
  }
}

function entryOf(item: Item | BadItem, position: number, { rule, partialKeys }: InputOptions): Entry {
  // With more items than lines so far, some items share a line, so the line alone may not identify this one.
  const label = item.line <= position ? `line ${item.line}, item ${position}` : `line ${item.line}`
  if (item.type === 'bad') return { ...item, label }
  try {
    return { type: 'record', label, line: item.line, record: toRecord(item, position, rule, partialKeys) }
  } catch (error) {
    if (!(error instanceof ItemError)) throw error
    const advice = error instanceof KeyFieldError ? `; ${keyAdvice(item)}` : ''
    return { type: 'bad', label, line: item.line, reason: error.message + advice }
  }
}

/** Suggests a key option, after trying it on the item. */
function keyAdvice(item: Item): string {
  const works = (option: string): boolean => {
    try {
      return toRecord(item, 0, ruleOfFields(option.split(','))).key !== ''
    } catch (error) {
      if (error instanceof ItemError) return false
      throw error
    }
  }
  const paths = [...pathsIn(item.value, SUGGESTED.depthMax).take(SUGGESTED.fieldsMax)]
  const usable = paths.map((path) => path.join('.')).filter(works)
  const names = paths.toSorted((a, b) => a.length - b.length)
  const ids = ID_FIELDS.flatMap((pattern) => names.filter((path) => pattern.test(path.at(-1) ?? '')))
  // In the exports of MongoDB and DynamoDB an id is an object, such as {"$oid": "…"}, whose members make the key.
  const partsOf = (id: string): string => usable.filter((name) => name === id || name.startsWith(`${id}.`)).join()
  const likely = ids.map((path) => partsOf(path.join('.'))).find(works)
  if (likely !== undefined) return `to take the key from the item, use --key-field ${shellWord(likely)}`
  if (usable.length === 0) return 'to number the items, use --key-position'
  const fields = usable.slice(0, 20).map(shellWord).join(', ')
  return `give --key-field one or more of the fields ${fields}, or number the items with --key-position`
}

/** The paths of an object's fields, and of the fields in those, down to `depth` levels. */
function* pathsIn(value: unknown, depth: number): Generator<readonly string[], undefined> {
  for (const [name, member] of depth > 0 ? jsonObject(value) : []) {
    yield [name]
    for (const path of pathsIn(member, depth - 1)) yield [name, ...path]
  }
}

/** Starts the reader for JSON or for tables. The options decide between them, or else `isTable` does. */
async function itemsOf(
  window: ByteWindow,
  options: InputOptions,
  notify: Notify,
): Promise<AsyncIterable<Item | BadItem>> {
  const named = EXTENSIONS.get(/\.(\w+)(?:\.gz)?$/i.exec(options.name)?.[1]?.toLowerCase() ?? '')
  const { format, entries, itemsField, delimiter, quote: quoting, headerLine, columns, shortRows, rule } = options
  const wantsJson = format === 'json' || format === 'jsonl' || entries === true || itemsField !== undefined
  const wantsTable =
    format === 'csv' || format === 'tsv' || (delimiter ?? quoting ?? headerLine ?? columns ?? shortRows) !== undefined
  if (wantsJson && wantsTable) throw needsOption('options for JSON and options for CSV cannot be combined')
  if (wantsTable || (!wantsJson && (await isTable(window, named, rule)))) {
    const table = {
      delimiter: delimiter ?? (format === 'tsv' ? '\t' : undefined),
      likelyDelimiter: named === 'tsv' ? '\t' : undefined,
      keyColumns: fieldsOfRule(rule),
    }
    return readTable(window, { ...options, ...table, quoting }, notify)
  }
  await window.fillTo(1)
  const isObject = /^\s*(?:[#/`].*[\r\n]\s*)*\{/.test(window.bytes.toString('latin1', 0, 4096))
  const items = readJson(window, { isLines: format === 'jsonl', entries, itemsField })
  const mayWrap = isObject && format !== 'jsonl' && entries !== true && itemsField === undefined
  return mayWrap ? unlessWrapper(items, rule, named === 'jsonl') : items
}

/**
 * Guesses from the start of the input whether it is a table rather than JSON, and throws if it is recognizably neither.
 * `named` is the format that the file's extension suggests. Extensions are often wrong, so content that looks like JSON
 * objects overrules it.
 */
async function isTable(window: ByteWindow, named: Format | undefined, rule: KeyRule): Promise<boolean> {
  const isNamedTable = named === 'csv' || named === 'tsv'
  // A pipe may be slow to deliver a whole sample, so first try to recognize JSON by its opening bracket.
  await window.fillTo(1)
  if (!isNamedTable && /^\s*[[{]/.test(window.bytes.toString('latin1', 0, 4096))) return false
  const text = (await sampleOf(window)).toString('utf8', 0, 16_384)
  if (/^\s*(?:\[\s*)?\{\s*"/.test(text)) return false
  if (isNamedTable || /^"?sep=/i.test(text)) return true
  if (isRedisCommands(text)) throw needsOption(REDIS_COMMANDS)
  if (/^\s*</.test(text))
    throw needsOption('the input looks like XML or HTML; import reads JSON, JSON Lines, CSV and TSV')
  const lines = text.split(/[\r\n]+/, 20).filter((line) => line.trim() !== '')
  if (lines.some((line) => /^\s*(?:\{\s*"|[[{]\s*$|\[\s*\{)/.test(line))) return false
  // Strings and numbers have no fields, so they can only be items that are numbered.
  return lines.slice(0, rule === 'position' ? 1 : undefined).some((line) => parseJson(line) === undefined)
}

/**
 * Passes the items on, but throws if the input is a backup or a wrapper. A wrapper is a single JSON object without a
 * key, such as `{"users": […]}`: it is more likely to contain the items than to be one. If the extension says JSON
 * Lines (`isNamedLines`), a single object counts as an item.
 */
async function* unlessWrapper(
  items: AsyncGenerator<Item | BadItem, void>,
  rule: KeyRule,
  isNamedLines: boolean,
): AsyncGenerator<Item | BadItem, void> {
  const advice = '; if the whole file is one object that holds the items, add --entries or --items-field'
  let first: Item | undefined
  while (first === undefined) {
    const { value: item } = await items.next()
    if (item === undefined) return
    if (item.type === 'item') first = item
    else yield item.reason === TOO_LARGE ? { ...item, reason: TOO_LARGE + advice } : item
  }
  if (jsonObject(first.value).has('quorateBackup')) {
    throw needsOption(
      'the input is a backup, which holds several buckets; load it with "quorate restore", and add --unverified if it was unpacked',
    )
  } else if (isNamedLines || (rule !== 'position' && hasKey(first, rule))) yield first
  else {
    const { value: second } = await items.next()
    if (second === undefined) throw needsOption(conversionAdvice(first.value) ?? wrapperAdvice(first, rule))
    yield* [first, second]
  }
  yield* items
}

/** The error message for a wrapper, which lists the options for each way to read it. */
function wrapperAdvice(item: Item, rule: KeyRule): string {
  const field = arrayFieldOf(item.value, 3)
  const readings = [
    ...(field === undefined ? [] : [`to import the array in ${quote(field)}, add --items-field ${shellWord(field)}`]),
    `to import each of its members as a key and a value, ${rule === null ? 'add' : 'replace the key option by'} --entries`,
    `to store it as one item, add --format jsonl${rule === 'position' ? '' : `, and ${keyAdvice(item)}`}`,
  ]
  const wanted = (fieldsOfRule(rule) ?? ['key']).map(quote).join(' and ')
  return `the input is a single JSON object${wanted && ` without the field ${wanted}`}: ${readings.join('; ')}`
}

/**
 * Finds the field of a wrapper that probably holds the items, and returns its dotted path. That is the first array of
 * objects within `depth` levels, or else the first array of any kind at the top level.
 */
function arrayFieldOf(value: unknown, depth: number): string | undefined {
  const members = [...jsonObject(value)]
  const own = members.find(([, member]) => Array.isArray(member) && jsonObject(member[0]).size > 0)
  if (own !== undefined || depth === 1) return own?.[0]
  for (const [name, member] of members) {
    const nested = arrayFieldOf(member, depth - 1)
    if (nested !== undefined) return `${name}.${nested}`
  }
  return depth === 3 ? members.find(([, member]) => Array.isArray(member))?.[0] : undefined
}
