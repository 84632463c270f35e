// Runs `quorate export` and `quorate backup`. Both write the records of some buckets as lines, and can continue from
// the end of any page. A backup adds a header, a line before each bucket, compression and a checksum.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { type CommandIo, print, printJson, printStatus, warn } from '../command-io.ts'
import { counted } from '../display.ts'
import { CommandError, UsageError } from '../exit-status.ts'
import { startProgress } from '../progress.ts'
import { escapeText, quote } from '../terminal-text.ts'
import { bucketLine, compress, headerLine, trailer } from './backup-format.ts'
import { readBucket } from './bucket-reader.ts'
import { allBuckets, type BucketEntry, configuredBuckets, lookUpBucket } from './buckets.ts'
import { Connection } from './connection.ts'
import type { TransferFlags } from './flags.ts'
import { openOutput, type Output } from './output.ts'
import { lineOf } from './record.ts'
import { revisionFloorOf } from './revisions.ts'
import { Stopwatch } from './summary.ts'

interface DumpFlags extends TransferFlags {
  readonly r?: Level
  readonly resume?: boolean
}

/** Everything that a resumed run needs. */
interface Position {
  readonly startedAt: string
  readonly buckets: readonly string[]
  /** The bucket that is being read, and the cursor in it; null before its first page. */
  index: number
  cursor: string | null
  keys: number
  values: number
  /** The keys that were left out because their value is lost; absent if there are none. */
  lost?: number
}

interface Layout {
  readonly command: 'export' | 'backup'
  readonly prefix: string
  /** Writes what precedes the first bucket, and returns the buckets. */
  begin(connection: Connection, output: Output, startedAt: string): Promise<readonly string[]>
}

export function runExport(
  file: string,
  flags: DumpFlags & { bucket: string; prefix?: string },
  io: CommandIo,
): Promise<void> {
  const { bucket, prefix = '' } = flags
  return dump(file, { command: 'export', prefix, begin: () => Promise.resolve([bucket]) }, [bucket], flags, io)
}

/** Without `--bucket`, it takes all buckets. */
export function runBackup(file: string, flags: DumpFlags & { bucket?: string[] }, io: CommandIo): Promise<void> {
  const names = flags.bucket ?? []
  if (file === '-' && io.stdout.isTTY)
    throw new UsageError('a backup is compressed and is not shown on a terminal; name a file')
  const begin: Layout['begin'] = async (connection, output, startedAt) => {
    const buckets = names.length === 0 ? await allBuckets(connection) : await namedBuckets(connection, names)
    const isAtomic = buckets.some(({ settings }) => settings['conflict'] === 'atomic')
    const revisionFloor = isAtomic ? await revisionFloorOf(connection) : null
    const header = { startedAt, clusterId: connection.clusterId, buckets }
    await output.write(await compress(headerLine(revisionFloor === null ? header : { ...header, revisionFloor })))
    return buckets.map(({ name }) => name)
  }
  return dump(file, { command: 'backup', prefix: '', begin }, names, flags, io)
}

async function namedBuckets(connection: Connection, names: readonly string[]): Promise<BucketEntry[]> {
  const configured = new Set((await configuredBuckets(connection)).map(({ name }) => name))
  const entries: BucketEntry[] = []
  for (const name of new Set(names))
    entries.push({ name, configured: configured.has(name), settings: (await lookUpBucket(connection, name)).settings })
  return entries
}

async function dump(
  file: string,
  layout: Layout,
  names: readonly string[],
  flags: DumpFlags,
  io: CommandIo,
): Promise<void> {
  const { command, prefix } = layout
  await using connection = await Connection.open(flags, io)
  const job = JSON.stringify([command, connection.clusterId, names, prefix])
  await using output = await openOutput(file, job, flags.resume === true, io)
  const stopwatch = new Stopwatch()
  // The job and the checksum of the partial file tie the state to this command.
  let position = output.resumed as Position | undefined
  try {
    if (position === undefined) {
      const startedAt = new Date().toISOString()
      const buckets = await layout.begin(connection, output, startedAt)
      position = { startedAt, buckets, index: 0, cursor: null, keys: 0, values: 0 }
    } else printStatus(io, `resuming the ${command} of ${position.startedAt} after ${counted(position.keys, 'key')}`)
    stopwatch.countFrom(position.keys)
    await copyRecords(connection, output, layout, position, { flags, io, stopwatch, names })
    if (command === 'backup') await output.write(trailer(output.digest()))
    await output.finish()
  } catch (error) {
    throw await incomplete(error, command, output)
  }
  const { startedAt, buckets, keys, values, lost } = position
  const where = command === 'export' ? { bucket: buckets[0] } : { buckets: buckets.length }
  const summary = { file, ...where, keys, values, lost, bytes: output.bytes, startedAt, retries: connection.retries }
  const from = command === 'export' ? escapeText(buckets[0] ?? '') : counted(buckets.length, 'bucket')
  const done = `${counted(keys, 'key')} of ${from} ${command === 'export' ? 'exported' : 'backed up'}`
  const text = `${done} ${stopwatch.describe(keys)}: ${counted(values, 'value')}, ${output.bytes} bytes`
  const json = { ...summary, ...stopwatch.json(keys) }
  if (output.partialPath !== null) await (flags.json ? printJson(io, json) : print(io, `${text}\n`))
  else if (!flags.quiet) printStatus(io, flags.json ? JSON.stringify(json) : text)
  if (lost !== undefined)
    throw new CommandError(
      `the ${command} lacks ${counted(lost, 'key')} with a lost value, and holds all others; write or delete such a key, or restore it from an earlier backup`,
    )
}

interface Surroundings {
  readonly flags: DumpFlags
  readonly io: CommandIo
  readonly stopwatch: Stopwatch
  /** The buckets that the user named. */
  readonly names: readonly string[]
}

/** Advances `position` to the end. */
async function copyRecords(
  connection: Connection,
  output: Output,
  { command, prefix }: Layout,
  position: Position,
  { flags, io, stopwatch, names }: Surroundings,
): Promise<void> {
  const write = async (lines: string): Promise<void> => {
    if (lines !== '') await output.write(command === 'backup' ? await compress(lines) : Buffer.from(lines))
  }
  // A bar would mix with records that go to the same terminal.
  const progress = await startProgress(
    io,
    flags.quiet === true || (output.partialPath === null && io.stdout.isTTY === true),
  )
  try {
    for (const bucket of position.buckets.slice(position.index)) {
      const { readLevels } = await lookUpBucket(connection, bucket)
      const { index, cursor, keys: keysBefore } = position
      if (command === 'backup' && cursor === null) await write(bucketLine(bucket))
      const levels = flags.r === undefined ? readLevels : [flags.r]
      for await (const event of readBucket(connection, { bucket, prefix, levels, cursor })) {
        if (event.type === 'records') {
          await write(event.records.map(lineOf).join(''))
          position.keys += event.records.length
          for (const { values } of event.records) position.values += values.length
          for (const key of event.lost) {
            position.lost = (position.lost ?? 0) + 1
            warn(io, `${quote(key)} in ${quote(bucket)} is left out: value-lost: no intact copy of its value is left`)
          }
          continue
        }
        position.cursor = event.cursor
        if (event.cursor === null) position.index++
        await output.checkpoint(position)
        const text = `${bucket}: ${counted(position.keys, 'key')}, ${stopwatch.rate(position.keys)}/s`
        progress.update((index + event.fraction) / position.buckets.length, text)
      }
      if (names.includes(bucket) && cursor === null && position.keys === keysBefore)
        warn(io, `the bucket ${quote(bucket)} holds no keys${prefix === '' ? '' : ` that start with ${quote(prefix)}`}`)
    }
  } finally {
    progress.stop()
  }
}

async function incomplete(error: unknown, command: Layout['command'], output: Output): Promise<unknown> {
  if (!(error instanceof CommandError) || output.bytes === 0) return error
  // A pipeline hides the exit status. A backup lacks its checksum, and an export ends with a line that is not JSON.
  if (output.partialPath === null && command === 'export')
    await output.write(Buffer.from('THIS EXPORT IS INCOMPLETE\n')).catch(() => {})
  const advice = output.partialPath === null ? '' : `; add --resume to continue ${quote(output.partialPath)}`
  return new CommandError(`${error.message}\n${command} incomplete${advice}`, error.status)
}
