// The cursor of a change feed, and its encoding. For each partition, the cursor holds a vector clock: the dots of the
// writes that the consumer has received, or that do not concern its feed. A dot means the same on every replica, so any
// node can continue from a cursor.
//
// The cursor advances in passes. A pass scans the keys of one partition in order, and reports those that have dots
// which the cursor lacks. It can span several pages, and each page may use a different replica. When the pass ends, the
// cursor gains the dots that all of those replicas had.
//
// Invariant: a dot joins the cursor only after every key of its partition has been examined on a replica that had the
// dot.
//
// The cursor's watermarks (`rollbacks.ts`) follow the rest of its text after a dot.

import { deflateSync, inflateSync } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../../core/bytes.ts'
import type { Actor } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { hashOfFields, hexOf } from '../../core/hash64.ts'
import { MEMBERS_MAX } from '../../core/membership/identity.ts'
import { KEY_BYTES_MAX } from '../../support/protocol/fields.ts'
import { NAME_BYTES } from './cursor-store.ts'
import { NO_WATERMARKS, STORAGE_TAG_BYTES, type Watermarks } from './rollbacks.ts'

/** The consumer's position in one partition. */
export interface Progress {
  /** The dots that the finished passes have covered. Null until the first pass has ended. */
  readonly seen: DotSet | null
  /**
   * The unfinished pass, or null between passes. `after` is the last key that it has examined, and `clock` is the
   * intersection of the partition clocks of the replicas that it has used.
   */
  readonly pass: { readonly after: string; readonly clock: DotSet } | null
}

export interface FeedCursor {
  /** The position in each partition that the consumer reads: all partitions, or those of its shard. */
  readonly partitions: readonly Progress[]
  /** The index in `partitions` at which the next page begins. It rotates, so that busy partitions starve no others. */
  readonly next: number
  readonly watermarks: Watermarks
}

/** A reference to a cursor that the cluster stores (`cursor-store.ts`). */
export interface SavedCursor {
  /** The hash under which the cursor is stored. */
  readonly name: string
  /** The wall time at which a stream was at this cursor. */
  readonly atMs: number
  /** Whether that stream had no further changes to read at the time. */
  readonly isCaughtUp: boolean
}

/**
 * The id of a stream's event, if the cursor itself is too long for a header. It refers to up to two stored cursors: the
 * stream's `own`, and an older one that is `shared` among streams and stays available longer. See `event-ids.ts`.
 */
export interface EventId {
  readonly own: SavedCursor | null
  readonly shared: SavedCursor | null
  /** The stream's latest watermarks. A stored cursor has none, because the consumer may have read far beyond it. */
  readonly watermarks: Watermarks
}

/** Identifies the feed that a cursor belongs to. An encoded cursor holds a hash of `question` and one of `source`. */
export interface FeedIdentity {
  /** What the consumer asked for: the bucket, prefix and shard. A cursor for another question is a `bad-cursor`. */
  readonly question: readonly string[]
  /**
   * Where the dots come from: the cluster, the bucket's generation and the feed epoch. A cursor from another source has
   * expired.
   */
  readonly source: readonly string[]
  /** The number of partitions that the consumer reads. */
  readonly partitions: number
}

/** The first byte of the encoding, which says what follows. */
const FORMAT = { cursor: 1, eventId: 2 }
/** The size limit of a cursor after decompression. */
const BYTES_MAX = 16 << 20
/**
 * Limits the number of counter intervals in all clocks of a cursor: `base`, plus `perChar` for each character of its
 * text, up to `max`. A size limit is not enough: one character can inflate to hundreds of intervals. In the cursors
 * that nodes make, an interval takes a character or more unless the clocks are nearly equal.
 */
const INTERVALS = { base: 1 << 17, perChar: 16, max: 1 << 20 }
/**
 * Limits the number of distinct actors in a cursor, because each new actor is slow to decode. Real cursors have only a
 * few unretired actors for each member.
 */
const ACTORS_MAX = 1 << 14
// The flags of an encoded `Progress`, which say whether it has `seen` and `pass`.
const HAS_SEEN = 1
const IN_PASS = 2
// The first byte of an encoded `SavedCursor`.
const ABSENT = 0
const BEHIND = 1
const CAUGHT_UP = 2
/** The length of a run's id, which is the incarnation of its process. */
const RUN_BYTES = 8
const NO_FEED = { question: [], source: [] }

export function newCursor({ partitions }: FeedIdentity): FeedCursor {
  const positions = Array.from({ length: partitions }, () => ({ seen: null, pass: null }))
  return { partitions: positions, next: 0, watermarks: NO_WATERMARKS }
}

/**
 * Returns the position after one replica has scanned a part of the partition. `clock` is that replica's partition
 * clock. `after` is the last key that it examined, or null if the pass has ended.
 */
export function advance(progress: Progress, clock: DotSet, after: string | null): Progress {
  const common = progress.pass ? progress.pass.clock.intersect(clock) : clock
  if (after !== null) return { seen: progress.seen, pass: { after, clock: common } }
  return { seen: progress.seen?.union(common) ?? common, pass: null }
}

/**
 * Encodes a cursor or an event id as text. It is compressed, because the partitions' clocks repeat the same few actors.
 */
export function encodeCursor(cursor: FeedCursor | EventId, { question, source, partitions }: FeedIdentity): string {
  const writer = new ByteWriter('own' in cursor ? 128 : 64 * partitions + 64)
  writer.u8('own' in cursor ? FORMAT.eventId : FORMAT.cursor)
  writer.hex(digestOf(question), 8)
  writer.hex(digestOf(source), 8)
  if ('own' in cursor) for (const saved of [cursor.own, cursor.shared]) writeSaved(writer, saved)
  else writeProgress(writer, cursor)
  const text = textOf(writer)
  return cursor.watermarks.marks.length === 0 ? text : `${text}.${encodeWatermarks(cursor.watermarks)}`
}

function digestOf(fields: readonly string[]): string {
  return hexOf(hashOfFields([...fields]))
}

function textOf(writer: ByteWriter): string {
  return deflateSync(writer.finish(), { level: 3 }).toString('base64url')
}

/** The inverse of `textOf`. Throws `MalformedBytes`, also if the checksum of the compressed stream is wrong. */
function readerOf(text: string): ByteReader {
  try {
    return new ByteReader(inflateSync(Buffer.from(text, 'base64url'), { maxOutputLength: BYTES_MAX }))
  } catch {
    throw new MalformedBytes('not a compressed stream')
  }
}

function encodeWatermarks({ membersVersion, marks }: Watermarks): string {
  const writer = new ByteWriter()
  writer.varint(membersVersion)
  writer.list(marks, ({ storage, run, number, lsn }) => {
    writer.hex(storage, STORAGE_TAG_BYTES)
    writer.hex(run, RUN_BYTES)
    writer.varint(number)
    writer.varint(lsn)
  })
  return textOf(writer)
}

function decodeWatermarks(text: string): Watermarks {
  const reader = readerOf(text)
  const membersVersion = reader.varint()
  const count = reader.count(STORAGE_TAG_BYTES + RUN_BYTES)
  if (count > MEMBERS_MAX) throw new MalformedBytes('too many watermarks')
  const marks = Array.from({ length: count }, () => ({
    storage: reader.hex(STORAGE_TAG_BYTES),
    run: reader.hex(RUN_BYTES),
    number: reader.varint(),
    lsn: reader.varint(),
  }))
  reader.end()
  return { membersVersion, marks }
}

function writeProgress(writer: ByteWriter, { partitions, next }: FeedCursor): void {
  writer.varint(next)
  for (const { seen, pass } of partitions) {
    writer.u8((seen ? HAS_SEEN : 0) | (pass ? IN_PASS : 0))
    seen?.encode(writer)
    pass?.clock.encode(writer)
    if (pass) writer.text(pass.after)
  }
}

function writeSaved(writer: ByteWriter, saved: SavedCursor | null): void {
  if (saved === null) return writer.u8(ABSENT)
  writer.u8(saved.isCaughtUp ? CAUGHT_UP : BEHIND)
  writer.hex(saved.name, NAME_BYTES)
  writer.varint(saved.atMs)
}

function readSaved(reader: ByteReader): SavedCursor | null {
  const state = reader.u8()
  if (state === ABSENT) return null
  return { name: reader.hex(NAME_BYTES), atMs: reader.varint(), isCaughtUp: state === CAUGHT_UP }
}

/** A cursor whose `source` is not that of the feed. */
export interface ForeignCursor {
  readonly isFrom: (source: FeedIdentity['source']) => boolean
}

export function decodeCursor(
  text: string,
  identity: FeedIdentity,
): FeedCursor | EventId | ForeignCursor | 'bad-cursor' {
  const dotAt = text.indexOf('.')
  try {
    const reader = readerOf(dotAt < 0 ? text : text.slice(0, dotAt))
    const watermarks = dotAt < 0 ? NO_WATERMARKS : decodeWatermarks(text.slice(dotAt + 1))
    const format = reader.u8()
    if (format !== FORMAT.cursor && format !== FORMAT.eventId) return 'bad-cursor'
    if (reader.hex(8) !== digestOf(identity.question)) return 'bad-cursor'
    const sourceDigest = reader.hex(8)
    if (sourceDigest !== digestOf(identity.source)) return { isFrom: (source) => sourceDigest === digestOf(source) }
    if (format === FORMAT.eventId) {
      const id = { own: readSaved(reader), shared: readSaved(reader), watermarks }
      reader.end()
      return id
    }
    const next = reader.varint()
    const readClock = clockReader(reader, text.length)
    const partitions = Array.from({ length: identity.partitions }, (): Progress => {
      const flags = reader.u8()
      const seen = flags & HAS_SEEN ? readClock() : null
      return { seen, pass: flags & IN_PASS ? { clock: readClock(), after: reader.text() } : null }
    })
    reader.end()
    const areKeys = partitions.every(({ pass }) => Buffer.byteLength(pass?.after ?? '') <= KEY_BYTES_MAX)
    return areKeys && next <= partitions.length ? { partitions, next, watermarks } : 'bad-cursor'
  } catch (error) {
    if (error instanceof MalformedBytes) return 'bad-cursor'
    throw error
  }
}

/** Returns a function that reads the next clock, and throws once the clocks together exceed a limit. */
function clockReader(reader: ByteReader, cursorChars: number): () => DotSet {
  let intervalsLeft = Math.min(INTERVALS.max, INTERVALS.base + INTERVALS.perChar * cursorChars)
  const actors = new Set<Actor>()
  return () => {
    const clock = DotSet.decode(reader, intervalsLeft, ACTORS_MAX)
    intervalsLeft -= clock.intervalCount
    actors.add(clock.retired)
    for (const actor of clock.actors()) actors.add(actor)
    if (actors.size > ACTORS_MAX) throw new MalformedBytes('too many actors')
    return clock
  }
}

/**
 * Encodes a cursor for `cursor-store.ts`. The feed's identity, `next` and the watermarks are left out, so that equal
 * positions have equal bytes, even in different feeds.
 */
export function encodePositions({ partitions }: FeedCursor): Uint8Array {
  const cursor = { partitions, next: 0, watermarks: NO_WATERMARKS }
  return Buffer.from(encodeCursor(cursor, { ...NO_FEED, partitions: partitions.length }), 'base64url')
}

export function decodePositions(bytes: Uint8Array, partitions: number): FeedCursor | null {
  const cursor = decodeCursor(Buffer.from(bytes).toString('base64url'), { ...NO_FEED, partitions })
  return typeof cursor !== 'string' && 'partitions' in cursor ? cursor : null
}
