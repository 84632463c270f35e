// Encodes the messages that members exchange about bucket settings, and the promises that a member keeps on disk.
// `bucket-finalizer.ts` describes the protocol.
// Invariant: every message begins with its type, so a table cannot be mistaken for another message.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import {
  type BucketEntry,
  type BucketTable,
  decodeBucketTable,
  encodeBucketTable,
} from '../../../core/membership/bucket-entries.ts'
import { DEFAULT_BUCKET } from '../../../core/membership/bucket-settings.ts'
import { memoByIdentity } from '../../../core/memo.ts'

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
/** Enough members have promised, so the receiver is to commit the proposal. The reply is a `TABLE` or `CONFLICT`. */
export const DECISION = 8
/**
 * Like `QUESTION`, but sent to the other members when the proposer is gone. The receiver rejects all later messages of
 * that attempt.
 */
export const STATUS_QUERY = 9
/** Grants a rollover, but does not count towards its cover. */
export const GRANTED_WHILE_REBUILDING = 10
/**
 * Asks for the table, unless the receiver has an open promise for any rollover. The reply is then `BEING_FINALIZED`.
 */
export const SETTLED_TABLE_QUERY = 11
/**
 * The entries that have changed since a table that both members have held. The reply has the receiver's own changes, or
 * is `CONFLICT` if it does not remember that table.
 */
export const CHANGES = 12

export function encodeTableMessage(table: BucketTable): Buffer {
  return Buffer.concat([Buffer.of(TABLE), encodeBucketTable(table)])
}

export interface TableChanges {
  /** In a request, the digest of the table that both have held. In a reply, that of the member's present table. */
  readonly digest: string
  /** A `TABLE` message with only the changed entries. */
  readonly entries: Uint8Array
}

export function encodeChanges(digest: string, entries: BucketTable): Buffer {
  const writer = new ByteWriter()
  writer.u8(CHANGES)
  writer.text(digest)
  writer.bytes(encodeTableMessage(entries))
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodeChanges(message: Uint8Array): TableChanges {
  const reader = new ByteReader(message.subarray(1))
  const changes = { digest: reader.text(), entries: reader.bytes() }
  reader.end()
  if (changes.entries[0] !== TABLE) throw new MalformedBytes('changes without a bucket table')
  return changes
}

/** What a proposal carries if it ends a generation and begins the next. */
export interface Rollover {
  /** The last entry of the generation that ends. */
  readonly base: BucketEntry
  readonly next: BucketEntry
  readonly membersDigest: string
  readonly isCreation: boolean
  /** The storage identities of the proposer and of the members that it asks. */
  readonly voters: readonly string[]
}

/** A promise to the member that is finalizing a bucket. */
export interface OpenPromise extends BucketAttempt {
  readonly by: string
  /**
   * On the proposer: whether it may have sent the decision. On a voter: whether it has accepted a rollover's decision.
   */
  isDecided: boolean
  readonly rollover: Rollover | undefined
}

/** Whether the member has promised that it holds no keys. */
export function pausesBucket({ rollover }: OpenPromise): boolean {
  return rollover?.isCreation ?? true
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
  rollover?: Rollover,
): Buffer {
  const writer = new ByteWriter()
  writer.u8(type)
  writer.text(storage)
  writer.varint(attempt)
  writeEntry(writer, bucket, entry)
  if (rollover) writer.raw(encodeRollover(rollover))
  return writer.finish()
}

export interface BucketProposal {
  readonly attempt: BucketAttempt
  readonly bucket: string
  readonly entry: BucketEntry
  readonly rollover: Rollover | undefined
}

/** Throws `MalformedBytes`. */
export function decodeProposal(bytes: Uint8Array): BucketProposal {
  const reader = new ByteReader(bytes)
  const attempt = { storage: reader.text(), attempt: reader.varint() }
  const [bucket, entry] = readEntry(reader)
  const rollover = reader.remaining > 0 ? readRollover(reader) : undefined
  reader.end()
  return { attempt, bucket, entry, rollover }
}

function writeEntry(writer: ByteWriter, bucket: string, entry: BucketEntry): void {
  writer.bytes(encodeBucketTable(new Map([[bucket, entry]])))
}

function readEntry(reader: ByteReader): readonly [bucket: string, entry: BucketEntry] {
  const [named] = decodeBucketTable(reader.bytes())
  if (!named) throw new MalformedBytes('an empty proposal')
  return named
}

/** Cached, because all open promises are stored again whenever one of them changes. */
const encodeRollover = memoByIdentity(({ base, next, membersDigest, isCreation, voters }: Rollover) => {
  const writer = new ByteWriter(1024)
  for (const entry of [base, next]) writeEntry(writer, '', entry)
  writer.text(membersDigest)
  writer.u8(isCreation ? 1 : 0)
  writer.list(voters, (voter) => writer.text(voter))
  return writer.finish()
})

function readRollover(reader: ByteReader): Rollover {
  const [, base] = readEntry(reader)
  const [, next] = readEntry(reader)
  const membersDigest = reader.text()
  const isCreation = reader.u8() === 1
  const voters = Array.from({ length: reader.count(1) }, () => reader.text())
  return { base, next, membersDigest, isCreation, voters }
}

export const NOTHING_PROPOSED: BucketEntry = { settings: DEFAULT_BUCKET, generation: 0, revision: 0 }

export interface StoredPromises {
  readonly open: Map<string, OpenPromise>
  readonly givenUp: Map<string, number>
}

export function encodePromises({ open, givenUp }: StoredPromises): Buffer {
  const writer = new ByteWriter()
  writer.varint(open.size)
  for (const [bucket, { by, storage, attempt, isDecided, rollover }] of open) {
    for (const text of [bucket, by, storage]) writer.text(text)
    writer.varint(attempt)
    writer.u8(isDecided ? 1 : 0)
    if (rollover) writer.raw(encodeRollover(rollover))
  }
  writer.varint(givenUp.size)
  for (const [storage, attempt] of givenUp) {
    writer.text(storage)
    writer.varint(attempt)
  }
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodePromises(bytes: Uint8Array, areRollovers: boolean): StoredPromises {
  const reader = new ByteReader(bytes)
  const open = new Map<string, OpenPromise>()
  for (let left = reader.count(5); left > 0; left--) {
    const bucket = reader.text()
    const by = reader.text()
    const storage = reader.text()
    const attempt = reader.varint()
    const isDecided = reader.u8() === 1
    const rollover = areRollovers ? readRollover(reader) : undefined
    open.set(bucket, { by, storage, attempt, isDecided, rollover })
  }
  const givenUp = new Map<string, number>()
  for (let left = reader.count(2); left > 0; left--) givenUp.set(reader.text(), reader.varint())
  reader.end()
  return { open, givenUp }
}
