// What a replica lists of one record: the key, a digest of its versions, and whether it has a live value.

import { Split } from '../../core/bytes.ts'
import { liveOf, NO_TOKEN_TOMBSTONES } from '../../core/at-most-once/attempts.ts'
import type { KeyRecord } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { peekDot, peekExpiry } from '../../core/causality/record-peeking.ts'
import { hexOf } from '../../core/hash64.ts'
import { keyDigest } from '../../core/merkle/key-digest.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import type { ListedKey } from '../../support/protocol/listing-messages.ts'
import type { MemtableEntry, ScanPosition } from '../storage/memtable/memtable.ts'
import { digestOf } from './partition-index.ts'

/** A mutable `ListedKey`, so that `scan-lines.ts` can add its value. */
export type ListedKeyDraft = { -readonly [Name in keyof ListedKey]: ListedKey[Name] }

/**
 * Builds a record's listing entry. Returns null for a stub (a record with only causal history), which is equivalent to
 * no record.
 */
export function listedKeyOf(
  formats: ValueFormats,
  { hash, key }: ScanPosition,
  record: KeyRecord,
  nowMs: number,
): ListedKeyDraft | null {
  const digest = digestOf(hash, record)
  if (digest === null) return null
  return { hash: hexOf(hash), key, digest: hexOf(digest), live: livenessOf(formats, record, nowMs) }
}

/** Like `listedKeyOf`, from the stored bytes. A record that holds only one live value is not decoded. */
export function listedKeyOfEntry(formats: ValueFormats, entry: MemtableEntry, nowMs: number): ListedKey | null {
  const { hash, key, bytes } = entry
  const head = bytes instanceof Split ? bytes.head : bytes
  const dot = peekExpiry(head, 0) > nowMs ? peekDot(head, 0) : null
  if (dot === null) return listedKeyOf(formats, entry, decodeRecord(bytes), nowMs)
  return { hash: hexOf(hash), key, digest: hexOf(keyDigest(hash, [{ dot }], NO_TOKEN_TOMBSTONES)), live: true }
}

export function livenessOf(formats: ValueFormats, { versions }: KeyRecord, nowMs: number): ListedKey['live'] {
  return versions.some(formats.isLocked) ? null : liveOf(versions, nowMs).length > 0
}
