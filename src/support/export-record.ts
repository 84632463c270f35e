// A key with its values, and the line of JSON that stands for it in exports and backups.

import { isUtf8 } from 'node:buffer'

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

/** `transfer/input/to-record.ts` reads it back. */
export function lineOf({ key, values }: ExportRecord): string {
  return lineOfFields(key, values.map(fieldsOf))
}

/** The line of the first record that is live data, in an export that began with a snapshot. */
export function markedExportLineOf({ key, values }: ExportRecord): string {
  return lineOfFields(key, values.map(fieldsOf), { snapshot: false })
}

/**
 * The same for a backup. Release 0.4.0 must restore it, and refuses a record with an unknown field anywhere but inside
 * its content type. So the mark is there.
 */
export function markedBackupLineOf({ key, values }: ExportRecord): string {
  const fields = values.map((value, at) => {
    if (at > 0) return fieldsOf(value)
    const base64 = Buffer.from(value.contentType, 'latin1').toString('base64')
    return { ...fieldsOf(value), contentType: { base64, snapshot: false } }
  })
  return lineOfFields(key, fields)
}

function lineOfFields(key: string, fields: readonly object[], mark?: object): string {
  const described = fields.length === 1 ? fields[0] : { siblings: fields }
  return `${JSON.stringify({ key, ...described, ...mark })}\n`
}

function fieldsOf({ bytes, contentType, contentEncoding, meta, expiresAtMs }: Value): object {
  return {
    ...textOrBase64(bytes),
    contentType: headerJson(contentType),
    ...(contentEncoding !== null && { contentEncoding }),
    ...(meta.length > 0 && { meta: Object.fromEntries(meta.map(([name, value]) => [name, headerJson(value)])) }),
    expiresAt: typeof expiresAtMs === 'number' ? new Date(expiresAtMs).toISOString() : expiresAtMs,
  }
}

/** Text from this size on is written in base64 if its escapes would be longer, which bounds the size of a line. */
const LARGE_TEXT_BYTES = 64 * 1024

function textOrBase64(bytes: Buffer): { readonly text: string } | { readonly base64: string } {
  const text = isUtf8(bytes) ? bytes.toString() : null
  const isText =
    text !== null && (bytes.length < LARGE_TEXT_BYTES || Buffer.byteLength(JSON.stringify(text)) < bytes.length * 1.33)
  return isText ? { text } : { base64: bytes.toString('base64') }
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
