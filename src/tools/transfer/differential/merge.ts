// Merges a differential backup with its base into the text of a full backup. Both have the keys of a bucket in the same
// order, so the merge holds only a few lines of each.

import { bucketLine, type OnProgress } from '../backup-format.ts'
import { type Base, BaseReader, nextPosition } from './base.ts'
import { isGone, keyOf, type KeyPosition, positionOf, precedes, sectionsOf } from './lines.ts'

const CHUNK_BYTES = 64 * 1024

/** Yields the merged text. It has the header of the differential backup, which alone says which buckets there are. */
export async function* mergedText(
  difference: AsyncIterable<Buffer>,
  base: Base,
  onProgress: OnProgress,
): AsyncGenerator<Buffer, void> {
  await using reader = new BaseReader(base, onProgress)
  const chunk: Buffer[] = []
  let chunkBytes = 0
  const add = (line: Buffer): void => {
    chunk.push(line)
    chunkBytes += line.length
  }
  const takeChunk = (): Buffer => {
    chunkBytes = 0
    return Buffer.concat(chunk.splice(0))
  }

  /** Adds the base's records before `end`, or all that the bucket has left, and drops the one at `end`. */
  async function* copyBase(bucket: string, end: KeyPosition | null): AsyncGenerator<Buffer, void> {
    for (;;) {
      const line = reader.line ?? (await reader.fill())
      if (line === null) return
      if (end !== null) {
        const position = positionOf(bucket, keyOf(line))
        if (position.key === end.key) reader.advance()
        if (!precedes(position, end)) return
      }
      add(line)
      reader.advance()
      if (chunkBytes >= CHUNK_BYTES) yield takeChunk()
    }
  }

  let bucket: string | null = null
  let previous: KeyPosition | null = null
  for await (const section of sectionsOf(difference)) {
    if (bucket !== null && (section.type === 'other' || section.bucket !== bucket)) yield* copyBase(bucket, null)
    if (section.type === 'other') add(section.line)
    else {
      if (section.bucket !== bucket) {
        bucket = section.bucket
        previous = null
        add(Buffer.from(bucketLine(bucket)))
        await reader.seek(bucket)
      }
      for (const line of section.lines) {
        previous = nextPosition(bucket, previous, line)
        yield* copyBase(bucket, previous)
        if (!isGone(line)) add(line)
      }
    }
    if (chunkBytes > 0) yield takeChunk()
  }
  if (bucket !== null) yield* copyBase(bucket, null)
  if (chunkBytes > 0) yield takeChunk()
}
