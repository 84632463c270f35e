// Repairs the catalog after damage, from the copy in the manifest (`format/catalog-copy.ts`).
// Invariant: the copy replaces an entry only if a gap follows the entry's last recovered change, and the copy is newer.

import { MalformedBytes } from '../../../core/bytes.ts'
import { messageOf, reportIfBug } from '../../../errors.ts'
import type { ReadableDisk } from '../../../support/ports/disk.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import { type CatalogCopy, decodeCatalogCopy } from '../format/catalog-copy.ts'
import type { Lsn } from '../format/entries.ts'
import { HEADER_BYTES, MANIFEST, type StorageKeys } from '../format/file-header.ts'
import type { StorageState } from '../storage-state.ts'

/** The largest catalog copy that is read. A longer one is damaged. */
const COPY_BYTES_MAX = 256 << 20

/** An entry is `intact` in the checkpoints and the WAL, `repaired` from the copy, or may be `outdated` or missing. */
export type CatalogStatus = 'intact' | 'repaired' | 'outdated'

export interface CatalogReplay {
  /** Returns the LSN up to which the recovered entry contains every change. */
  readonly lsnOf: (name: string) => Lsn
  /** The highest LSN that may be missing, or 0. */
  readonly lastLostLsn: Lsn
}

/**
 * Reads the catalog copy from the manifest. Returns null if there is no intact copy, or if it predates `newestSegment`.
 */
export async function readCatalogCopy(
  { disk, logger }: { readonly disk: ReadableDisk; readonly logger: Logger },
  keys: StorageKeys,
  newestSegment: number,
): Promise<CatalogCopy | null> {
  const file = await disk.open(MANIFEST, 'existing')
  try {
    if (file.size <= HEADER_BYTES) return null
    const bytes = await file.read(HEADER_BYTES, Math.min(file.size - HEADER_BYTES, COPY_BYTES_MAX))
    const copy = decodeCatalogCopy(keys, bytes)
    return copy.segment >= newestSegment ? copy : null
  } catch (error) {
    if (!(error instanceof MalformedBytes)) reportIfBug(error)
    logger.warn(
      { file: MANIFEST, error: messageOf(error) },
      'the second copy of the bucket settings and members is damaged; a start writes it again. Check the disk',
    )
    return null
  } finally {
    await file.close()
  }
}

/** Replaces outdated catalog entries from the copy. Returns a function that gives each entry's resulting status. */
export function repairCatalog(
  state: StorageState,
  { lsnOf, lastLostLsn }: CatalogReplay,
  copy: CatalogCopy | null,
): (name: string) => CatalogStatus {
  const confirmed = new Map<string, CatalogStatus>()
  const statusOf = (name: string): CatalogStatus =>
    lsnOf(name) >= lastLostLsn ? 'intact' : (confirmed.get(name) ?? 'outdated')
  if (copy === null) return statusOf
  for (const [name, bytes] of copy.entries) {
    if (statusOf(name) === 'intact') continue
    if (state.hasCatalogEntry(name, bytes)) confirmed.set(name, 'intact')
    else if (copy.lsn > lsnOf(name)) {
      state.setCatalog(name, bytes)
      confirmed.set(name, 'repaired')
    }
  }
  return statusOf
}
