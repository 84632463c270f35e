// What one heartbeat carries besides its own fields: rumours of who is away, then news of the member table, which end the bytes. Nothing else.

import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../core/bytes.ts'
import type { Rumor, Liveness } from '../core/membership/failure-detector.ts'
import { isMemberName } from '../core/membership/identity.ts'
import { MemberTable } from '../core/membership/member-table.ts'
import { memoByBytes } from '../core/memo.ts'

const LIVENESS_STATES: readonly Liveness[] = ['alive', 'suspected', 'unreachable']
const CONFIRMERS_MAX = 8
/** Numbers beyond it can still be counted up. */
const INCARNATION_MAX = 2 ** 48
/** Far more than a table of the most members takes; a few bytes could otherwise become any number. */
export const NEWS_BYTES_MAX: number = 4 << 20
/** Unpacked. A table takes up to some hundred times its bytes in memory. */
const REMEMBERED_BYTES_MAX = 8 << 10

/** Most news are some hundred bytes: to clear the memory that zlib takes by default costs more than to pack them. */
const SMALL = { chunkSize: 1024 }

/** The history of members is in the table, in which all agree, and names that repeat. */
export function packNews(news: MemberTable): Uint8Array {
  return deflateRawSync(news.encode(), { ...SMALL, memLevel: 4 })
}

/** `news`: packed, or nothing. */
export function encodeGossip(rumors: readonly Rumor[], news: Uint8Array): Buffer {
  const writer = new ByteWriter(64 + news.length)
  writer.varint(rumors.length)
  for (const { member, liveness, incarnation, confirmers } of rumors) {
    writer.text(member)
    writer.u8(LIVENESS_STATES.indexOf(liveness))
    writer.varint(Math.min(incarnation, INCARNATION_MAX))
    writer.varint(confirmers.length)
    for (const accuser of confirmers) writer.text(accuser)
  }
  writer.raw(news)
  return writer.finish()
}

/** `news`: still packed, or nothing. Throws `MalformedBytes`. */
export function decodeGossip(bytes: Uint8Array): {
  readonly rumors: readonly Rumor[]
  readonly news: Uint8Array
} {
  const reader = new ByteReader(bytes)
  const rumors = Array.from({ length: reader.count(4) }, () => readRumor(reader))
  return { rumors, news: reader.raw(reader.remaining) }
}

/** While all say their words, the same few come in turns. Throws `MalformedBytes`. */
export const unpackNews: (packed: Uint8Array) => MemberTable = memoByBytes(
  8,
  (packed) => MemberTable.decode(inflated(packed)),
  (news) => news.encode().length <= REMEMBERED_BYTES_MAX,
)

function readRumor(reader: ByteReader): Rumor {
  const member = readName(reader)
  const liveness = LIVENESS_STATES[reader.u8()]
  const incarnation = reader.varint()
  const confirmers = Array.from({ length: reader.count(2) }, () => readName(reader))
  if (liveness === undefined || incarnation > INCARNATION_MAX || confirmers.length > CONFIRMERS_MAX)
    throw new MalformedBytes('not a rumour')
  return { member, liveness, incarnation, confirmers }
}

function readName(reader: ByteReader): string {
  const name = reader.text()
  if (!isMemberName(name)) throw new MalformedBytes('not a member name')
  return name
}

function inflated(bytes: Uint8Array): Buffer {
  try {
    return inflateRawSync(bytes, { ...SMALL, maxOutputLength: NEWS_BYTES_MAX })
  } catch (error) {
    throw new MalformedBytes(`news that cannot be read: ${error instanceof Error ? error.message : String(error)}`)
  }
}
