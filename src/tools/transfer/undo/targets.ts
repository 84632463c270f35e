// Compares each bucket of an undo with what the cluster has now, and brings back one that the stretch has deleted.

import { bucketPath } from '../../../clients/client/transport/http.ts'
import { bodyIn, failure } from '../../command/answers.ts'
import { BODY } from '../../command/bodies.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { type Archive, nameOf } from '../archive/points.ts'
import type { Stretch } from '../archive/stretch.ts'
import { holdsKeys } from '../bucket-reader.ts'
import {
  type Bucket,
  type BucketEntry,
  bucketOf,
  configuredBuckets,
  isCache,
  lookUpBucket,
  withoutStandby,
} from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { Warn } from '../environment.ts'
import { changesBetween, textOf } from '../setting-changes.ts'
import { commandOf, quotedCommand, type UndoOptions } from './options.ts'

/** `to-revive`: the stretch has deleted the bucket. `deleted-since`: a later deletion has, so all its keys stay. */
export type BucketFate = 'exists' | 'to-revive' | 'deleted-since'

export interface UndoTarget {
  readonly stretch: Stretch
  /** With the settings under which it will be written, and the levels at which it can be read now. */
  readonly bucket: Bucket
  readonly isConfigured: boolean
  readonly fate: BucketFate
}

interface TargetJob {
  readonly archive: Archive
  readonly connection: ClusterConnection
  readonly options: UndoOptions
  readonly warn: Warn
}

/** Changes nothing. Throws if a bucket cannot be undone, and leaves out a cache that only a pattern has chosen. */
export async function findTargets(job: TargetJob, stretches: readonly Stretch[]): Promise<UndoTarget[]> {
  const { connection, options, warn } = job
  const configured = await configuredBuckets(connection)
  const targets: UndoTarget[] = []
  for (const stretch of stretches) {
    const name = stretch.bucket
    const saved = (stretch.earlier.entry ?? stretch.later.entry) as BucketEntry
    const bucket = await lookUpBucket(connection, name)
    const isConfigured = configured.has(name)
    const fate = isConfigured || (await holdsKeys(connection, bucket)) ? 'exists' : await fateOfAbsent(job, stretch)
    if (fate !== 'exists') {
      if (fate === 'deleted-since') warn(`the bucket ${quote(name)} was deleted after the stretch, so it stays deleted`)
      const revived = bucketOf(name, withoutStandby(saved.settings), bucket.replicas)
      targets.push({ stretch, bucket: { ...revived, readLevels: bucket.readLevels }, isConfigured: true, fate })
    } else if (isCache(bucket) || isCache(saved) || (stretch.later.entry && isCache(stretch.later.entry))) {
      const why = 'is or was a cache, whose keys are in no point'
      if (options.bucket.includes(name)) throw refusal(job, stretch, stretches, why, 'settings')
      warn(`the bucket ${quote(name)} ${why}, so it is left out`)
    } else if (saved.settings['conflict'] !== bucket.settings['conflict'])
      throw refusal(job, stretch, stretches, 'has another mode now', 'keys')
    else {
      warnOfSettings(stretch, bucket, warn)
      targets.push({ stretch, bucket, isConfigured, fate })
    }
  }
  return targets
}

/** A bucket without settings needs no revival, because its first key creates it. */
async function fateOfAbsent({ archive }: TargetJob, { bucket, earlier, later }: Stretch): Promise<BucketFate> {
  for (const point of archive.points.filter((one) => nameOf(one) >= nameOf(later.point)))
    if ((await archive.bucketsOf(point)).some(({ name, configured }) => name === bucket && configured))
      return 'deleted-since'
  return earlier.entry?.configured === true ? 'to-revive' : 'exists'
}

/** The advised restore replaces no key: a cache has none in a point, and the keys go into a bucket of their own. */
function refusal(
  { options }: TargetJob,
  { bucket, earlier, later }: Stretch,
  all: readonly Stretch[],
  why: string,
  saved: 'settings' | 'keys',
): CommandError {
  const { endedAt } = (earlier.entry ? earlier : later).point
  const flags = saved === 'settings' ? ['--overwrite'] : ['--into', `${bucket}-before`]
  const restore = ['restore', options.directory, '--at', endedAt, '--bucket', bucket, ...flags, ...options.addressWords]
  const effect = saved === 'settings' ? 'takes its settings back to that time' : 'loads its earlier keys beside it'
  const others = all.map((one) => one.bucket).filter((name) => name !== bucket)
  const rest = others.length === 0 ? '' : `, and ${commandOf({ ...options, bucket: others })} undoes the other buckets`
  return new CommandError(
    `nothing was undone, because ${quote(bucket)} ${why}; ${quotedCommand(restore)} ${effect}${rest}`,
  )
}

function warnOfSettings({ earlier }: Stretch, { name, settings }: Bucket, warn: Warn): void {
  if (earlier.entry === null)
    return warn(`the bucket ${quote(name)} was created in the stretch, and keeps its settings`)
  const each = changesBetween(earlier.entry.settings, settings).map(
    ({ setting, from, to }) => `${setting}=${textOf(to)} (it had ${textOf(from)})`,
  )
  if (each.length > 0) warn(`the bucket ${quote(name)} keeps its changed settings: ${escapeText(each.join(', '))}`)
}

/** A write would bring back a bucket that has been deleted since the plan, and without its settings. */
export async function checkNotDeleted(connection: ClusterConnection, targets: readonly UndoTarget[]): Promise<void> {
  const configured = await configuredBuckets(connection)
  for (const { bucket, fate, isConfigured } of targets)
    if (fate === 'exists' && isConfigured && !configured.has(bucket.name))
      throw new CommandError(
        `nothing was undone, because the bucket ${quote(bucket.name)} has been deleted meanwhile; run the command again for a new plan`,
        EXIT.quorumNotMet,
      )
}

/** Returns the bucket as the cluster then has it. */
export async function revive(connection: ClusterConnection, { name, settings }: Bucket): Promise<Bucket> {
  const request = { method: 'PUT', path: bucketPath(name), headers: { 'if-none-match': '*' }, json: settings } as const
  const answer = await connection.ask(request)
  // With 412, an earlier attempt or another client has just created it.
  if (answer.status !== 412 && bodyIn(answer, BODY.settings) === null) {
    const { message, status } = failure(answer)
    throw new CommandError(`cannot create the bucket ${quote(name)} again: ${message}`, status)
  }
  const bucket = await lookUpBucket(connection, name, answer.origin)
  if (changesBetween(settings, bucket.settings).length === 0) return bucket
  throw new CommandError(`the bucket ${quote(name)} has been created meanwhile, with other settings`)
}
