// A key with its values, and the line of JSON that stands for it in exports and backups.

import { isUtf8 } from 'node:buffer'
import { contentEncodingOf, userMetaOf } from '../core/causality/content-encoding.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import type { Version } from '../core/causality/version.ts'

/** The content type, encoding and metadata values are header values: each character is one byte. */
export interface Value {
  readonly bytes: Buffer
  readonly contentType: string
  readonly contentEncoding: string | null
  readonly meta: readonly (readonly [name: string, value: string])[]
  /** Null: the value never expires. Undefined: the writer or the bucket decides. */
  readonly expiresAtMs: number | null | undefined
}

export interface ExportRecord {
  readonly key: string
  /** At least one, except for a key that a mirror deletes. Siblings are ordered from oldest to newest. */
  readonly values: readonly Value[]
}

export interface ExportLine {
  /** With its line end. */
  readonly text: string
  /** The number of siblings. */
  readonly values: number
}

/** The content type of a listing with `lines=true`. */
export const PAGE_OF_LINES_TYPE = 'application/x-ndjson'

/** Such a page has at most this many keys if the request has no `limit`. */
export const PAGE_OF_LINES_KEYS_MAX = 3500

/** The first line of such a page. */
export interface PageHead {
  readonly cursor: string | null
  readonly more: boolean
  /** The partition in which the next page begins, and the number of partitions. They are equal after the last page. */
  readonly partition: number
  readonly partitions: number
  /** The number of lines that follow, and of the values in them. */
  readonly lines: number
  readonly values: number
  /** The keys that the caller must read itself. Each belongs `after` this many of the lines. */
  readonly unread: readonly { readonly key: string; readonly after: number }[]
}

/** `transfer/input/to-record.ts` reads it back. */
export function lineOf({ key, values }: ExportRecord): string {
  const [only] = values
  const fields =
    only !== undefined && values.length === 1
      ? withFieldsOf(only, { key })
      : { key, siblings: values.map((value) => withFieldsOf(value, {})) }
  return `${JSON.stringify(fields)}\n`
}

/** The line for the versions that a read has returned. Siblings of the same millisecond keep their order. */
export function exportLineOf(key: string, versions: readonly Version[]): ExportLine {
  const oldestFirst =
    versions.length === 1
      ? versions
      : versions.toSorted((a, b) => msFromHybrid(a.timestamp) - msFromHybrid(b.timestamp))
  const values = valuesOf(oldestFirst)
  return { text: lineOf({ key, values }), values: values.length }
}

/** Leaves out tombstones. */
export function valuesOf(versions: readonly Version[]): Value[] {
  const values: Value[] = []
  for (const { content, expiresAtMs } of versions) {
    if (content === null) continue
    const { bytes, contentType } = content
    values.push({
      bytes: Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
      contentType,
      contentEncoding: contentEncodingOf(content) ?? null,
      meta: userMetaOf(content),
      expiresAtMs,
    })
  }
  return values
}

/** Marks the line of the first record that is live data, in an export or backup that began with a snapshot. */
export function markedLineOf(line: string): string {
  return `${JSON.stringify({ ...(JSON.parse(line) as object), snapshot: false })}\n`
}

/** Assigns the fields one by one, because spreading objects would take most of a line's time. */
function withFieldsOf(value: Value, fields: Record<string, unknown>): object {
  const { bytes, contentType, contentEncoding, meta, expiresAtMs } = value
  const text = textOf(bytes)
  if (text === null) fields['base64'] = bytes.toString('base64')
  else fields['text'] = text
  fields['contentType'] = headerJson(contentType)
  if (contentEncoding !== null) fields['contentEncoding'] = contentEncoding
  if (meta.length > 0) fields['meta'] = Object.fromEntries(meta.map(([name, header]) => [name, headerJson(header)]))
  fields['expiresAt'] = typeof expiresAtMs === 'number' ? new Date(expiresAtMs).toISOString() : expiresAtMs
  return fields
}

/** Text from this size on is written in base64 if its escapes would be longer, which bounds the size of a line. */
const LARGE_TEXT_BYTES = 64 * 1024

/** Null if the value is written in base64. */
function textOf(bytes: Buffer): string | null {
  if (!isUtf8(bytes)) return null
  return bytes.length < LARGE_TEXT_BYTES || quotedBytesOf(bytes) < bytes.length * 1.33 ? bytes.toString() : null
}

/** The size of each byte of UTF-8 within a JSON string. */
const ESCAPED_BYTES = Uint8Array.from(
  { length: 256 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - 2,
)

/** The size of UTF-8 text as a JSON string. Encoding it to find out would put two more copies on the heap. */
export function quotedBytesOf(text: Uint8Array): number {
  let bytes = 2
  for (let at = 0; at < text.length; at++) bytes += ESCAPED_BYTES[text[at] as number] as number
  return bytes
}

function headerJson(value: string): string | { readonly base64: string } {
  if (!/[\x80-\uffff]/.test(value)) return value
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString('base64') }
}

export function sizeOf({ key, values }: ExportRecord): number {
  return values.reduce(
    (sum, { bytes, meta }) => sum + bytes.length + (meta.length && meta.flat().join('').length),
    key.length,
  )
}

/** False if a PUT's headers can certainly carry the content type and metadata unchanged. */
export function mayNotFitHeaders({ contentType, meta }: Value): boolean {
  const isPadded = (text: string): boolean => text.trim() !== text
  return (
    contentType.length > 8192 || meta.length > 512 || isPadded(contentType) || meta.some(([, text]) => isPadded(text))
  )
}
