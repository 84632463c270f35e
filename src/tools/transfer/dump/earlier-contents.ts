// Summarizes the existing file that an export or a backup is about to replace. It looks only at the start of each line,
// so it takes a small part of the time that writing the file took.

import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { jsonObject, parseJson, textAt } from '../../command/json-object.ts'
import { type BackupHeader, outlineOfFile } from '../backup-format.ts'
import { LINE_FEED } from '../input/byte-window.ts'
import { toUtf8 } from '../input/decoding.ts'

export interface EarlierContents {
  readonly modifiedAt: Date
  /** Null unless the file is a backup. */
  readonly header: BackupHeader | null
  readonly isSalvaged: boolean
  /** For a differential backup, these include the keys that its base supplies. */
  readonly keys: number
  /** The buckets of a backup that hold keys. */
  readonly buckets: ReadonlySet<string>
  /** Some of the file cannot be read, or is no part of an export or a backup. */
  readonly hasUnknownParts: boolean
}

/** Enough for a whole line that names a bucket. */
const LINE_START_BYTES = 2048
const RECORD = /^\s*\{(?:.*,)??\s*"key"\s*:/
const BUCKET = /^\{"bucket":/
const FROM_BASE = /^\{"fromBase":(\d+)\}/
const WITHOUT_DATA = /^(?:\s*$|\{"(?:quorateBackup|sha256)":|\{"gone":"|THIS EXPORT IS INCOMPLETE)/

/** Null if there is no such file. It stops reading at `keysMax` keys. */
export async function earlierContents(path: string, keysMax: number = Infinity): Promise<EarlierContents | null> {
  const found = await stat(path).catch(() => null)
  if (found === null) return null
  const outline = await outlineOfFile(path)
  const buckets = new Set<string>()
  let bucket: string | null = null
  let keys = 0
  let hasUnknownParts = false
  const file = createReadStream(path)
  try {
    for await (const lines of lineStarts(toUtf8(file, undefined, () => {}))) {
      for (const line of lines) {
        if (WITHOUT_DATA.test(line)) continue
        const count = RECORD.test(line) ? 1 : Number(FROM_BASE.exec(line)?.[1])
        if (!Number.isNaN(count)) {
          keys += count
          if (bucket !== null && count > 0) buckets.add(bucket)
        } else if (outline !== null && BUCKET.test(line)) bucket = textAt(jsonObject(parseJson(line)), 'bucket')
        else hasUnknownParts = true
      }
      if (keys >= keysMax) break
    }
  } catch {
    // The file may be anything, and must not keep a new backup from being saved.
    hasUnknownParts = true
  } finally {
    file.destroy()
  }
  const header = outline?.header ?? null
  return { modifiedAt: found.mtime, header, isSalvaged: outline?.isSalvaged === true, keys, buckets, hasUnknownParts }
}

/** Yields the starts of the lines that end in each chunk. */
async function* lineStarts(chunks: AsyncIterable<Buffer>): AsyncGenerator<string[]> {
  let unfinished: Buffer = Buffer.alloc(0)
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([unfinished, chunk])
    const lines: string[] = []
    let start = 0
    for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, start)) {
      lines.push(bytes.toString('utf8', start, Math.min(end, start + LINE_START_BYTES)))
      start = end + 1
    }
    unfinished = bytes.subarray(start, start + LINE_START_BYTES)
    yield lines
  }
  yield [unfinished.toString()]
}
