// Runs `quorate restore`. It reads the backup three times through one file descriptor: for its checksum, for the form
// of its records, and only then to write them.

import { createReadStream } from 'node:fs'
import { type FileHandle, mkdtemp, open, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type CommandIo, print, printJson, warn } from '../command-io.ts'
import { counted } from '../display.ts'
import { CommandError, EXIT, UsageError } from '../exit-status.ts'
import { unreadableFile } from '../file-errors.ts'
import { startProgress } from '../progress.ts'
import { escapeText, quote } from '../terminal-text.ts'
import { BackupFile, type BackupHeader } from './backup-format.ts'
import { BucketWriter, type WriterOptions } from './bucket-writer.ts'
import type { Bucket } from './buckets.ts'
import { Connection } from './connection.ts'
import { dataTypeOf } from './data-types.ts'
import type { WriteFlags } from './flags.ts'
import { BrokenInput } from './input/item.ts'
import { prepareBuckets, type SettingsFlags } from './restore-buckets.ts'
import { raiseRevisions } from './revisions.ts'
import { Stopwatch, Tally } from './summary.ts'

export interface RestoreFlags extends WriteFlags, SettingsFlags {
  readonly verify?: boolean
  /** The buckets to restore; by default all. */
  readonly bucket?: readonly string[]
}

interface Contents {
  readonly header: BackupHeader
  readonly sha256: string
  /** By bucket. `expired` counts values. */
  readonly counts: ReadonlyMap<string, { keys: number; values: number; expired: number }>
}

/** The most that are listed; the rest are only counted. */
const KEPT_NAMED_MAX = 10

export async function runRestore(file: string, flags: RestoreFlags, io: CommandIo): Promise<void> {
  await using handle = await openInput(file, io)
  const backup = new BackupFile(handle, (await handle.stat()).size)
  const contents = await verify(backup, file, flags, io)
  const wanted = flags.bucket ?? [...contents.counts.keys()]
  const absent = wanted.find((name) => !contents.counts.has(name))
  if (absent !== undefined) {
    const names = [...contents.counts.keys()].map(quote).join(', ') || 'none'
    throw new CommandError(`the backup has no bucket ${quote(absent)}; it has ${names}`, EXIT.notFound)
  }
  if (flags.verify === true) return describe(contents, file, flags, io)
  await using connection = await Connection.open(flags, io)
  const entries = contents.header.buckets.filter(({ name }) => wanted.includes(name))
  const buckets = await prepareBuckets(connection, entries, flags, io)
  if ([...buckets.values()].some(({ isAtomic }) => isAtomic)) await raiseRevisions(connection, contents.header, io)
  const keys = entries.reduce((sum, { name }) => sum + (contents.counts.get(name)?.keys ?? 0), 0)
  for (const { name, hasSiblings } of buckets.values()) {
    const count = contents.counts.get(name)
    if (!hasSiblings && count !== undefined && count.values > count.keys)
      warn(io, `${quote(name)} keeps no siblings, so each key gets only its newest value`)
  }
  const stopwatch = new Stopwatch()
  const tally = await load(connection, backup, { buckets, keys, stopwatch }, flags, io)
  const { stored, created, unchanged, kept, expired, failed } = tally
  if (flags.json) {
    const counts = { keys, stored, created, unchanged, kept, expired, failed, retries: connection.retries }
    const failures = Object.fromEntries(tally.reasons)
    await printJson(io, { file, buckets: buckets.size, ...counts, ...stopwatch.json(stored), failures })
  } else {
    const done = `${stored} of ${counted(keys, 'key')} restored into ${counted(buckets.size, 'bucket')}`
    const details = `${stored - unchanged} written, ${unchanged} unchanged, ${kept} kept, ${expired} expired, ${failed} failed`
    await print(io, `${done} ${stopwatch.describe(stored)}: ${details}\n`)
  }
  if (kept > 0) warn(io, `${counted(kept, 'key')} kept another value than the backup's; --overwrite replaces them`)
  if (failed === 0) return
  tally.printReasons()
  throw new CommandError('restore incomplete; fix the cause and run it again: stored keys are not written twice')
}

/** A pipe can be read only once, so it is copied to a temporary file that has no name. */
async function openInput(file: string, io: CommandIo): Promise<FileHandle> {
  try {
    const found = file === '-' ? null : await stat(file)
    if (found?.isDirectory()) throw new Error('it is a directory')
    if (found?.isFile()) return await open(file, 'r')
    const folder = await mkdtemp(join(tmpdir(), 'quorate-restore-'))
    const handle = await open(join(folder, 'backup'), 'wx+', 0o600)
    await rm(folder, { recursive: true })
    await writeFile(handle, found === null ? io.stdin : createReadStream(file))
    return handle
  } catch (error) {
    const isPartial = (await stat(`${file}.partial`).catch(() => null)) !== null
    const unreadable = unreadableFile(file, error)
    if (!isPartial) throw unreadable
    throw new UsageError(`${unreadable.message}; the backup is incomplete, and "quorate backup --resume" continues it`)
  }
}

async function verify(backup: BackupFile, file: string, flags: RestoreFlags, io: CommandIo): Promise<Contents> {
  const progress = await startProgress(io, flags.quiet === true)
  try {
    const sha256 = await backup.checkDigest((fraction) => progress.update(fraction, 'checking the checksum'))
    const counts = new Map<string, { keys: number; values: number; expired: number }>()
    const now = Date.now()
    let header: BackupHeader = { startedAt: '', clusterId: '', buckets: [] }
    let count = { keys: 0, values: 0, expired: 0 }
    for await (const part of backup.parts((fraction) => progress.update(fraction, 'checking the records'))) {
      if (part.type === 'header') header = part.header
      else if (part.type === 'bucket') counts.set(part.name, (count = { keys: 0, values: 0, expired: 0 }))
      else {
        count.keys++
        count.values += part.record.values.length
        count.expired += part.record.values.filter(({ expiresAtMs }) => (expiresAtMs ?? Infinity) <= now).length
      }
    }
    return { header, sha256, counts }
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    const effect = flags.verify === true ? '' : '\nnothing was restored'
    throw new CommandError(`${quote(file)} is not a valid backup: ${escapeText(error.message)}${effect}`)
  } finally {
    progress.stop()
  }
}

async function describe(
  { header, sha256, counts }: Contents,
  file: string,
  flags: RestoreFlags,
  io: CommandIo,
): Promise<void> {
  const { startedAt, clusterId } = header
  const buckets = header.buckets.map((bucket) => ({
    keys: 0,
    values: 0,
    expired: 0,
    ...bucket,
    ...counts.get(bucket.name),
  }))
  const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0)
  if (flags.json) return printJson(io, { file, startedAt, clusterId, sha256, keys, buckets })
  const lines = [
    `${quote(file)} is intact: ${counted(keys, 'key')} in ${counted(buckets.length, 'bucket')}, as of ${startedAt}`,
    ...buckets.map(
      (one) =>
        `  ${one.name}: ${counted(one.keys, 'key')}, ${counted(one.values, 'value')}, ${one.expired} expired since`,
    ),
  ]
  await print(io, `${lines.map(escapeText).join('\n')}\n`)
}

interface Target {
  readonly buckets: ReadonlyMap<string, Bucket>
  readonly keys: number
  readonly stopwatch: Stopwatch
}

async function load(
  connection: Connection,
  backup: BackupFile,
  { buckets, keys, stopwatch }: Target,
  { overwrite, concurrency, w, failuresMax, quiet = false }: RestoreFlags,
  io: CommandIo,
): Promise<Tally> {
  const tally = new Tally(io, failuresMax)
  const progress = await startProgress(io, quiet)
  let writer: BucketWriter | null = null
  let done = 0
  const onOutcome: WriterOptions['onOutcome'] = (outcome, key, bucket) => {
    const subject = (): string => `key ${quote(key)} in ${quote(bucket)}`
    tally.add(outcome, subject)
    if (outcome.type === 'kept' && tally.kept <= KEPT_NAMED_MAX)
      warn(io, `${subject()} holds another value, which is kept`)
    progress.update(++done / keys, `${bucket}: ${counted(done, 'key')}, ${stopwatch.rate(done)}/s`)
    if (tally.mustStop) writer?.stop()
  }
  const onConversion = (notice: string): void => warn(io, notice)
  const options = { policy: overwrite === true ? 'replace' : 'keep', concurrency, w, onOutcome, onConversion } as const
  try {
    let name = ''
    let saved: BackupHeader['buckets'] = []
    for await (const part of backup.parts(() => {})) {
      if (tally.mustStop) break
      if (part.type === 'record') await writer?.add(part.record, name)
      else if (part.type === 'header') saved = part.header.buckets
      else {
        await writer?.finish()
        name = part.name
        const bucket = buckets.get(name)
        const isPlain = dataTypeOf(String(saved.find((one) => one.name === name)?.settings['conflict'])) === null
        writer = bucket
          ? new BucketWriter(connection, bucket, { ...options, isPlain, readLevels: bucket.readLevels })
          : null
      }
    }
    await writer?.finish()
    return tally
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`restore incomplete, because the backup has changed: ${escapeText(error.message)}`)
  } finally {
    writer?.stop()
    progress.stop()
  }
}
