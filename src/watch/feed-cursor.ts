// The cursor of a change feed: for each partition, the dots whose changes the consumer has. Dots mean the same on every
// replica, so any node can continue from it.
//
// Invariant: a dot is added only after every key has been examined on some replica that had it.

import { deflateSync, inflateSync } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../core/bytes.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { hashOfFields, hexOf } from '../core/hash64.ts'
import { KEY_BYTES_MAX } from '../protocol/fields.ts'

/** The consumer's position in one partition. A pass is one scan over the partition's keys. */
export interface Progress {
  /** The dots that the consumer has. Null until the first pass has ended. */
  seen: DotSet | null
  /** A pass that a full page interrupted: its last key, and the dots that all replicas used in it had. */
  pass: { readonly after: string; readonly clock: DotSet } | null
}

export interface FeedCursor {
  /** One for each partition of the shard. */
  readonly partitions: readonly Progress[]
  /** The index at which the next page begins, so that busy partitions do not starve the others. */
  next: number
}

/** A cursor is valid only for the same `question` (bucket, prefix, shard) and `source` (cluster, bucket generation). */
export interface FeedIdentity {
  readonly question: readonly string[]
  readonly source: readonly string[]
  readonly partitions: number
}

const FORMAT = 1
const BYTES_MAX = 16 << 20
const [STARTED, IN_PASS] = [1, 2]

export function newCursor({ partitions }: FeedIdentity): FeedCursor {
  return { partitions: Array.from({ length: partitions }, () => ({ seen: null, pass: null })), next: 0 }
}

/** Records one replica's part of a pass. `after` is the last key examined, or null if the pass has ended. */
export function advance(progress: Progress, clock: DotSet, after: string | null): void {
  const common = progress.pass ? progress.pass.clock.intersect(clock) : clock
  progress.pass = after === null ? null : { after, clock: common }
  if (after === null) progress.seen = progress.seen?.union(common) ?? common
}

/** The cursor is compressed, because the partitions' clocks repeat the same few actors. */
export function encodeCursor({ partitions, next }: FeedCursor, { question, source }: FeedIdentity): string {
  const writer = new ByteWriter(64 * partitions.length + 64)
  writer.u8(FORMAT)
  writer.hex(hexOf(hashOfFields([...question])), 8)
  writer.hex(hexOf(hashOfFields([...source])), 8)
  writer.varint(next)
  for (const { seen, pass } of partitions) {
    writer.u8((seen ? STARTED : 0) | (pass ? IN_PASS : 0))
    seen?.encode(writer)
    pass?.clock.encode(writer)
    if (pass) writer.text(pass.after)
  }
  return deflateSync(writer.finish(), { level: 3 }).toString('base64url')
}

export function decodeCursor(text: string, identity: FeedIdentity): FeedCursor | 'bad-cursor' | 'cursor-expired' {
  let bytes: Buffer
  try {
    bytes = inflateSync(Buffer.from(text, 'base64url'), { maxOutputLength: BYTES_MAX })
  } catch {
    return 'bad-cursor'
  }
  try {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== FORMAT || reader.hex(8) !== hexOf(hashOfFields([...identity.question]))) return 'bad-cursor'
    if (reader.hex(8) !== hexOf(hashOfFields([...identity.source]))) return 'cursor-expired'
    const next = reader.varint()
    const partitions = Array.from({ length: identity.partitions }, (): Progress => {
      const flags = reader.u8()
      const seen = flags & STARTED ? DotSet.decode(reader) : null
      return { seen, pass: flags & IN_PASS ? { clock: DotSet.decode(reader), after: reader.text() } : null }
    })
    reader.end()
    const areKeys = partitions.every(({ pass }) => Buffer.byteLength(pass?.after ?? '') <= KEY_BYTES_MAX)
    return areKeys && next <= partitions.length ? { partitions, next } : 'bad-cursor'
  } catch (error) {
    if (error instanceof MalformedBytes) return 'bad-cursor'
    throw error
  }
}
