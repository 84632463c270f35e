// The encoding of a token, on disk and on the wire: an id of 8 bytes and a fingerprint of 4, and in a version also the
// context timestamp. No field holds the kind. Every kind but `keyed` has a reserved fingerprint instead, and a provisional
// token has the context timestamp 0. Only this file knows those values.

import type { ByteReader, ByteWriter } from '../bytes.ts'
import type { HybridTime } from '../causality/hybrid-clock.ts'
import { type AttemptToken, lastingTokenOf, provisionalTokenOf, type Token, type WriteToken } from './tokens.ts'

const FINGERPRINT_OF = { fenced: 'ffffffff', brief: 'fffffffe', cancellation: 'fffffffd' } as const

/** The stored context timestamp of a provisional token. */
const PROVISIONAL: HybridTime = 0
/** Stands for the context timestamp 0 in a token that would otherwise be read as provisional. */
const NOTHING_SEEN: HybridTime = 1

/**
 * The token of a version with this id and fingerprint. A body may hash to a reserved fingerprint, so its coordinator calls
 * this too, and gets the token that the replicas will decode.
 */
export function writeTokenOf(id: string, fingerprint: string): WriteToken {
  if (fingerprint === FINGERPRINT_OF.fenced) return { kind: 'fenced', id }
  if (fingerprint === FINGERPRINT_OF.brief) return { kind: 'brief', id }
  return { kind: 'keyed', id, fingerprint }
}

export function encodeToken(writer: ByteWriter, token: Token): void {
  writer.hex(token.id, 8)
  writer.hex(token.kind === 'keyed' ? token.fingerprint : FINGERPRINT_OF[token.kind], 4)
}

/** Decodes the token of a token tombstone. */
export function decodeToken(reader: ByteReader): Token {
  const id = reader.hex(8)
  const fingerprint = reader.hex(4)
  return fingerprint === FINGERPRINT_OF.cancellation ? { kind: 'cancellation', id } : writeTokenOf(id, fingerprint)
}

/** Leaves out `replaces`, which is a flag of the version. */
export function encodeAttemptToken(writer: ByteWriter, token: AttemptToken): void {
  encodeToken(writer, token)
  if (token.isProvisional) writer.varint(PROVISIONAL)
  else if (token.kind === 'keyed') writer.varint(token.contextTimestamp)
  else writer.varint(Math.max(token.contextTimestamp, NOTHING_SEEN))
}

export function decodeAttemptToken(reader: ByteReader, replaces: boolean): AttemptToken {
  const token = writeTokenOf(reader.hex(8), reader.hex(4))
  const stored = reader.varint()
  if (token.kind === 'keyed') return lastingTokenOf(token, stored, replaces)
  if (stored === PROVISIONAL) return provisionalTokenOf(token, replaces)
  return lastingTokenOf(token, stored === NOTHING_SEEN ? 0 : stored, replaces)
}
