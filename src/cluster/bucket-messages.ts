// What members say to each other about buckets, and what they keep of proposals: pure packing. What it means is bucket-registry.ts.
// Invariant: a message begins with its type, and a table is never taken for anything else.

import { ByteReader, ByteWriter, MalformedBytes } from '../core/bytes.ts'
import {
  type ConfiguredBucket,
  decodeBucketTable,
  DEFAULT_BUCKET,
  encodeBucketTable,
} from '../core/membership/bucket-settings.ts'

export const TABLE = 0
export const PROPOSAL = 1
export const GRANTED = 2
export const HOLDS_KEYS = 3
/** It is configured already, and later. */
export const OTHERWISE = 4
/** Nothing came of a proposal: its bucket need not be kept open. */
export const RELEASE = 5
/** By another member, now: what comes of that is known soon. */
export const BEING_FINALIZED = 6
/** What has become of a proposal? `BEING_FINALIZED`, or the table, in which it is if anything came of it. */
export const QUESTION = 7
/** All have given their word: write it down. The table, or `OTHERWISE`. */
export const DECISION = 8
/** He who settles it is gone: what is known of it? The same as to a question, and whatever he says of it comes too late from now on. */
export const STATUS_QUERY = 9

/** A bucket is kept open for the member who is settling it. */
export interface OpenFor extends Attempt {
  readonly by: string
  /** He may have told somebody what came of it. */
  isDecided: boolean
}

export interface Asker {
  /** His: without it he remembers nothing of what he has settled. '' where he is who keeps or says this. */
  readonly storage: string
}

/** One storage's, each greater than those before. */
export interface Attempt extends Asker {
  readonly attempt: number
}

export function encodeProposal(
  type: number,
  { storage, attempt }: Attempt,
  bucket: string,
  configured: ConfiguredBucket,
): Buffer {
  const writer = new ByteWriter()
  writer.u8(type)
  writer.text(storage)
  writer.varint(attempt)
  writer.bytes(encodeBucketTable(new Map([[bucket, configured]])))
  return writer.finish()
}

export interface Proposal {
  readonly attempt: Attempt
  readonly bucket: string
  readonly configured: ConfiguredBucket
}

/** Throws `MalformedBytes`. */
export function decodeProposal(bytes: Uint8Array): Proposal {
  const reader = new ByteReader(bytes)
  const attempt = { storage: reader.text(), attempt: reader.varint() }
  const [entry] = decodeBucketTable(reader.bytes())
  reader.end()
  if (!entry) throw new MalformedBytes('an empty proposal')
  return { attempt, bucket: entry[0], configured: entry[1] }
}

export const NOTHING_PROPOSED: ConfiguredBucket = { settings: DEFAULT_BUCKET, revision: 0 }

export interface Promises {
  readonly open: Map<string, OpenFor>
  readonly givenUp: Map<string, number>
}

export function encodePromises({ open, givenUp }: Promises): Buffer {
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
export function decodePromises(bytes: Uint8Array): Promises {
  const reader = new ByteReader(bytes)
  const open = new Map<string, OpenFor>()
  for (let left = reader.count(5); left > 0; left--) {
    const [bucket, by, storage] = [reader.text(), reader.text(), reader.text()]
    open.set(bucket, { by, storage, attempt: reader.varint(), isDecided: reader.u8() === 1 })
  }
  const givenUp = new Map<string, number>()
  for (let left = reader.count(2); left > 0; left--) givenUp.set(reader.text(), reader.varint())
  reader.end()
  return { open, givenUp }
}
