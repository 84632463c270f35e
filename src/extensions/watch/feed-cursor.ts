// The cursor of a change feed: for each partition, the dots whose changes the consumer has. Dots mean the same on every
// replica, so any node can continue from it.
//
// Invariant: a dot is added only after every key has been examined on some replica that had it.

import { deflateSync, inflateSync } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../../core/bytes.ts'
import type { Actor } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { hashOfFields, hexOf } from '../../core/hash64.ts'
import { KEY_BYTES_MAX } from '../../support/protocol/fields.ts'
import { NAME_BYTES } from './cursor-store.ts'

/** The consumer's position in one partition. A pass is one scan over the partition's keys. */
export interface Progress {
  /** The dots that the consumer has. Null until the first pass has ended. */
  readonly seen: DotSet | null
  /** A pass that a full page interrupted: its last key, and the dots that all replicas used in it had. */
  readonly pass: { readonly after: string; readonly clock: DotSet } | null
}

export interface FeedCursor {
  /** The position in each partition of the shard. */
  readonly partitions: readonly Progress[]
  /** The index at which the next page begins, so that busy partitions do not starve the others. */
  readonly next: number
}

export interface SavedCursor {
  readonly name: string
  /** The wall time at which a stream was at this cursor. */
  readonly atMs: number
  readonly isCaughtUp: boolean
}

/** Stands for a cursor that is too long for a header. See `event-ids.ts`. */
export interface EventId {
  readonly own: SavedCursor | null
  readonly shared: SavedCursor | null
}

/**
 * Identifies a feed. A cursor is valid only for the same `question` (bucket, prefix, shard) and `source` (cluster,
 * generation, epoch).
 */
export interface FeedIdentity {
  readonly question: readonly string[]
  readonly source: readonly string[]
  readonly partitions: number
}

const FORMAT = { cursor: 1, eventId: 2 }
const BYTES_MAX = 16 << 20
/**
 * Limits the intervals in all clocks of a cursor. A size limit is not enough: one character can inflate to hundreds of
 * intervals. In the cursors that nodes make, an interval takes a character or more unless the clocks are nearly equal.
 */
const INTERVALS = { base: 1 << 17, perChar: 16, max: 1 << 20 }
/** Limits the different actors of a cursor, because a new actor is slow to decode. A member has a few that are not retired. */
const ACTORS_MAX = 1 << 14
const STARTED = 1
const IN_PASS = 2
const ABSENT = 0
const BEHIND = 1
const CAUGHT_UP = 2
const NO_FEED = { question: [], source: [] }

export function newCursor({ partitions }: FeedIdentity): FeedCursor {
  return { partitions: Array.from({ length: partitions }, () => ({ seen: null, pass: null })), next: 0 }
}

/** Records one replica's part of a pass. `after` is the last key examined, or null if the pass has ended. */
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
  writer.hex(hexOf(hashOfFields([...question])), 8)
  writer.hex(hexOf(hashOfFields([...source])), 8)
  if ('own' in cursor) for (const saved of [cursor.own, cursor.shared]) writeSaved(writer, saved)
  else writeProgress(writer, cursor)
  return deflateSync(writer.finish(), { level: 3 }).toString('base64url')
}

function writeProgress(writer: ByteWriter, { partitions, next }: FeedCursor): void {
  writer.varint(next)
  for (const { seen, pass } of partitions) {
    writer.u8((seen ? STARTED : 0) | (pass ? IN_PASS : 0))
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

export function decodeCursor(
  text: string,
  identity: FeedIdentity,
): FeedCursor | EventId | 'bad-cursor' | 'cursor-expired' {
  let bytes: Buffer
  try {
    bytes = inflateSync(Buffer.from(text, 'base64url'), { maxOutputLength: BYTES_MAX })
  } catch {
    return 'bad-cursor'
  }
  try {
    const reader = new ByteReader(bytes)
    const format = reader.u8()
    if (format !== FORMAT.cursor && format !== FORMAT.eventId) return 'bad-cursor'
    if (reader.hex(8) !== hexOf(hashOfFields([...identity.question]))) return 'bad-cursor'
    if (reader.hex(8) !== hexOf(hashOfFields([...identity.source]))) return 'cursor-expired'
    if (format === FORMAT.eventId) {
      const id = { own: readSaved(reader), shared: readSaved(reader) }
      reader.end()
      return id
    }
    const next = reader.varint()
    const readClock = clockReader(reader, text.length)
    const partitions = Array.from({ length: identity.partitions }, (): Progress => {
      const flags = reader.u8()
      const seen = flags & STARTED ? readClock() : null
      return { seen, pass: flags & IN_PASS ? { clock: readClock(), after: reader.text() } : null }
    })
    reader.end()
    const areKeys = partitions.every(({ pass }) => Buffer.byteLength(pass?.after ?? '') <= KEY_BYTES_MAX)
    return areKeys && next <= partitions.length ? { partitions, next } : 'bad-cursor'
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

/** A cursor as it is stored. It names no feed, so that equal positions of different feeds have equal bytes. */
export function encodePositions({ partitions }: FeedCursor): Uint8Array {
  return Buffer.from(encodeCursor({ partitions, next: 0 }, { ...NO_FEED, partitions: partitions.length }), 'base64url')
}

export function decodePositions(bytes: Uint8Array, partitions: number): FeedCursor | null {
  const cursor = decodeCursor(Buffer.from(bytes).toString('base64url'), { ...NO_FEED, partitions })
  return typeof cursor === 'string' || 'own' in cursor ? null : cursor
}
