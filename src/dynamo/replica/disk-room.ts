// Decides whether a nearly full disk can take the result of a merge. The WAL logs a changed record whole, so even a
// delete needs room before it frees any. The disk keeps a reserve for such changes, and the rules here say what a change
// frees and whether it may use that reserve.

import type { KeyRecord, Merged } from '../../core/causality/record.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { REMOVAL_BYTES_MAX, type StorageSpace } from '../storage/storage-space.ts'
import { loggedBytesOf, storedBytesOf } from './write-limits.ts'

/**
 * Whether the disk has room to replace the record `before` with the merged one. `isRemoval` says that the change only
 * takes data away, and `isFromFullSync` that it comes from an anti-entropy sync with a complete peer.
 */
export function mergeFitsOnDisk(
  space: StorageSpace,
  formats: ValueFormats,
  before: KeyRecord | undefined,
  { record, stored, changed }: Merged,
  isRemoval: boolean = false,
  isFromFullSync: boolean = false,
): boolean {
  if (record === null || !changed) return true
  if (space.isQueueFull) return false

  // If only the causal context changes, the whole record is still logged again.
  const changesOnlyContext = !stored && record.versions.length === before?.versions.length
  if (changesOnlyContext) return !space.isReserveSpent

  const bytes = loggedBytesOf(record.versions)
  const freedBytes = freedBytesOf(before, record, bytes, space)
  // Refuse instead of delaying: a coordinator that reaches its quorum with other replicas would not slow down, so a
  // delay would not protect the WAL.
  const freesLittle = freedBytes < REMOVAL_BYTES_MAX
  if (freesLittle && space.isReserveSpent) return false

  // The write of a committed transaction cannot be refused, so it may use the reserve as if it added nothing.
  const releasesLock = isRemoval && before?.versions.some(formats.isLocked) === true
  const replacedBytes = releasesLock ? bytes : replacedBytesOf(before, freedBytes)
  const mayUseReserve = isRemoval || !stored
  return space.fitsOnDisk(bytes, replacedBytes, mayUseReserve, isFromFullSync)
}

/**
 * How much smaller the record becomes, which is negative if it grows. With its causal context, a tombstone can be larger
 * than the small value that it replaces. Measuring that means encoding both records, so it is done only for a small
 * change that needs the reserve. In every other case the result is Infinity, and the sizes of the values decide alone.
 */
function freedBytesOf(
  before: KeyRecord | undefined,
  after: KeyRecord,
  loggedBytes: number,
  space: StorageSpace,
): number {
  const isSmallAndNeedsReserve = loggedBytes < REMOVAL_BYTES_MAX && loggedBytes > space.diskRoomBytes
  if (!isSmallAndNeedsReserve || before === undefined) return Infinity
  return storedBytesOf(before) - storedBytesOf(after)
}

/** The size of the logged values that the change replaces, or null if it frees nothing. */
function replacedBytesOf(before: KeyRecord | undefined, freedBytes: number): number | null {
  return before === undefined || freedBytes < 0 ? null : loggedBytesOf(before.versions)
}
