// Checks a backup from end to end without a cluster, and says what it holds and what it may lack.

import { CommandError } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { nameOf, type Point } from '../archive/points.ts'
import {
  type BackupFile,
  type BackupHeader,
  type Caveats,
  MAY_LACK_KEYS,
  NO_SNAPSHOT,
  type Packing,
  SALVAGED,
} from '../backup-format.ts'
import { bucketsToWrite } from '../bucket-patterns.ts'
import { type BucketEntry, isAtomicEntry } from '../buckets.ts'
import type { Environment } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import type { KeyFilter } from './key-filter.ts'
import { type Request, type RestoreOptions, withPrefix } from './options.ts'

export interface BackupContents {
  readonly header: BackupHeader
  /** Present if the backup is a point of an archive. */
  readonly point?: Point
  readonly packing: Packing
  /** The verified checksum. Null if the file or its base was unpacked or repacked. */
  readonly sha256: string | null
  readonly caveats: Caveats
  /** The number of keys in the whole file. */
  readonly records: number
  /** The number of records within the chosen buckets and prefix that no request can carry. */
  readonly unusable: number
  /** By bucket, and only within the prefix. `expired` counts values. */
  readonly counts: ReadonlyMap<string, { keys: number; values: number; expired: number }>
}

const NO_COUNTS = { keys: 0, values: 0, expired: 0 }
const NO_CAVEATS: Caveats = { salvaged: false, partial: false, lost: 0, leftSnapshot: false, mayLackKeys: false }

export function checkPacking(packing: Packing, { file, options, env }: Request): void {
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

/**
 * Throws if the backup may be incomplete. `--prune` may delete a key that the backup lacks only if its absence proves
 * that the key did not exist.
 */
export function checkFitForPruning(contents: BackupContents, env: Environment): void {
  const flaw = flawOf(contents)
  if (flaw !== null)
    throw new CommandError(
      `--prune could delete keys that the backup should have, because the backup ${flaw}; nothing was restored; use a complete backup, or leave out --prune`,
    )
  if (contents.header.snapshot === undefined)
    env.warn(
      'a backup from before release 0.5.0 does not record whether it left out keys; --prune deletes any that it did',
    )
}

function flawOf({ header, packing, caveats, unusable }: BackupContents): string | null {
  if (header.isExcerpt) return 'has only the keys that "quorate undo" replaced'
  if (packing !== 'original') return 'is unverified: it was unpacked or packed again'
  if (caveats.partial) return 'is partial: some partitions were out of reach'
  if (caveats.salvaged) return 'is salvaged: it was read with a low --r'
  if (caveats.lost > 0) return `lacks ${counted(caveats.lost, 'key')} with a lost or unreadable value`
  if (unusable > 0) return `has ${counted(unusable, 'record')} that cannot be restored, as --verify shows`
  return caveats.mayLackKeys ? MAY_LACK_KEYS : null
}

export function effectOfRefusal(options: RestoreOptions): string {
  return options.verify === true ? '' : '; nothing was restored'
}

/** Words a BrokenInput for the user, and returns any other error as it is. */
export function explainBroken(error: unknown, { file, options }: Request): unknown {
  if (!(error instanceof BrokenInput)) return error
  const reason = escapeText(error.message)
  return new CommandError(`${quote(file)} is not a valid backup: ${reason}${effectOfRefusal(options)}`)
}

export function warnOfCaveats({ salvaged, partial, lost, leftSnapshot, mayLackKeys }: Caveats, env: Environment): void {
  if (salvaged) env.warn(`the backup ${SALVAGED}`)
  if (partial) env.warn('the backup is incomplete, because some partitions had no complete replica within reach')
  if (mayLackKeys) env.warn(`the backup ${MAY_LACK_KEYS}`)
  if (lost > 0) env.warn(`the backup lacks ${counted(lost, 'key')} with a lost or unreadable value`)
  if (leftSnapshot) env.warn(`the backup lost its snapshot and continued with live data, so it ${NO_SNAPSHOT}`)
}

/**
 * The fields that describe the backup in a JSON summary. As in `quorate backup`, a caveat that does not apply is
 * absent.
 */
export function jsonOf(contents: BackupContents): object {
  const { salvaged, partial, lost, mayLackKeys } = contents.caveats
  const { point } = contents
  const snapshot = isSnapshot(contents)
  return {
    ...(point && { point: { file: nameOf(point), startedAt: point.startedAt, endedAt: point.endedAt } }),
    snapshot,
    ...(snapshot && { snapshotAt: contents.header.snapshotAt }),
    ...(contents.header.base && { base: contents.header.base }),
    ...(contents.header.repeats && { repeats: contents.header.repeats }),
    ...(contents.header.leftOut && { leftOut: contents.header.leftOut }),
    ...(salvaged && { salvaged }),
    ...(partial && { partial }),
    ...(mayLackKeys && { mayLackKeys }),
    ...(lost > 0 && { lost }),
    ...(contents.sha256 === null && { unverified: true }),
  }
}

function isSnapshot({ header, caveats }: BackupContents): boolean {
  return header.snapshot === true && !caveats.leftSnapshot
}

/** Says whether the atomic ones among `buckets` come from a snapshot. There is no line if none is atomic. */
export function snapshotLines(contents: BackupContents, buckets: readonly BucketEntry[]): string[] {
  const count = buckets.filter(isAtomicEntry).length
  if (count === 0) return []
  const atomic = `the backup has ${counted(count, 'atomic bucket')}`
  if (!isSnapshot(contents)) return [`${atomic} without a snapshot, so it ${NO_SNAPSHOT}`]
  const { snapshotAt, startedAt } = contents.header
  return [`${atomic} from a snapshot taken at ${snapshotAt ?? startedAt}`]
}

export async function verify(backup: BackupFile, filter: KeyFilter, request: Request): Promise<BackupContents> {
  const { options, env } = request
  using progress = await env.startProgress()
  try {
    const packing = await backup.packing()
    const onProgress = (fraction: number): void => progress.update(fraction, 'checking the checksum')
    const isVerifiable = packing === 'original' && backup.merge?.isBaseVerified !== false
    const sha256 = isVerifiable ? await backup.checkDigest(onProgress) : null
    const counts = new Map<string, { keys: number; values: number; expired: number }>()
    const now = Date.now()
    let header: BackupHeader = { startedAt: '', clusterId: '', buckets: [] }
    let count = { ...NO_COUNTS }
    let bucket = ''
    let chosen: readonly string[] | undefined
    let records = 0
    let unusable = 0
    let hasMark = false
    for await (const part of backup.parts((fraction) => progress.update(fraction, 'checking the records'))) {
      if (part.type === 'record' || part.type === 'unusable') records++
      if (filter.skips(bucket, part)) continue
      if (part.type === 'header') {
        header = part.header
        const saved = header.buckets.map(({ name }) => name)
        chosen = options.bucket?.flatMap((name) => bucketsToWrite(name, saved))
      } else if (part.type === 'bucket') {
        bucket = part.name
        count = { ...NO_COUNTS }
        counts.set(bucket, count)
      } else if (part.type === 'left-snapshot') hasMark = true
      else if (part.type === 'unusable') {
        count.keys++
        if (chosen?.includes(bucket) ?? true) unusable++
        if (options.verify === true) env.warn(`${part.subject} cannot be restored: ${part.reason}`)
      } else {
        count.keys++
        count.values += part.record.values.length
        count.expired += part.record.values.filter(({ expiresAtMs }) => (expiresAtMs ?? Infinity) <= now).length
      }
    }
    const caveats = { ...NO_CAVEATS, ...(await backup.caveats()) }
    caveats.salvaged ||= header.salvaged === true
    caveats.leftSnapshot ||= hasMark
    caveats.partial &&= !header.isExcerpt
    return { header, packing, sha256, records, unusable, counts, caveats }
  } catch (error) {
    throw explainBroken(error, request)
  }
}

export async function describe(contents: BackupContents, { file, options, env }: Request): Promise<void> {
  const { header, sha256, counts, caveats } = contents
  const { startedAt, clusterId } = header
  const buckets = header.buckets.map((bucket) => ({ ...NO_COUNTS, ...bucket, ...counts.get(bucket.name) }))
  const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0)
  const age = caveats.salvaged ? `salvaged at ${startedAt}, and possibly stale` : `as of ${startedAt}`
  const doubt = caveats.mayLackKeys ? '; it may lack keys' : ''
  const lacksKeys = caveats.partial || caveats.lost > 0
  const lack = lacksKeys ? '; some keys are missing' : doubt
  const state = sha256 === null ? 'readable, but unverified' : 'intact'
  const withBase = options.base === undefined ? '' : ` with its base ${quote(options.base)}`
  const lines = [
    `${quote(file)}${withBase} is ${state}: ${counted(keys, 'key')}${withPrefix(options)} in ${counted(buckets.length, 'bucket')}, ${age}${lack}`,
    ...buckets.map(
      (one) =>
        `  ${one.name}: ${counted(one.keys, 'key')}, ${counted(one.values, 'value')}, ${one.expired} expired since`,
    ),
    ...snapshotLines(contents, header.buckets),
  ]
  await env.summarize(
    { file, prefix: options.prefix, startedAt, clusterId, sha256, keys, buckets, ...jsonOf(contents) },
    lines.map(escapeText).join('\n'),
  )
  if (contents.unusable > 0) throw new CommandError(`${counted(contents.unusable, 'record')} cannot be restored`)
  if (lacksKeys) throw new CommandError('the backup is incomplete; a restore loads only the keys that it has')
}
