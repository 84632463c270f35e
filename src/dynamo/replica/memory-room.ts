// Decides whether a record merged by repair fits in memory. The data may be acknowledged already, but it is safe on the
// sender, whereas a process that exceeds its budget may be killed. So repair waits for free memory, and meanwhile
// merges only changes that need none.

import type { KeyRecord, Merged } from '../../core/causality/record.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { REMOVAL_BYTES_MAX, type StorageSpace } from '../storage/storage-space.ts'
import { bringsValue, loggedBytesOf } from './write-limits.ts'

/**
 * Whether memory has room to replace the record `before` with the merged one. `isRemoval` says that the change only
 * takes data away. For `tombstoneBytes`, see `MemoryBudget.hasRoomForRepair`.
 */
export function mergeFitsInMemory(
  space: StorageSpace,
  formats: ValueFormats,
  before: KeyRecord | undefined,
  { record, stored }: Merged,
  isRemoval: boolean,
  tombstoneBytes: number = 0,
): boolean {
  if (record === null || !stored || space.hasMemoryForRepair(tombstoneBytes)) return true

  const grownBytes = loggedBytesOf(record.versions) - loggedBytesOf(before?.versions)
  if (!isRemoval) return before !== undefined && grownBytes <= 0
  // The write of a committed transaction cannot be refused.
  const releasesLock = before?.versions.some(formats.isLocked) === true
  return grownBytes < REMOVAL_BYTES_MAX || releasesLock || !bringsValue(record)
}
