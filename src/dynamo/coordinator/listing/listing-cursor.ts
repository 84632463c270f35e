// Encodes the position of a listing in hash space as an opaque cursor that is valid for one bucket, prefix, order and
// delimiter.
//
// Invariant: any position that `decode` returns belongs to this listing and is safe to send to a peer.

import { folderOf, type Grouping } from '../../../core/key-order.ts'
import { hash64FromHex, hashOfFields, hexOf } from '../../../core/hash64.ts'
import { KEY_BYTES_MAX } from '../../../support/protocol/fields.ts'
import { endOfFolder, type ListPosition } from '../../../support/protocol/listing-messages.ts'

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
/** Follows a folder's name in place of its greatest key, which is a kilobyte long. The byte never occurs in UTF-8. */
const FOLDER_END = 0xff

export class ListingCursors {
  readonly #checksum: string
  readonly #grouping: Grouping

  constructor(bucket: string, prefix: string, order?: string, delimiter?: string) {
    const fields = [order ?? 'cursor', bucket, prefix, ...(delimiter === undefined ? [] : [delimiter])]
    this.#checksum = hexOf(hashOfFields(fields)).slice(0, CHECKSUM_CHARS)
    this.#grouping = { prefix, delimiter }
  }

  encode({ hash, key }: ListPosition): string {
    const head = this.#checksum + hash
    const folder = folderOf(key, this.#grouping)
    const isFolderEnd = folder !== null && key !== folder && key === endOfFolder(folder, false)
    if (!isFolderEnd) return Buffer.from(head + key).toString('base64url')
    return Buffer.concat([Buffer.from(head + folder), Buffer.of(FOLDER_END)]).toString('base64url')
  }

  /** Returns undefined if the cursor is malformed or belongs to another bucket or prefix. */
  decode(text: string): ListPosition | undefined {
    const bytes = Buffer.from(text, 'base64url')
    if (bytes.length < HEAD_BYTES || bytes.length > HEAD_BYTES + KEY_BYTES_MAX) return undefined
    if (bytes.toString('base64url') !== text || bytes.toString('latin1', 0, CHECKSUM_CHARS) !== this.#checksum)
      return undefined
    const hash = hash64FromHex(bytes.toString('latin1', CHECKSUM_CHARS, HEAD_BYTES))
    const isFolderEnd = this.#grouping.delimiter !== undefined && bytes.at(-1) === FOLDER_END
    const keyBytes = bytes.subarray(HEAD_BYTES, isFolderEnd ? -1 : undefined)
    const key = keyBytes.toString()
    if (!hash || !keyBytes.equals(Buffer.from(key))) return undefined
    return { hash: hexOf(hash), key: isFolderEnd ? endOfFolder(key, false) : key }
  }
}
