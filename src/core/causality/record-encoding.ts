// The bytes of a record, in memory and on disk: flags | actors | [span] | [past] | [token tombstones] | versions.
// A record that is nothing but one version usually has the shorter form of `steady-record.ts`.

import { ByteReader, ByteWriter, MalformedBytes, Split } from '../bytes.ts'
import { type Dot, type Actor, ACTOR_BYTES } from './dot.ts'
import { DotSet } from './dot-set.ts'
import { NONE_RETIRED } from './actor.ts'
import { type ActorList, placeOf, sharedActors } from './actor-list.ts'
import { Span } from './span.ts'
import { decodeDot, decodeSteady, encodeSteady, HAS_REFS, isSteady, looksSteady, STEADY } from './steady-record.ts'
import { isReferenced } from './value-ref.ts'
import type { Version } from './version.ts'
import { decodeTokenTombstones, encodeTokenTombstones } from '../at-most-once/token-tombstone-bytes.ts'
import { decodeVersions, encodeVersions } from './key-state.ts'
import { NO_TOKEN_TOMBSTONES } from '../at-most-once/attempts.ts'
import { type KeyRecord, NO_DOTS } from './record.ts'

const SPAN = 1
const PAST = 2
const TOKEN_TOMBSTONES = 4

const scratch = new ByteWriter()

export function encodeRecord(record: KeyRecord): Buffer {
  write(record)
  return scratch.take()
}

/** Like `encodeRecord`, but a large final value is referenced instead of copied and must not change afterwards. */
export function splitRecord(record: KeyRecord): Buffer | Split {
  write(record)
  return scratch.takeSplit()
}

function write(record: KeyRecord): void {
  const { versions, past, span, tokenTombstones } = record
  const writer = scratch
  writer.begin()
  const [only] = versions
  const hasOnlyVersions = span === null && past.isEmpty && tokenTombstones.length === 0
  if (hasOnlyVersions && only && versions.length === 1 && isSteady(only)) {
    encodeSteady(writer, only)
    return
  }
  const parts = (span ? SPAN : 0) | (past.isEmpty ? 0 : PAST) | (tokenTombstones.length > 0 ? TOKEN_TOMBSTONES : 0)
  writer.u8(parts | (versions.some(isReferenced) ? HAS_REFS : 0))
  const actors = actorsOf(record)
  writer.varint(actors.length)
  for (const actor of actors) writer.actor(actor)
  if (span && actors === span.actors) for (const top of span.tops) writer.varint(top)
  else if (span) for (const actor of actors) writer.varint(span.top(actor))
  if (!past.isEmpty) past.encode(writer)
  if (tokenTombstones.length > 0) encodeTokenTombstones(writer, tokenTombstones, actors)
  encodeVersions(writer, versions, actors, NONE_RETIRED)
}

/** The record's actor table: every actor of the versions and the span, sorted. */
function actorsOf({ versions, span }: KeyRecord): ActorList {
  const [first] = versions
  if (first && versions.length === 1 && span === null) return [first.dot.actor]
  if (span && areAmong(versions, span.actors)) return span.actors
  return [...new Set([...(span?.actors ?? []), ...versions.map(({ dot }) => dot.actor)])].sort()
}

const decodedActors: Actor[] = []

function areAmong(versions: readonly Version[], actors: ActorList): boolean {
  for (const { dot } of versions) if (placeOf(actors, dot.actor) < 0) return false
  return true
}

/** Throws `MalformedBytes`; values are views on the input. */
export function decodeRecord(bytes: Uint8Array | Split): KeyRecord {
  const reader = new ByteReader(bytes)
  const flags = reader.u8()
  if ((flags & ~HAS_REFS) >= STEADY)
    return { versions: [decodeSteady(flags, reader)], past: NO_DOTS, span: null, tokenTombstones: NO_TOKEN_TOMBSTONES }
  if (flags & ~(SPAN | PAST | TOKEN_TOMBSTONES | HAS_REFS)) throw new MalformedBytes('unknown record flags')
  const count = reader.count(ACTOR_BYTES)
  for (let i = 0; i < count; i++) {
    const actor = reader.actor()
    if (i > 0 && actor <= (decodedActors[i - 1] as Actor)) throw new MalformedBytes('actors out of order')
    decodedActors[i] = actor
  }
  const actors = sharedActors(decodedActors, count)
  const span = flags & SPAN ? decodeSpan(reader, actors) : null
  const past = flags & PAST ? DotSet.decode(reader) : NO_DOTS
  const tokenTombstones = flags & TOKEN_TOMBSTONES ? decodeTokenTombstones(reader, actors) : NO_TOKEN_TOMBSTONES
  const versions = decodeVersions(reader, actors, NONE_RETIRED)
  reader.end()
  return { versions, past, span, tokenTombstones }
}

/** The dot of a steady record's only version; null if the bytes are not a steady record. */
export function ownDotOf(bytes: Uint8Array | Split): Dot | null {
  if (!looksSteady(bytes instanceof Split ? bytes.head : bytes)) return null
  const reader = new ByteReader(bytes)
  reader.u8()
  return decodeDot(reader)
}

/** Reads one counter per actor in the table. 0 marks an actor that only a version refers to. */
function decodeSpan(reader: ByteReader, actors: ActorList): Span {
  // `map` would change the kind of its result's elements, which is a call into V8's runtime.
  const tops: number[] = []
  while (tops.length < actors.length) tops.push(reader.varint())
  if (!tops.includes(0)) return new Span(actors, tops)
  return new Span(
    actors.filter((_, i) => tops[i] !== 0),
    tops.filter((top) => top !== 0),
  )
}
