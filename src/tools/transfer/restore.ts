// Runs `quorate restore`. It reads the backup three times through one file descriptor: for its checksum, for the form
// of its records, and only then to write them.

import { CommandError, EXIT } from '../command/exit-status.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import {
  BackupFile,
  type BackupHeader,
  type Caveats,
  MAY_LACK_KEYS,
  NO_SNAPSHOT,
  type Packing,
  SALVAGED,
} from './backup-format.ts'
import { BucketWriter, type WriterOptions } from './bucket-writer.ts'
import { type Bucket, type BucketEntry, isAtomicEntry } from './buckets.ts'
import type { Connection } from './connection.ts'
import { dataTypeOf } from './data-types.ts'
import type { Environment } from './environment.ts'
import { BrokenInput } from './input/item.ts'
import { prepareBuckets, type SettingsOptions } from './restore-buckets.ts'
import { raiseRevisions } from './revisions.ts'
import { openBackup } from './source.ts'
import { Stopwatch, Tally } from './summary.ts'

export interface RestoreOptions extends Pick<WriterOptions, 'concurrency' | 'w'>, SettingsOptions {
  readonly failuresMax: number
  readonly verify?: boolean
  /** Accepts a backup that was unpacked or packed again. */
  readonly unverified?: boolean
  /** The buckets to restore; by default all. */
  readonly bucket?: readonly string[]
}

interface Contents {
  readonly header: BackupHeader
  readonly packing: Packing
  /** Null unless the packing is the original one. */
  readonly sha256: string | null
  readonly caveats: Caveats
  /** By bucket. `expired` counts values. */
  readonly counts: ReadonlyMap<string, { keys: number; values: number; expired: number }>
}

/** The most that are listed; the rest are only counted. */
const KEPT_NAMED_MAX = 10

export async function runRestore(file: string, options: RestoreOptions, env: Environment): Promise<void> {
  await using handle = await openBackup(file, env)
  const backup = new BackupFile(handle, (await handle.stat()).size)
  const contents = await verify(backup, file, options, env)
  checkPacking(contents.packing, file, options, env)
  const wanted = options.bucket ?? [...contents.counts.keys()]
  const absent = wanted.find((name) => !contents.counts.has(name))
  if (absent !== undefined) {
    const names = [...contents.counts.keys()].map(quote).join(', ') || 'none'
    throw new CommandError(`the backup has no bucket ${quote(absent)}; it has ${names}`, EXIT.notFound)
  }
  warnOfCaveats(contents.caveats, env)
  // Without `await`, a failure would count as unhandled while the file is being closed.
  if (options.verify === true) return await describe(contents, file, env)
  await using connection = await env.connect()
  const entries = contents.header.buckets.filter(({ name }) => wanted.includes(name))
  const buckets = await prepareBuckets(connection, entries, options, env.warn)
  if ([...buckets.values()].some(({ isAtomic }) => isAtomic))
    await raiseRevisions(connection, contents.header, env.warn)
  const keys = entries.reduce((sum, { name }) => sum + (contents.counts.get(name)?.keys ?? 0), 0)
  for (const { name, hasSiblings } of buckets.values()) {
    const count = contents.counts.get(name)
    if (!hasSiblings && count !== undefined && count.values > count.keys)
      env.warn(`${quote(name)} keeps no siblings, so each key gets only its newest value`)
  }
  const stopwatch = new Stopwatch()
  const tally = await load(connection, backup, { buckets, keys, stopwatch }, options, env)
  const { stored, created, unchanged, kept, expired, failed } = tally
  const counts = { keys, stored, created, unchanged, kept, expired, failed, retries: connection.retries }
  const failures = Object.fromEntries(tally.reasons)
  const json = {
    file,
    buckets: buckets.size,
    ...counts,
    ...stopwatch.json(stored),
    failures,
    ...jsonOf(contents),
  }
  const done = `${stored} of ${counted(keys, 'key')} restored into ${counted(buckets.size, 'bucket')}`
  const details = `${stored - unchanged} written, ${unchanged} unchanged, ${kept} kept, ${expired} expired, ${failed} failed`
  const lines = [`${done} ${stopwatch.describe(stored)}: ${details}`, ...snapshotLines(contents, entries)]
  await env.summarize(json, lines.map(escapeText).join('\n'))
  if (kept > 0) env.warn(`${counted(kept, 'key')} kept another value than the backup's; --overwrite replaces them`)
  if (kept > 0 && connection.hasSeenLoss)
    env.warn(
      'the cluster has lost data, so a kept value may be older than the backup; keep this file until you have checked those keys, or add --overwrite, which also undoes later writes to them',
    )
  if (failed === 0) return
  tally.printReasons()
  throw new CommandError('restore incomplete; fix the cause and run it again: stored keys are not written twice')
}

function checkPacking(packing: Packing, file: string, options: RestoreOptions, env: Environment): void {
  if (packing === 'original') return
  const how = packing === 'unpacked' ? 'unpacked' : 'unpacked and packed again, or compressed twice'
  const cause = `${quote(file)} is a backup that was ${how}`
  if (options.unverified !== true)
    throw new CommandError(
      `${cause}, so its checksum cannot be checked; use the original file, or add --unverified to accept this one${effectOfRefusal(options)}`,
    )
  env.warn(
    `${cause}, so its checksum and its caveats are gone: nothing shows whether it was altered, lacks keys or has left its snapshot`,
  )
}

function effectOfRefusal(options: RestoreOptions): string {
  return options.verify === true ? '' : '; nothing was restored'
}

function warnOfCaveats({ salvaged, partial, lost, leftSnapshot, mayLackKeys }: Caveats, env: Environment): void {
  if (salvaged) env.warn(`the backup ${SALVAGED}`)
  if (partial) env.warn('the backup is incomplete, because some partitions had no complete replica within reach')
  if (mayLackKeys) env.warn(`the backup ${MAY_LACK_KEYS}`)
  if (lost > 0) env.warn(`the backup lacks ${counted(lost, 'key')} with a lost or unreadable value`)
  if (leftSnapshot) env.warn(`the backup lost its snapshot and continued with live data, so it ${NO_SNAPSHOT}`)
}

/** As in the summary of a backup, a caveat that does not apply is absent. */
function jsonOf(contents: Contents): object {
  const { salvaged, partial, lost, mayLackKeys } = contents.caveats
  const snapshot = isSnapshot(contents)
  return {
    snapshot,
    ...(snapshot && { snapshotAt: contents.header.snapshotAt }),
    ...(salvaged && { salvaged }),
    ...(partial && { partial }),
    ...(mayLackKeys && { mayLackKeys }),
    ...(lost > 0 && { lost }),
    ...(contents.sha256 === null && { unverified: true }),
  }
}

function isSnapshot({ header, caveats }: Contents): boolean {
  return header.snapshot === true && !caveats.leftSnapshot
}

/** Says whether the atomic ones among `buckets` come from a snapshot. There is no line if none is atomic. */
function snapshotLines(contents: Contents, buckets: readonly BucketEntry[]): string[] {
  const count = buckets.filter(isAtomicEntry).length
  if (count === 0) return []
  const atomic = `the backup has ${counted(count, 'atomic bucket')}`
  if (!isSnapshot(contents)) return [`${atomic} without a snapshot, so it ${NO_SNAPSHOT}`]
  const { snapshotAt, startedAt } = contents.header
  return [`${atomic} from a snapshot taken at ${snapshotAt ?? startedAt}`]
}

async function verify(backup: BackupFile, file: string, options: RestoreOptions, env: Environment): Promise<Contents> {
  const progress = await env.startProgress()
  try {
    const packing = await backup.packing()
    const onProgress = (fraction: number): void => progress.update(fraction, 'checking the checksum')
    const sha256 = packing === 'original' ? await backup.checkDigest(onProgress) : null
    const counts = new Map<string, { keys: number; values: number; expired: number }>()
    const now = Date.now()
    let header: BackupHeader = { startedAt: '', clusterId: '', buckets: [] }
    let count = { keys: 0, values: 0, expired: 0 }
    let hasMark = false
    for await (const part of backup.parts((fraction) => progress.update(fraction, 'checking the records'))) {
      if (part.type === 'header') header = part.header
      else if (part.type === 'bucket') counts.set(part.name, (count = { keys: 0, values: 0, expired: 0 }))
      else if (part.type === 'left-snapshot') hasMark = true
      else if (part.type === 'unusable') {
        count.keys++
        if (options.verify === true) env.warn(`${part.subject} cannot be restored: ${part.reason}`)
      } else {
        count.keys++
        count.values += part.record.values.length
        count.expired += part.record.values.filter(({ expiresAtMs }) => (expiresAtMs ?? Infinity) <= now).length
      }
    }
    const {
      salvaged = false,
      partial = false,
      lost = 0,
      leftSnapshot = false,
      mayLackKeys = false,
    } = (await backup.caveats()) ?? {}
    const caveats = {
      salvaged: salvaged || header.salvaged === true,
      partial,
      lost,
      mayLackKeys,
      leftSnapshot: leftSnapshot || hasMark,
    }
    return { header, packing, sha256, counts, caveats }
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(
      `${quote(file)} is not a valid backup: ${escapeText(error.message)}${effectOfRefusal(options)}`,
    )
  } finally {
    progress.stop()
  }
}

async function describe(contents: Contents, file: string, env: Environment): Promise<void> {
  const { header, sha256, counts, caveats } = contents
  const { startedAt, clusterId } = header
  const buckets = header.buckets.map((bucket) => ({
    keys: 0,
    values: 0,
    expired: 0,
    ...bucket,
    ...counts.get(bucket.name),
  }))
  const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0)
  const age = caveats.salvaged ? `salvaged at ${startedAt}, and possibly stale` : `as of ${startedAt}`
  const doubt = caveats.mayLackKeys ? '; it may lack keys' : ''
  const lack = caveats.partial || caveats.lost > 0 ? '; some keys are missing' : doubt
  const state = sha256 === null ? 'readable, but unverified' : 'intact'
  const lines = [
    `${quote(file)} is ${state}: ${counted(keys, 'key')} in ${counted(buckets.length, 'bucket')}, ${age}${lack}`,
    ...buckets.map(
      (one) =>
        `  ${one.name}: ${counted(one.keys, 'key')}, ${counted(one.values, 'value')}, ${one.expired} expired since`,
    ),
    ...snapshotLines(contents, header.buckets),
  ]
  await env.summarize(
    { file, startedAt, clusterId, sha256, keys, buckets, ...jsonOf(contents) },
    lines.map(escapeText).join('\n'),
  )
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
  { overwrite, concurrency, w, failuresMax }: RestoreOptions,
  env: Environment,
): Promise<Tally> {
  const tally = new Tally(env, failuresMax)
  const progress = await env.startProgress()
  let writer: BucketWriter | null = null
  let done = 0
  const onOutcome: WriterOptions['onOutcome'] = (outcome, key, bucket) => {
    const subject = (): string => `key ${quote(key)} in ${quote(bucket)}`
    tally.add(outcome, subject)
    if (outcome.type === 'kept' && tally.kept <= KEPT_NAMED_MAX)
      env.warn(`${subject()} holds another value, which is kept`)
    progress.update(++done / keys, `${bucket}: ${counted(done, 'key')}, ${stopwatch.rate(done)}/s`)
    if (tally.mustStop) writer?.stop()
  }
  const policy = overwrite === true ? 'replace' : 'keep'
  const writing = { policy, concurrency, w, onOutcome, onConversion: env.warn } as const
  try {
    let name = ''
    let saved: BackupHeader['buckets'] = []
    for await (const part of backup.parts(() => {})) {
      if (tally.mustStop) break
      if (part.type === 'record') await writer?.add(part.record, name)
      else if (part.type === 'header') saved = part.header.buckets
      else if (part.type === 'unusable') {
        if (writer) tally.add({ type: 'failed', reason: part.reason }, () => `${part.subject} in ${quote(name)}`)
      } else if (part.type === 'bucket') {
        await writer?.finish()
        name = part.name
        const bucket = buckets.get(name)
        const isPlain = dataTypeOf(String(saved.find((one) => one.name === name)?.settings['conflict'])) === null
        writer = bucket
          ? new BucketWriter(connection, bucket, { ...writing, isPlain, readLevels: bucket.readLevels })
          : null
      }
    }
    await writer?.finish()
    if (tally.failed === 0) await connection.confirm()
    return tally
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`restore incomplete, because the backup has changed: ${escapeText(error.message)}`)
  } finally {
    writer?.stop()
    progress.stop()
  }
}
