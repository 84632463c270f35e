// Encodes the messages that members exchange about bucket settings, and the promises that a member keeps on disk.
// `bucket-finalizer.ts` describes the protocol.
// Invariant: every message begins with its type, so a table cannot be mistaken for another message.

import { ByteReader, ByteWriter, MalformedBytes } from '../core/bytes.ts'
import { type BucketEntry, decodeBucketTable, encodeBucketTable } from '../core/membership/bucket-entries.ts'
import { DEFAULT_BUCKET } from '../core/membership/bucket-settings.ts'

export const TABLE = 0
export const PROPOSAL = 1
export const GRANTED = 2
export const HOLDS_KEYS = 3
/**
 * Rejects a proposal because the bucket is already configured or has been deleted since, or a decision because it is
 * stale.
 */
export const CONFLICT = 4
/** The proposal was abandoned, so the receiver may release its promise. */
export const RELEASE = 5
/** Another attempt to finalize the bucket is in progress; its outcome will be known soon. */
export const BEING_FINALIZED = 6
/**
 * Asks the proposer for the outcome. The reply is `BEING_FINALIZED` or the table, which contains the proposal if it was
 * committed.
 */
export const QUESTION = 7
/** Every member has promised, so the receiver is to commit the proposal. The reply is the table or `CONFLICT`. */
export const DECISION = 8
/**
 * Like `QUESTION`, but sent to the other members when the proposer is gone. The receiver rejects all later messages of
 * that attempt.
 */
export const STATUS_QUERY = 9

/** A promise to the member that is finalizing a bucket. */
export interface OpenPromise extends BucketAttempt {
  readonly by: string
  /** Set on the proposer's own promise once it may have sent the decision to another member. */
  isDecided: boolean
}

export interface Asker {
  /**
   * The proposer's storage identity; a proposer with a new storage no longer knows the outcome. Empty if the proposer
   * is the node that stores or sends this value.
   */
  readonly storage: string
}

/** One attempt to finalize a bucket. Attempt numbers increase for each storage. */
export interface BucketAttempt extends Asker {
  readonly attempt: number
}

export function encodeProposal(
  type: number,
  { storage, attempt }: BucketAttempt,
  bucket: string,
  entry: BucketEntry,
): Buffer {
  const writer = new ByteWriter()
  writer.u8(type)
  writer.text(storage)
  writer.varint(attempt)
  writer.bytes(encodeBucketTable(new Map([[bucket, entry]])))
  return writer.finish()
}

export interface BucketProposal {
  readonly attempt: BucketAttempt
  readonly bucket: string
  readonly entry: BucketEntry
}

/** Throws `MalformedBytes`. */
export function decodeProposal(bytes: Uint8Array): BucketProposal {
  const reader = new ByteReader(bytes)
  const attempt = { storage: reader.text(), attempt: reader.varint() }
  const [proposed] = decodeBucketTable(reader.bytes())
  reader.end()
  if (!proposed) throw new MalformedBytes('an empty proposal')
  return { attempt, bucket: proposed[0], entry: proposed[1] }
}

export const NOTHING_PROPOSED: BucketEntry = { settings: DEFAULT_BUCKET, generation: 0, revision: 0 }

export interface BucketPromises {
  readonly open: Map<string, OpenPromise>
  readonly givenUp: Map<string, number>
}

export function encodePromises({ open, givenUp }: BucketPromises): Buffer {
  const writer = new ByteWriter()
  writer.varint(open.size)
  for (const [bucket, { by, storage, attempt, isDecided }] of open) {
    for (const text of [bucket, by, storage]) writer.text(text)
    writer.varint(attempt)
    writer.u8(isDecided ? 1 : 0)
  }
  writer.varint(givenUp.size)
  for (const [storage, attempt] of givenUp) {
    writer.text(storage)
    writer.varint(attempt)
  }
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodePromises(bytes: Uint8Array): BucketPromises {
  const reader = new ByteReader(bytes)
  const open = new Map<string, OpenPromise>()
  for (let left = reader.count(5); left > 0; left--) {
    const [bucket, by, storage] = [reader.text(), reader.text(), reader.text()]
    open.set(bucket, { by, storage, attempt: reader.varint(), isDecided: reader.u8() === 1 })
  }
  const givenUp = new Map<string, number>()
  for (let left = reader.count(2); left > 0; left--) givenUp.set(reader.text(), reader.varint())
  reader.end()
  return { open, givenUp }
}
