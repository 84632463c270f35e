// The options of a restore, and which of them go together.

import { checkPrefix } from '../../../server/service/checks.ts'
import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import type { WriterOptions } from '../bucket-writer.ts'
import type { Environment } from '../environment.ts'

export interface RestoreOptions extends Pick<WriterOptions, 'concurrency' | 'w'> {
  readonly failuresMax: number
  /** The full backup that a differential one needs. */
  readonly base?: string
  /** In an archive, the time before which the point has ended, in milliseconds. */
  readonly at?: number
  readonly verify?: boolean
  /** Accepts a backup that was unpacked or packed again. */
  readonly unverified?: boolean
  /** The names and patterns of the buckets to restore; by default all. */
  readonly bucket?: readonly string[]
  readonly prefix?: string
  readonly into?: string
  readonly overwrite?: boolean
  readonly keepSettings?: boolean
  readonly prune?: boolean
  readonly dryRun?: boolean
}

/** A restore as the user has asked for it. */
export interface Request {
  readonly file: string
  readonly options: RestoreOptions
  readonly env: Environment
}

export function checkOptions({ bucket, prefix, into, overwrite, prune, dryRun, verify }: RestoreOptions): void {
  if (prefix === '') throw new UsageError('--prefix is empty; to restore all keys, leave it out')
  const rejection = checkPrefix(prefix ?? '')
  if (rejection !== null) throw new UsageError(`--prefix cannot be used: ${rejection.detail}`)
  if (into === '') throw new UsageError('--into is empty; to restore a bucket under its own name, leave it out')
  if (verify && (prune || dryRun || into !== undefined))
    throw new UsageError('--verify only checks the file, so it does not go with --into, --prune or --dry-run')
  if (into !== undefined && new Set(bucket).size !== 1)
    throw new UsageError('--into needs exactly one --bucket, which names the bucket in the backup')
  if (prune && (bucket === undefined || !overwrite))
    throw new UsageError('--prune makes buckets equal to the backup, so it needs --bucket and --overwrite')
}

/** Whether the target may hold other data than the backup's, to which its settings apply too. */
export function sharesTarget({ prefix, into }: RestoreOptions): boolean {
  return prefix !== undefined || into !== undefined
}

/** The words that follow "keys" in a message. */
export function withPrefix({ prefix }: RestoreOptions): string {
  return prefix === undefined ? '' : ` with the prefix ${quote(prefix)}`
}
