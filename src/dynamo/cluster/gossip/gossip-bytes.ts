// Encodes the gossip payload of a heartbeat: failure-detector rumors, followed by the "news", a compressed delta of the
// member table that takes up the remaining bytes.

import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import { LIVENESS_STATES, type Rumor } from '../../../core/membership/failure-detector.ts'
import { readMemberName } from '../../../core/membership/identity.ts'
import { MemberTable } from '../../../core/membership/member-table.ts'
import { memoByBytes } from '../../../core/memo.ts'
import { messageOf } from '../../../errors.ts'

const CONFIRMERS_MAX = 8
/** The highest incarnation that is accepted. It leaves headroom, so that it can still be incremented exactly. */
const INCARNATION_MAX = 2 ** 48
/**
 * Limits decompression, which could otherwise expand a few bytes without bound. The largest valid table is far smaller.
 */
export const NEWS_BYTES_MAX: number = 4 << 20
/**
 * The largest delta that is cached, uncompressed. A decoded table takes up to a few hundred times its encoded size in
 * memory.
 */
const REMEMBERED_BYTES_MAX = 8 << 10

/** Most deltas are a few hundred bytes; clearing zlib's default buffers would cost more than compressing them. */
const SMALL = { chunkSize: 1024 }

/** Compresses a delta. Deltas compress well, because member names repeat throughout a table. */
export function packNews(news: MemberTable): Uint8Array {
  return deflateRawSync(news.encode(), { ...SMALL, memLevel: 4 })
}

/** Encodes a heartbeat's gossip. `news` is the result of `packNews`, or empty. */
export function encodeGossip(rumors: readonly Rumor[], news: Uint8Array): Buffer {
  const writer = new ByteWriter(64 + news.length)
  writer.list(rumors, ({ member, liveness, incarnation, confirmers }) => {
    writer.text(member)
    writer.u8(LIVENESS_STATES.indexOf(liveness))
    writer.varint(Math.min(incarnation, INCARNATION_MAX))
    writer.list(confirmers, (confirmer) => writer.text(confirmer))
  })
  writer.raw(news)
  return writer.finish()
}

/** The returned `news` is still compressed, or empty. Throws `MalformedBytes`. */
export function decodeGossip(bytes: Uint8Array): {
  readonly rumors: readonly Rumor[]
  readonly news: Uint8Array
} {
  const reader = new ByteReader(bytes)
  const rumors = reader.list(4, () => readRumor(reader))
  return { rumors, news: reader.raw(reader.remaining) }
}

/**
 * Decodes a compressed delta. Cached, because the same few deltas arrive repeatedly while members acknowledge a change.
 * Throws `MalformedBytes`.
 */
export const unpackNews: (packed: Uint8Array) => MemberTable = memoByBytes(
  8,
  (packed) => MemberTable.decode(inflated(packed)),
  (news) => news.encode().length <= REMEMBERED_BYTES_MAX,
)

function readRumor(reader: ByteReader): Rumor {
  const member = readMemberName(reader)
  const liveness = LIVENESS_STATES[reader.u8()]
  const incarnation = reader.varint()
  const confirmers = reader.list(2, () => readMemberName(reader))
  if (liveness === undefined || incarnation > INCARNATION_MAX || confirmers.length > CONFIRMERS_MAX)
    throw new MalformedBytes('invalid rumor')
  return { member, liveness, incarnation, confirmers }
}

function inflated(bytes: Uint8Array): Buffer {
  try {
    return inflateRawSync(bytes, { ...SMALL, maxOutputLength: NEWS_BYTES_MAX })
  } catch (error) {
    throw new MalformedBytes(`cannot decompress the member table delta: ${messageOf(error)}`)
  }
}
