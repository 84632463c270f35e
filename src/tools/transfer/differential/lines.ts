// Splits the text of a backup into the lines of its buckets, and orders those lines as a listing does. It reads no more
// of a record than its key.

import { compareHash64 } from '../../../core/hash64.ts'
import { compareText } from '../../../core/membership/identity.ts'
import { type KeyHash, keyHash } from '../../../core/ring/key-hash.ts'
import { jsonObject, parseJson, textAt } from '../../command/json-object.ts'
import { LINE_FEED } from '../input/byte-window.ts'
import { BrokenInput } from '../input/item.ts'

export type Section =
  /** Some of a bucket's records and gone keys. Each bucket has at least one such section. */
  | { readonly type: 'keys'; readonly bucket: string; readonly lines: readonly Buffer[] }
  /** The header, the checksum of an unpacked file, or a line that does not belong in a backup. */
  | { readonly type: 'other'; readonly line: Buffer }

/** A key's position in the listing of its bucket. */
export interface KeyPosition {
  readonly hash: KeyHash
  readonly key: string
}

/** Every line is compared with these bytes, and an array is faster to index than a buffer. */
const RECORD_START: readonly number[] = [...Buffer.from('{"key":"')]
const QUOTE = 0x22

export function positionOf(bucket: string, key: string): KeyPosition {
  return { hash: keyHash(bucket, key), key }
}

export function precedes(a: KeyPosition, b: KeyPosition): boolean {
  return (compareHash64(a.hash, b.hash) || compareText(a.key, b.key)) < 0
}

/**
 * The line for a gone key: one that the base has and the cluster no longer does. It has no field `key`, so that no
 * reader takes it for a record.
 */
export function goneLine(key: string): string {
  return `${JSON.stringify({ gone: key })}\n`
}

/** Ends a bucket of a differential backup with the number of records that the base supplies. */
export function fromBaseLine(keys: number): string {
  return `${JSON.stringify({ fromBase: keys })}\n`
}

export function isGone(line: Buffer): boolean {
  return !startsRecord(line) && !jsonObject(parseJson(line.toString())).has('key')
}

/** Returns the key of a record's line, or of a gone key's line. */
export function keyOf(line: Buffer): string {
  if (startsRecord(line)) {
    const written = line.toString('utf8', RECORD_START.length, line.indexOf(QUOTE, RECORD_START.length))
    if (!written.includes('\\')) return written
  }
  const fields = jsonObject(parseJson(line.toString()))
  const key = textAt(fields, 'key') ?? textAt(fields, 'gone')
  if (key === null) throw new BrokenInput('one of its records has no valid key')
  return key
}

function startsRecord(line: Buffer): boolean {
  for (let at = 0; at < RECORD_START.length; at++) if (line[at] !== RECORD_START[at]) return false
  return true
}

/** Splits text into lines, each with its line feed. Any text after the last line feed is left out. */
export function splitLines(text: Buffer): Buffer[] {
  const lines: Buffer[] = []
  let start = 0
  for (let end = text.indexOf(LINE_FEED); end >= 0; end = text.indexOf(LINE_FEED, start)) {
    lines.push(text.subarray(start, end + 1))
    start = end + 1
  }
  return lines
}

export async function* sectionsOf(text: AsyncIterable<Buffer>): AsyncGenerator<Section, void> {
  let bucket: string | null = null
  for await (const chunk of wholeLines(text)) {
    const lines: Buffer[] = []
    for (const line of splitLines(chunk)) {
      if (bucket !== null && startsRecord(line)) {
        lines.push(line)
        continue
      }
      const json = line.toString()
      const fields = jsonObject(parseJson(json))
      if (bucket !== null && (fields.has('key') || fields.has('gone'))) lines.push(line)
      else if (!fields.has('fromBase') && json.trim() !== '') {
        if (bucket !== null) yield { type: 'keys', bucket, lines: lines.splice(0) }
        bucket = textAt(fields, 'bucket')
        if (bucket === null) yield { type: 'other', line }
      }
    }
    if (bucket !== null) yield { type: 'keys', bucket, lines }
  }
}

/** Regroups the text into chunks that each end with a line feed. */
async function* wholeLines(text: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  const unfinished: Buffer[] = []
  for await (const chunk of text) {
    const end = chunk.lastIndexOf(LINE_FEED) + 1
    if (end > 0) yield Buffer.concat([...unfinished.splice(0), chunk.subarray(0, end)])
    if (end < chunk.length) unfinished.push(chunk.subarray(end))
  }
  if (unfinished.length > 0) yield Buffer.concat([...unfinished, Buffer.of(LINE_FEED)])
}
