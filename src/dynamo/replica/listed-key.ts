// What a replica lists of one record: the key, a digest of its versions, and whether it has a live value.

import { isLockedVersion } from '../../core/atomic/register.ts'
import { liveOf } from '../../core/causality/attempts.ts'
import type { KeyRecord } from '../../core/causality/record.ts'
import { hexOf } from '../../core/hash64.ts'
import type { ListedKey } from '../../support/protocol/listing-messages.ts'
import type { ScanPosition } from '../storage/memtable/memtable.ts'
import { digestOf } from './partition-index.ts'

/** A listed key to which `scan-lines.ts` can still add. */
export type ListedKeyDraft = { -readonly [Name in keyof ListedKey]: ListedKey[Name] }

/** Null for a stub (a record with only causal history), which is equivalent to no record. */
export function listedKeyOf({ hash, key }: ScanPosition, record: KeyRecord, nowMs: number): ListedKeyDraft | null {
  const digest = digestOf(hash, record)
  if (digest === null) return null
  return { hash: hexOf(hash), key, digest: hexOf(digest), live: livenessOf(record, nowMs) }
}

export function livenessOf({ versions }: KeyRecord, nowMs: number): ListedKey['live'] {
  return versions.some(isLockedVersion) ? null : liveOf(versions, nowMs).length > 0
}
