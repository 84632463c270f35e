// Encodes the position of a listing in hash space as an opaque cursor that is valid for one bucket, prefix and order.
//
// Invariant: any position that `decode` returns belongs to this listing and is safe to send to a peer.

import { hash64FromHex, hashOfFields, hexOf } from '../../../core/hash64.ts'
import { KEY_BYTES_MAX } from '../../../support/protocol/fields.ts'
import type { ListPosition } from '../../../support/protocol/listing-messages.ts'

/** An offset is the first 52 bits of a hash, for clients whose cursor must be a number. Keys may share one. */
export function offsetOf({ hash }: ListPosition): number {
  return Number.parseInt(hash.slice(0, 13), 16)
}

/** The position just before the first key with this offset. */
export function positionAt(offset: number): ListPosition {
  return { hash: `${offset.toString(16).padStart(13, '0')}000`, key: '' }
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

  constructor(bucket: string, prefix: string, order?: string) {
    this.#checksum = hexOf(hashOfFields([order ?? 'cursor', bucket, prefix])).slice(0, CHECKSUM_CHARS)
  }

  encode({ hash, key }: ListPosition): string {
    return Buffer.from(this.#checksum + hash + key).toString('base64url')
  }

  /** Returns undefined if the cursor is malformed or belongs to another bucket or prefix. */
  decode(text: string): ListPosition | undefined {
    const bytes = Buffer.from(text, 'base64url')
    if (bytes.length < HEAD_BYTES || bytes.length > HEAD_BYTES + KEY_BYTES_MAX) return undefined
    if (bytes.toString('base64url') !== text || bytes.toString('latin1', 0, CHECKSUM_CHARS) !== this.#checksum)
      return undefined
    const hash = hash64FromHex(bytes.toString('latin1', CHECKSUM_CHARS, HEAD_BYTES))
    const key = bytes.toString('utf8', HEAD_BYTES)
    if (!hash || Buffer.compare(Buffer.from(key), bytes.subarray(HEAD_BYTES)) !== 0) return undefined
    return { hash: hexOf(hash), key }
  }
}
