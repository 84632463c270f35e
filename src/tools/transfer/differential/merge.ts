// Turns a differential backup and its base into the text of a full backup.

import { bucketLine, type OnProgress } from '../backup-format.ts'
import { type Base, BaseReader, checkFollows } from './base.ts'
import { isGone, type KeyPosition, sectionsOf } from './lines.ts'
import { BatchCursor, mergeLines, type Row } from './merge-lines.ts'

/** Yields the merged text. It has the header of the differential backup, which alone says which buckets there are. */
export async function* mergedText(
  difference: AsyncIterable<Buffer>,
  base: Base,
  onProgress: OnProgress,
): AsyncGenerator<Buffer, void> {
  await using reader = new BaseReader(base, onProgress)
  let bucket: string | null = null
  let previous: KeyPosition | null = null
  for await (const section of sectionsOf(difference)) {
    if (bucket !== null && (section.type === 'other' || section.bucket !== bucket)) yield* restOf(bucket, reader)
    if (section.type === 'other') {
      yield section.line
      continue
    }
    if (section.bucket !== bucket) {
      bucket = section.bucket
      previous = null
      yield Buffer.from(bucketLine(bucket))
      await reader.seek(bucket)
    }
    for await (const rows of mergeLines(bucket, [BatchCursor.of(section.lines), reader], 'first-ends')) {
      previous = checkOwnOrder(bucket, previous, rows)
      const records = rows.filter(({ lines }) => lines[0] === undefined || !isGone(lines[0]))
      if (records.length > 0) yield textOf(records)
    }
  }
  if (bucket !== null) yield* restOf(bucket, reader)
}

/** Yields the records that the base has left in the bucket. */
async function* restOf(bucket: string, reader: BaseReader): AsyncGenerator<Buffer, void> {
  for await (const rows of mergeLines(bucket, [reader])) yield textOf(rows)
}

/** Checks the order of the differential backup's keys, which an editor may have changed. Returns the last position. */
function checkOwnOrder(bucket: string, previous: KeyPosition | null, rows: readonly Row[]): KeyPosition | null {
  let last = previous
  for (const row of rows) if (row.lines[0] !== undefined) last = checkFollows(bucket, last, row.position)
  return last
}

function textOf(rows: readonly Row[]): Buffer {
  return Buffer.concat(rows.map(({ line }) => line))
}
