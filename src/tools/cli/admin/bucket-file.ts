// Reads the file of `quorate bucket --apply`, and checks each setting against the schema that a node uses. The file has
// one of two forms:
//
//   {"buckets": [{"name": "carts", "settings": {"n": 3, …}}]}    the listing of `GET /v1/buckets`
//   {"carts": {"mode": "lww", "ttl": "30d"}}                     names with settings

import { readFile } from 'node:fs/promises'
import { buffer } from 'node:stream/consumers'
import { visit } from 'jsonc-parser'
import type { TSchema } from 'typebox'
import { Value } from 'typebox/value'
import { isRecord } from '../../../clients/client/operations.ts'
import { UsageError } from '../../command/exit-status.ts'
import { unreadableFile } from '../../command/file-errors.ts'
import { jsonObject, textAt } from '../../command/json-object.ts'
import { escapeText, quote } from '../../command/text.ts'
import { type BucketSettings, PRESETS, SETTINGS, settingsWhere } from '../../../core/membership/bucket-settings.ts'
import { messageOf } from '../../../errors.ts'
import { explainMismatch } from '../../../server/http/errors/schema-mismatch.ts'
import { BucketChangesJson, type BucketChangesShape } from '../../../server/http/openapi/schemas.ts'
import { checkNames } from '../../../server/service/checks.ts'
import { decodeText, parseJson } from '../../../support/config/text-file.ts'
import { parseProperty, propertyOf } from '../arguments/bucket-properties.ts'
import type { CommandIo } from '../terminal/command-io.ts'

export interface WantedBucket {
  readonly name: string
  /** A setting that is absent keeps its value. */
  readonly settings: Partial<BucketSettings>
  /** False for a bucket that a listing shows without settings of its own. It gets some only if they differ. */
  readonly configured: boolean
}

const SCHEMA: TSchema = BucketChangesJson
const EXAMPLE = '{"carts": {"mode": "lww"}}'
const ENTRY_FIELDS = ['name', 'configured', 'settings']

/** A listing leaves these settings out while they have their defaults, so there an absent one means its default. */
const OMITTED_IN_LISTINGS: Partial<BucketSettings> = Object.fromEntries(
  settingsWhere(({ group }) => group !== 'basic').map((name) => [name, SETTINGS[name].default]),
)
const ALWAYS_IN_LISTINGS = settingsWhere(({ group }) => group === 'basic')
/** Far more than either form has. The parsers are recursive, so a deeper file could exhaust the stack. */
const DEPTH_MAX = 32

/** `path` is `-` for standard input. Throws a UsageError that names the first fault. */
export async function readBucketFile(path: string, io: CommandIo): Promise<WantedBucket[]> {
  const bytes = await (path === '-' ? buffer(io.stdin) : readFile(path)).catch((error: unknown) => {
    throw unreadableFile(path, error)
  })
  const source = path === '-' ? 'standard input' : quote(path)
  return explaining(`nothing was changed, because of a fault in ${source}`, () => bucketsIn(documentOf(bytes)))
}

function explaining<T>(place: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw error instanceof UsageError ? new UsageError(`${place}: ${error.message}`) : error
  }
}

function documentOf(bytes: Uint8Array): unknown {
  let text: string
  try {
    text = decodeText(bytes)
  } catch (error) {
    throw new UsageError(messageOf(error))
  }
  if (text.trim() === '') throw new UsageError('it is empty')
  if (text.includes('\ufffd')) throw new UsageError('it is not valid UTF-8; save it in that encoding')
  refuseDeepNesting(text)
  const json = parseJson(text)
  if (json.type === 'syntax-error')
    throw new UsageError(`it is not valid JSON (line ${json.line}, column ${json.column})`)
  refuseRepeatedNames(text)
  return json.value
}

function refuseDeepNesting(text: string): void {
  const check = (_offset: number, _length: number, line: number, _column: number, pathOf: () => unknown[]): void => {
    if (pathOf().length >= DEPTH_MAX)
      throw new UsageError(
        `it is nested more than ${DEPTH_MAX} levels deep in line ${line + 1}; it must be an object such as ${EXAMPLE}`,
      )
  }
  visit(text, { onObjectBegin: check, onArrayBegin: check })
}

/** `JSON.parse` would silently keep the last of two properties with one name. */
function refuseRepeatedNames(text: string): void {
  const seen = new Set<string>()
  visit(text, {
    onObjectProperty(name, _offset, _length, line, _column, pathOf) {
      const path = JSON.stringify([...pathOf(), name])
      if (seen.has(path)) throw new UsageError(`${quote(name)} is given a second time in line ${line + 1}`)
      seen.add(path)
    },
  })
}

function bucketsIn(document: unknown): WantedBucket[] {
  if (!isRecord(document)) throw new UsageError(`it must be an object such as ${EXAMPLE}`)
  const listed = jsonObject(document).get('buckets')
  if (!Array.isArray(listed))
    return Object.entries(document).map(([name, given]) => ({
      name,
      settings: settingsOf(name, given),
      configured: true,
    }))
  const buckets = listed.map(listedBucket)
  // No other field of a listing is an object, so this one was meant as a bucket.
  const [stray] = Object.entries(document).find(([, value]) => isRecord(value)) ?? []
  if (stray !== undefined)
    throw new UsageError(`it has the list "buckets", and also has ${quote(stray)}; move that into the list`)
  for (const [name, entries] of Map.groupBy(buckets, (bucket) => bucket.name))
    if (entries.length > 1) throw new UsageError(`the bucket ${quote(name)} is listed more than once`)
  return buckets
}

function listedBucket(given: unknown, index: number): WantedBucket {
  const entry = jsonObject(given)
  const name = textAt(entry, 'name')
  if (name === null || [...entry.keys()].some((field) => !ENTRY_FIELDS.includes(field)))
    throw new UsageError(`entry ${index + 1} of "buckets" must have the form {"name": "carts", "settings": {…}}`)
  const named = settingsOf(name, entry.get('settings'))
  // Any other entry was written by hand, and changes only what it names.
  const isFromListing = ALWAYS_IN_LISTINGS.every((setting) => setting in named)
  const settings = isFromListing ? { ...OMITTED_IN_LISTINGS, ...named } : named
  return { name, settings, configured: entry.get('configured') !== false }
}

/** Names and values may be spelled as on the command line. The result has its preset expanded. */
function settingsOf(bucket: string, given: unknown): Partial<BucketSettings> {
  return explaining(`in the bucket ${quote(bucket)}`, () => {
    const badName = checkNames(bucket)
    if (badName !== null) throw new UsageError(escapeText(badName.detail))
    if (!isRecord(given)) throw new UsageError(`the settings must be an object, as in ${EXAMPLE}`)
    const changes = new Map<string, unknown>()
    for (const [spelling, value] of Object.entries(given)) {
      const name = propertyOf(spelling) ?? spelling
      if (changes.has(name)) throw new UsageError(`${name} is given twice, the second time as ${quote(spelling)}`)
      changes.set(name, typeof value === 'string' && propertyOf(name) ? parseProperty(name, value) : value)
    }
    const body = Object.fromEntries(changes)
    if (!isValid(body)) throw new UsageError(escapeText(explainMismatch(SCHEMA, body).detail))
    const { preset, ...settings } = body
    return { ...(preset && PRESETS[preset]), ...settings }
  })
}

function isValid(body: object): body is BucketChangesShape {
  return Value.Check(SCHEMA, body)
}
