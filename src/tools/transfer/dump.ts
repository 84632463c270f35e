// Runs `quorate export` and `quorate backup`. Both write the records of some buckets as lines, and can continue from
// the end of any page. A backup adds a header, a line before each bucket, compression and a checksum.

import { realpath, rename, stat } from 'node:fs/promises'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { unwritableFile } from '../command/file-errors.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import { bucketLine, caveatsMember, compress, headerLine, headerOfFile, SALVAGED, trailer } from './backup-format.ts'
import { readBucket, salvageBucket } from './bucket-reader.ts'
import { allBuckets, type BucketEntry, configuredBuckets, lookUpBucket, seesStrictWrites } from './buckets.ts'
import { type Connection, ReplacedError } from './connection.ts'
import type { Environment } from './environment.ts'
import { openOutput, type Output } from './output.ts'
import { lineOf } from '../../support/key-record.ts'
import { revisionFloorOf } from './revisions.ts'
import { Stopwatch } from './summary.ts'

interface DumpOptions {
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
  /** The keys that were left out because they cannot be read; absent if there are none. */
  lost?: number
  /** Some partition had no complete replica within reach. */
  isPartial?: boolean
  /** This run or an earlier one has read from too few replicas to see every strict write. */
  isSalvaged?: boolean
}

interface Layout {
  readonly command: 'export' | 'backup'
  readonly prefix: string
  /** The buckets that the user named. */
  readonly names: readonly string[]
  /** Writes what precedes the first bucket, and returns the buckets. */
  begin(connection: Connection, output: Output, startedAt: string): Promise<Pick<Position, 'buckets' | 'isPartial'>>
}

export function runExport(
  file: string,
  options: DumpOptions & { bucket: string; prefix?: string },
  env: Environment,
): Promise<void> {
  const { bucket, prefix = '' } = options
  const begin: Layout['begin'] = () => Promise.resolve({ buckets: [bucket] })
  return dump(file, { command: 'export', prefix, names: [bucket], begin }, options, env)
}

/** Without `--bucket`, it takes all buckets. */
export function runBackup(file: string, options: DumpOptions & { bucket?: string[] }, env: Environment): Promise<void> {
  const names = options.bucket ?? []
  const begin: Layout['begin'] = async (connection, output, startedAt) => {
    const listed =
      names.length === 0
        ? await allBuckets(connection, isSalvage(options))
        : { buckets: await namedBuckets(connection, names) }
    const { buckets } = listed
    const isAtomic = buckets.some(({ settings }) => settings['conflict'] === 'atomic')
    const revisionFloor = isAtomic ? await revisionFloorOf(connection) : null
    const header = {
      startedAt,
      clusterId: connection.clusterId,
      buckets,
      ...(isSalvage(options) && { salvaged: true }),
    }
    await output.write(await compress(headerLine(revisionFloor === null ? header : { ...header, revisionFloor })))
    return { ...listed, buckets: buckets.map(({ name }) => name) }
  }
  return dump(file, { command: 'backup', prefix: '', names, begin }, options, env)
}

function isSalvage({ r }: DumpOptions): boolean {
  return r === 1 || r === 'one'
}

/** A scheduled backup of a cluster that was created again must not replace the last backup of the old one. */
async function keepForeignBackup(file: string, { clusterId }: Connection, env: Environment): Promise<void> {
  const header = await headerOfFile(file)
  if (header === null || header.clusterId === clusterId) return
  await setAside(file, encodeURIComponent(header.clusterId), 'held a backup of a different cluster, which', env)
}

/** A salvage that lacks partitions must not replace a file that may have them. */
async function keepEarlierFile(file: string, env: Environment): Promise<void> {
  const found = await stat(file).catch(() => null)
  if (found) await setAside(file, found.mtime.toISOString().replaceAll(':', ''), 'may hold the missing keys, and', env)
}

async function setAside(file: string, suffix: string, why: string, env: Environment): Promise<void> {
  const path = await realpath(file)
  const kept = `${path}.${suffix}`
  await rename(path, kept).catch((error: unknown) => Promise.reject(unwritableFile(kept, error, EXIT.failed)))
  env.warn(`${quote(file)} ${why} is kept as ${quote(kept)}`)
}

async function namedBuckets(connection: Connection, names: readonly string[]): Promise<BucketEntry[]> {
  const configured = await configuredBuckets(connection)
  const entries: BucketEntry[] = []
  for (const name of new Set(names))
    entries.push({ name, configured: configured.has(name), settings: (await lookUpBucket(connection, name)).settings })
  return entries
}

async function dump(file: string, layout: Layout, options: DumpOptions, env: Environment): Promise<void> {
  const { command, prefix, names } = layout
  await using connection = await env.connect()
  const job = JSON.stringify([command, connection.clusterId, names, prefix])
  await using output = await openOutput(file, job, options.resume === true, env)
  const stopwatch = new Stopwatch()
  if (isSalvage(options)) env.warn(`the ${command} ${SALVAGED}`)
  // The job and the checksum of the partial file tie the state to this command.
  let position = output.resumed as Position | undefined
  try {
    if (position === undefined) {
      const startedAt = new Date().toISOString()
      const listed = await layout.begin(connection, output, startedAt)
      position = { startedAt, ...listed, index: 0, cursor: null, keys: 0, values: 0 }
    } else env.note(`resuming the ${command} of ${position.startedAt} after ${counted(position.keys, 'key')}`)
    if (position.isSalvaged && !isSalvage(options)) env.warn(`the ${command} ${SALVAGED}`)
    if (isSalvage(options)) position.isSalvaged = true
    stopwatch.countFrom(position.keys)
    await copyRecords(connection, output, layout, position, { options, env, stopwatch })
    await connection.confirm()
    if (command === 'backup') await endBackup(output, position)
    if (command === 'backup' && output.partialPath !== null) await keepForeignBackup(file, connection, env)
    if (position.isPartial && output.partialPath !== null) await keepEarlierFile(file, env)
    await output.finish()
  } catch (error) {
    throw await incomplete(error, command, output)
  }
  const { startedAt, buckets, keys, values, lost, isPartial, isSalvaged } = position
  const where = command === 'export' ? { bucket: buckets[0] } : { buckets: buckets.length }
  const summary = { file, ...where, keys, values, lost, bytes: output.bytes, startedAt, retries: connection.retries }
  const from = command === 'export' ? escapeText(buckets[0] ?? '') : counted(buckets.length, 'bucket')
  const done = `${counted(keys, 'key')} of ${from} ${command === 'export' ? 'exported' : 'backed up'}`
  const text = `${done} ${stopwatch.describe(keys)}: ${counted(values, 'value')}, ${counted(output.bytes, 'byte')}${isSalvaged ? '; it may be stale' : ''}`
  const json = { ...summary, salvaged: isSalvaged, partial: isPartial, ...stopwatch.json(keys) }
  await env.summarize(json, text, output.partialPath === null)
  if (isPartial)
    throw new CommandError(
      `the ${command} is saved but incomplete, because some partitions have no complete replica within reach; keep the previous one, and run this again when more members are up`,
      EXIT.quorumNotMet,
    )
  if (lost !== undefined)
    throw new CommandError(
      `the ${command} lacks ${counted(lost, 'key')} with a lost or unreadable value, and holds all others; write or delete such a key, or restore it from an earlier backup`,
    )
}

async function endBackup(output: Output, { isSalvaged = false, isPartial = false, lost = 0 }: Position): Promise<void> {
  if (isSalvaged || isPartial || lost > 0)
    await output.write(caveatsMember({ salvaged: isSalvaged, partial: isPartial, lost }))
  await output.write(trailer(output.digest()))
}

interface Surroundings {
  readonly options: DumpOptions
  readonly env: Environment
  readonly stopwatch: Stopwatch
}

/** Advances `position` to the end. */
async function copyRecords(
  connection: Connection,
  output: Output,
  { command, prefix, names }: Layout,
  position: Position,
  { options, env, stopwatch }: Surroundings,
): Promise<void> {
  const write = async (lines: string): Promise<void> => {
    if (lines !== '') await output.write(command === 'backup' ? await compress(lines) : Buffer.from(lines))
  }
  const progress = await env.startProgress(output.partialPath === null)
  try {
    for (const bucket of position.buckets.slice(position.index)) {
      const found = await lookUpBucket(connection, bucket)
      if (options.r !== undefined && !seesStrictWrites(found, options.r) && !position.isSalvaged) {
        env.warn(`the ${command} ${SALVAGED}`)
        position.isSalvaged = true
      }
      const { index, cursor, keys: keysBefore } = position
      if (command === 'backup' && cursor === null) await write(bucketLine(bucket))
      const levels = options.r === undefined ? found.readLevels : [options.r]
      const read = isSalvage(options) ? salvageBucket : readBucket
      let hasGap = false
      for await (const event of read(connection, { bucket, prefix, levels, cursor })) {
        if (event.type === 'gap') {
          if (!hasGap) env.warn(`keys of ${quote(bucket)} may be missing, because their replicas are out of reach`)
          position.isPartial = hasGap = true
          continue
        }
        if (event.type === 'records') {
          await write(event.records.map(lineOf).join(''))
          position.keys += event.records.length
          for (const { values } of event.records) position.values += values.length
          for (const [key, reason] of event.lost) {
            position.lost = (position.lost ?? 0) + 1
            env.warn(`${quote(key)} in ${quote(bucket)} is left out: ${escapeText(reason)}`)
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
        env.warn(`the bucket ${quote(bucket)} holds no keys${prefix === '' ? '' : ` that start with ${quote(prefix)}`}`)
    }
  } finally {
    progress.stop()
  }
}

async function incomplete(error: unknown, command: Layout['command'], output: Output): Promise<unknown> {
  if (!(error instanceof CommandError) || (error.status === EXIT.usage && output.bytes === 0)) return error
  // A pipeline hides the exit status. A backup lacks its checksum, and an export ends with a line that is not JSON.
  if (output.partialPath === null && command === 'export')
    await output.write(Buffer.from('THIS EXPORT IS INCOMPLETE\n')).catch(() => {})
  if (output.bytes === 0) return error
  const advice =
    output.partialPath === null || error instanceof ReplacedError
      ? ''
      : `; add --resume to continue ${quote(output.partialPath)}`
  return new CommandError(`${error.message}\n${command} incomplete${advice}`, error.status)
}
