// Reads the input of an import. It converts the bytes to UTF-8, decides whether they are JSON or a table (CSV or TSV),
// and splits them into items: JSON values or rows. Each item becomes a record, which is a key with its values, or else
// is reported with the reason why it cannot.
//
// Where the input can be read in several ways, the user gets an error that names the option to add.

import { jsonObject, parseJson } from '../../command/json-object.ts'
import type { ExportRecord } from '../../../support/export-record.ts'
import { keyAdvice, wrapperAdvice } from './advice.ts'
import { ByteWindow } from './byte-window.ts'
import { toUtf8 } from './decoding.ts'
import { conversionAdvice, isRedisCommands, REDIS_COMMANDS } from './foreign-exports.ts'
import { type BadItem, type Item, needsOption, type Notify, TOO_LARGE } from './item.ts'
import { type JsonOptions, readJson } from './json-reader.ts'
import type { TableOptions } from './table-layout.ts'
import { readTable, sampleOf } from './table-reader.ts'
import type { Quoting } from './table-rows.ts'
import { fieldsOfRule, hasKey, ItemError, KeyFieldError, type KeyRule, resemblesExport, toRecord } from './to-record.ts'

type GivenTableOptions = Pick<TableOptions, 'delimiter' | 'headerLine' | 'columns' | 'shortRows' | 'onHeader'>

export type Format = 'json' | 'jsonl' | 'csv' | 'tsv'

export interface InputOptions extends Omit<JsonOptions, 'isLines' | 'hasKeyOption'>, GivenTableOptions {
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
  const items = readJson(window, { isLines: format === 'jsonl', entries, itemsField, hasKeyOption: rule !== null })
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
  const advice =
    '; if the whole file is one object that holds the items, add --entries if they are its members, or else --items-field with the field that holds them'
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
    let { value: next } = await items.next()
    const read: (Item | BadItem)[] = [first]
    // One last line that is not JSON, such as a comment or the end of a code fence, is no second item.
    if (next?.type === 'bad' && rule !== 'position') {
      read.push(next)
      next = (await items.next()).value
    }
    if (next === undefined) throw needsOption(conversionAdvice(first.value) ?? wrapperAdvice(first, rule))
    yield* [...read, next]
  }
  yield* items
}
