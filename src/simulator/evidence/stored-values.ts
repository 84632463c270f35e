// Follows references straight into a simulated disk's synced bytes, so that checkers do not depend on the node's own reads
// or on its counts.

import { crc32 } from 'node:zlib'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { refOf, type ValueRef, withValue } from '../../core/causality/value-ref.ts'
import type { Version } from '../../core/causality/version.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { valuesName } from '../../dynamo/storage/format/file-header.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import type { SimulatedDisk } from '../machines/simulated-disk.ts'

export interface StoredVersion extends KeyName {
  readonly version: Version
  readonly lsn: number
}

export function* versionsIn(storage: Storage): Generator<StoredVersion> {
  for (const partition of storage.memtable.partitions())
    for (const { bucket, key, bytes, lsn } of storage.memtable.scan(partition, null))
      for (const version of decodeRecord(bytes).versions) yield { partition, bucket, key, version, lsn }
}

/** Null unless the bytes that would survive a power cut match the reference. */
export function bytesAt(disk: SimulatedDisk, { file, offset, length, checksum }: ValueRef): Uint8Array | null {
  const bytes = disk.syncedContent(valuesName(file))?.subarray(offset, offset + length)
  return bytes?.length === length && crc32(bytes) === checksum ? bytes : null
}

/** The version with its value in memory, or null if its reference does not lead to that. */
export function loadedFrom(disk: SimulatedDisk, version: Version): Version | null {
  const ref = refOf(version)
  if (ref === null) return version
  const bytes = bytesAt(disk, ref)
  return bytes && withValue(version, bytes)
}

/** Whether a fault accounts for a reference into this file that leads nowhere. A corrupt WAL can revive any old one. */
export function mayBeDamaged(disk: SimulatedDisk, file: number): boolean {
  return disk.corruptions > 0 || disk.damagedValueFiles.has(valuesName(file))
}
