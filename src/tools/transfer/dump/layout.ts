// What sets a backup apart from an export. Both write the records of some buckets as lines. A backup adds a header, a
// line before each bucket and a checksum, and is always compressed. A differential backup has only the records that
// differ from its base.

import { type BaseReference, bucketLine, caveatsMember, compress, headerLine, trailer } from '../backup-format.ts'
import { chooses, isPattern } from '../bucket-patterns.ts'
import { type BucketEntry, configuredBuckets, type Listing, lookUpBucket, matchingBuckets } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { BaseReader } from '../differential/base.ts'
import type { Output } from '../output.ts'
import { revisionFloorOf } from '../revisions.ts'
import type { CheckedBase } from './base-checks.ts'
import { DifferenceSink } from './difference-sink.ts'
import type { Position } from './position.ts'
import { allRecords, type RecordSink, type WriteLines } from './record-sink.ts'

export interface Layout {
  readonly command: 'export' | 'backup'
  readonly prefix: string
  /** The values of `--bucket`. Those of a backup may be patterns. */
  readonly names: readonly string[]
  readonly isCompressed: boolean
  /** Present in a differential backup. */
  readonly base?: CheckedBase
  /** Describes what is written. Only the same job can resume a file. */
  job(clusterId: string): string
  list(connection: ClusterConnection): Promise<Listing>
  /** What precedes the first bucket. It must be called after the snapshot is taken. */
  head(connection: ClusterConnection, buckets: readonly BucketEntry[], position: Position): Promise<Buffer | null>
  /** What precedes the records of a bucket. */
  bucketLine(name: string): string
  /** Opens the sink for the records of the bucket at `position`, from its cursor on. */
  openSink(write: WriteLines, position: Position, connection: ClusterConnection): Promise<RecordSink>
  encode(lines: string | Buffer): Promise<Buffer>
  /** Writes what follows the last bucket. Returns the SHA-256 of all bytes but a backup's trailer. */
  end(output: Output, position: Position): Promise<string>
}

export function exportLayout(bucket: string, prefix: string, isCompressed: boolean): Layout {
  return {
    command: 'export',
    prefix,
    names: [bucket],
    isCompressed,
    job: (clusterId) => JSON.stringify(['export', clusterId, [bucket], prefix, ...(isCompressed ? ['gzip'] : [])]),
    async list(connection) {
      const { settings } = await lookUpBucket(connection, bucket)
      return { buckets: [{ name: bucket, configured: false, settings }] }
    },
    head: () => Promise.resolve(null),
    bucketLine: () => '',
    openSink: (write) => Promise.resolve(allRecords(write)),
    encode: isCompressed
      ? compress
      : (lines) => Promise.resolve(typeof lines === 'string' ? Buffer.from(lines) : lines),
    async end(output) {
      // An empty file is not valid gzip.
      if (isCompressed && output.bytes === 0) await output.write(await compress(''))
      return output.digest()
    },
  }
}

/** Without `names`, it takes all buckets. */
export function backupLayout(names: readonly string[], isSalvage: boolean, base?: BaseReference): Layout {
  return {
    command: 'backup',
    prefix: '',
    names,
    isCompressed: true,
    job: (clusterId) => JSON.stringify(['backup', clusterId, names, '']),
    list: (connection) => chosenBuckets(connection, names, isSalvage),
    async head(connection, buckets, { startedAt, atomicBuckets, snapshot }) {
      // The floor only rises, so one that is read after the snapshot covers every revision in it.
      const revisionFloor = atomicBuckets > 0 ? await revisionFloorOf(connection) : null
      const header = {
        startedAt,
        clusterId: connection.clusterId,
        buckets,
        ...(isSalvage && { salvaged: true }),
        ...(revisionFloor !== null && { revisionFloor }),
        snapshot: snapshot.type === 'reading',
        ...(snapshot.type === 'reading' && { snapshotAt: snapshot.takenAt }),
        ...(base && { base }),
      }
      return compress(headerLine(header))
    },
    bucketLine,
    openSink: (write) => Promise.resolve(allRecords(write)),
    encode: compress,
    end: endBackup,
  }
}

export function differentialLayout(
  names: readonly string[],
  isSalvage: boolean,
  base: CheckedBase,
  reader: BaseReader,
): Layout {
  const full = backupLayout(names, isSalvage, base.reference)
  return {
    ...full,
    base,
    job: (clusterId) => JSON.stringify(['differential backup', clusterId, names, base.reference.sha256]),
    list: async (connection) => await withUnlisted(connection, await full.list(connection), base.header.buckets, names),
    openSink: (write, position, connection) => new DifferenceSink(reader, write, position, connection).seek(),
  }
}

/**
 * An unconfigured bucket is listed only if it has keys, and all its keys may be unreadable. If the cluster may have such
 * a bucket, the unconfigured ones among the `earlier` buckets are added to the listing.
 */
export async function withUnlisted(
  connection: ClusterConnection,
  listing: Listing,
  earlier: readonly BucketEntry[],
  names: readonly string[],
): Promise<Listing> {
  if (!(listing.isPartial === true || connection.losses.hasDamage)) return listing
  const buckets = [...listing.buckets]
  const listed = new Set(buckets.map(({ name }) => name))
  for (const { name, configured } of earlier)
    if (!configured && !listed.has(name) && (names.length === 0 || chooses(names, name)))
      buckets.push({ name, configured, settings: (await lookUpBucket(connection, name)).settings })
  return { ...listing, buckets }
}

/** A bucket that is named in full is listed even if it has neither keys nor settings. */
export async function chosenBuckets(
  connection: ClusterConnection,
  names: readonly string[],
  isSalvage: boolean,
): Promise<Listing> {
  const patterns = names.length === 0 ? ['*'] : names.filter(isPattern)
  const listing = patterns.length === 0 ? { buckets: [] } : await matchingBuckets(connection, patterns, isSalvage)
  const others = new Set(names.filter((name) => !isPattern(name)))
  for (const { name } of listing.buckets) others.delete(name)
  if (others.size === 0) return listing
  const configured = await configuredBuckets(connection)
  const buckets: BucketEntry[] = [...listing.buckets]
  for (const name of others)
    buckets.push({ name, configured: configured.has(name), settings: (await lookUpBucket(connection, name)).settings })
  return { ...listing, buckets }
}

export async function endBackup(
  output: Output,
  position: Pick<Position, 'isSalvaged' | 'isPartial' | 'lost' | 'mayLackKeys' | 'snapshot'>,
): Promise<string> {
  const { isSalvaged = false, isPartial = false, lost = 0, mayLackKeys = false } = position
  const leftSnapshot = position.snapshot.type === 'abandoned'
  if (isSalvaged || isPartial || lost > 0 || leftSnapshot || mayLackKeys)
    await output.write(caveatsMember({ salvaged: isSalvaged, partial: isPartial, lost, leftSnapshot, mayLackKeys }))
  const sha256 = output.digest()
  await output.write(trailer(sha256))
  return sha256
}
