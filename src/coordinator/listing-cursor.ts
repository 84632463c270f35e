// Encodes the position of a listing in hash space as an opaque cursor that is valid for one bucket and prefix.
//
// Invariant: any position that `decode` returns belongs to this listing and is safe to send to a peer.

import { type Hash64, hash64FromHex, hashOfFields, hexOf } from '../core/hash64.ts'
import { KEY_BYTES_MAX } from '../protocol/fields.ts'

export interface Position {
  readonly hash: Hash64
  readonly key: string
}

/** An offset is the first 52 bits of a hash: a position for clients whose cursor must be a number. Keys may share one. */
export function offsetOf({ hi, lo }: Hash64): number {
  return hi * 2 ** 20 + (lo >>> 12)
}

/** The position just before the first key with this offset. */
export function positionAt(offset: number): Position {
  return { hash: { hi: Math.floor(offset / 2 ** 20), lo: (offset % 2 ** 20) * 2 ** 12 }, key: '' }
}

const HASH_CHARS = 16
/**
 * Length of the checksum of bucket and prefix. It only catches mistakes; a forged cursor merely skips keys in the
 * forger's listing.
 */
const CHECKSUM_CHARS = 8
const HEAD_BYTES = CHECKSUM_CHARS + HASH_CHARS

export class ListingCursors {
  readonly #checksum: string

  constructor(bucket: string, prefix: string) {
    this.#checksum = hexOf(hashOfFields(['cursor', bucket, prefix])).slice(0, CHECKSUM_CHARS)
  }

  encode({ hash, key }: Position): string {
    return Buffer.from(this.#checksum + hexOf(hash) + key).toString('base64url')
  }

  /** Returns undefined if the cursor is malformed or belongs to another bucket or prefix. */
  decode(text: string): Position | undefined {
    const bytes = Buffer.from(text, 'base64url')
    if (bytes.length < HEAD_BYTES || bytes.length > HEAD_BYTES + KEY_BYTES_MAX) return undefined
    if (bytes.toString('base64url') !== text || bytes.toString('latin1', 0, CHECKSUM_CHARS) !== this.#checksum)
      return undefined
    const hash = hash64FromHex(bytes.toString('latin1', CHECKSUM_CHARS, HEAD_BYTES))
    const key = bytes.toString('utf8', HEAD_BYTES)
    if (!hash || Buffer.compare(Buffer.from(key), bytes.subarray(HEAD_BYTES)) !== 0) return undefined
    return { hash, key }
  }
}
