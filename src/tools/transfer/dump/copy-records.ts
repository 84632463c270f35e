// Copies the records of the buckets to the output, with a checkpoint at the end of each page.

import { markedLineOf } from '../../../support/export-record.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { SALVAGED } from '../backup-format.ts'
import { isCache, lookUpBucket, seesStrictWrites } from '../buckets.ts'
import type { Progress } from '../environment.ts'
import { readBucket, type ReaderEvent, salvageBucket } from './bucket-lines.ts'
import type { Position } from './position.ts'
import { isSalvage, type DumpRun } from './run.ts'
import { readSnapshot, SnapshotLost } from './snapshot.ts'

/** Advances `position` to the end, or to the end of the page after which the snapshot is lost, and returns why it was. */
export async function copyRecords(run: DumpRun, position: Position): Promise<string | null> {
  using progress = await run.env.startProgress(run.output.partialPath === null)
  try {
    for (const bucket of position.buckets.slice(position.index)) await copyBucket(run, position, bucket, progress)
    return null
  } catch (error) {
    if (error instanceof SnapshotLost) return error.message
    throw error
  }
}

async function copyBucket(run: DumpRun, position: Position, bucket: string, progress: Progress): Promise<void> {
  const { layout, output, stopwatch, env } = run
  const { prefix, names } = layout
  const { index, cursor, keys: keysBefore } = position
  const write = async (lines: string | Buffer): Promise<void> => {
    if (lines.length > 0) await output.write(await layout.encode(lines))
  }
  const sink = await layout.openSink(write, position, run.connection)
  // The bucket's line is written only once the first page has arrived. Otherwise a pipe that loses its snapshot before
  // that page would get the line twice.
  let bucketLine = cursor === null ? layout.bucketLine(bucket) : ''
  let fraction = 0
  let hasGap = false
  for await (const event of await readerOf(run, position, bucket)) {
    await write(bucketLine)
    bucketLine = ''
    if (event.type === 'records') {
      await sink.add(marked(event.lines, position), event.lost)
      position.keys += event.keys
      position.values += event.values
      for (const [key, reason] of event.lost) {
        position.lost = (position.lost ?? 0) + 1
        env.warn(`${quote(key)} in ${quote(bucket)} is left out: ${escapeText(reason)}`)
      }
    } else if (event.type === 'page-end') {
      await sink.endPage(event.cursor === null)
      await endPage(run, position, event.cursor)
      const text = `${bucket}: ${counted(position.keys, 'key')}, ${stopwatch.rate(position.keys)}/s`
      fraction = event.cursor === null ? 1 : Math.max(fraction, event.fraction)
      progress.update((index + fraction) / position.buckets.length, text)
    } else if (event.type === 'loss') {
      position.mayLackKeys = true
    } else if (!hasGap) {
      hasGap = true
      // A cache may drop any key, so a replica that has lost some of them in a crash is as good as any other.
      if (event.type === 'resyncing' && isCache(await lookUpBucket(run.connection, bucket))) continue
      env.warn(`keys of ${quote(bucket)} may be missing, because their replicas are out of reach or resyncing`)
      position.isPartial = true
    }
  }
  if (cursor === null && position.keys === keysBefore && names.includes(bucket))
    env.warn(`the bucket ${quote(bucket)} holds no keys${prefix === '' ? '' : ` that start with ${quote(prefix)}`}`)
}

async function readerOf(run: DumpRun, position: Position, bucket: string): Promise<AsyncIterable<ReaderEvent>> {
  const { layout, options, connection, env } = run
  const { snapshot, cursor } = position
  const range = { bucket, prefix: layout.prefix, cursor }
  if (snapshot.type === 'reading') return readSnapshot(connection, { ...range, id: snapshot.id })
  const found = await lookUpBucket(connection, bucket)
  if (options.r !== undefined && !seesStrictWrites(found, options.r) && !position.isSalvaged) {
    env.warn(`the ${layout.command} ${SALVAGED}`)
    position.isSalvaged = true
  }
  const levels = options.r === undefined ? found.readLevels : [options.r]
  const read = isSalvage(options) ? salvageBucket : readBucket
  return read(connection, { ...range, levels })
}

/** Marks the first record after a snapshot was abandoned. */
function marked(lines: Buffer, position: Position): Buffer {
  const { snapshot } = position
  if (snapshot.type !== 'abandoned' || snapshot.isMarked || lines.length === 0) return lines
  position.snapshot = { type: 'abandoned', isMarked: true }
  const end = lines.indexOf('\n') + 1
  return Buffer.concat([Buffer.from(markedLineOf(lines.toString('utf8', 0, end))), lines.subarray(end)])
}

async function endPage({ output, keeper }: DumpRun, position: Position, cursor: string | null): Promise<void> {
  const { snapshot } = position
  position.cursor = cursor
  if (cursor === null) position.index++
  const endsSnapshot = snapshot.type === 'reading' && position.index === position.atomicBuckets
  if (endsSnapshot) position.snapshot = { type: 'complete', takenAt: snapshot.takenAt }
  await output.checkpoint(position)
  if (!endsSnapshot) return
  // A run that resumed from an earlier checkpoint would find the snapshot released, and start over.
  await output.saveCheckpoint()
  keeper.release()
}
