// A stored version holds either its value or a reference to a value file. Merges, digests and pruning look only at dots
// and timestamps, so they treat both alike.
//
// A reference to `NO_FILE` stands for a value that its sender could not read. It keeps the version's place in the key's
// history, because a replica that left the version out would seem to have deleted it. The reference keeps the value's
// checksum, by which an intact copy is recognized.
//
// Invariant: only references to `NO_FILE` are sent to other nodes.

import { QuorateError } from '../../errors.ts'
import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import type { Content, Version } from './version.ts'

export interface ValueRef {
  readonly file: number
  readonly offset: number
  readonly length: number
  /** The CRC-32 of the value. */
  readonly checksum: number
}

export const NO_FILE = 0
const CHECKSUM_BYTES = 4

/** Content whose value is not in memory. */
export class ReferencedContent implements Content {
  readonly contentType: string
  readonly meta: Content['meta']
  readonly ref: ValueRef

  constructor(contentType: string, meta: Content['meta'], ref: ValueRef) {
    this.contentType = contentType
    this.meta = meta
    this.ref = ref
  }

  /**
   * Always throws, because callers must load a value before they use it. The error is not a broken invariant, since it
   * can also occur without a bug: a peer can send a lost value for any bucket, and a node that has lost a bucket's
   * settings may have moved values to disk that the bucket needs in memory.
   */
  get bytes(): never {
    if (this.ref.file === NO_FILE)
      throw new QuorateError('storage-damaged', 'this replica has no intact copy of the value')
    throw new TypeError('a value on disk was used before it was loaded')
  }
}

export function refOf({ content }: Version): ValueRef | null {
  return content instanceof ReferencedContent ? content.ref : null
}

/** Whether the value is not in memory. Outside a replica, a referenced value is always a lost one. */
export function isReferenced({ content }: Version): boolean {
  return content instanceof ReferencedContent
}

export function valueLengthOf(content: Content | null): number {
  return content instanceof ReferencedContent ? content.ref.length : (content?.bytes.length ?? 0)
}

/** The same version with its value in another place. It must not be a tombstone. */
export function withValue(version: Version, value: Uint8Array | ValueRef): Version {
  const { contentType, meta } = version.content as Content
  const content =
    value instanceof Uint8Array ? { contentType, meta, bytes: value } : new ReferencedContent(contentType, meta, value)
  return { ...version, content }
}

export function encodeRef(writer: ByteWriter, { file, offset, length, checksum }: ValueRef): void {
  writer.varint(file)
  writer.varint(offset)
  writer.varint(length)
  writer.fixed(checksum, CHECKSUM_BYTES)
}

export function decodeRef(reader: ByteReader): ValueRef {
  const file = reader.varint()
  const offset = reader.varint()
  const length = reader.varint()
  if (length === 0) throw new MalformedBytes('a reference to an empty value')
  return { file, offset, length, checksum: reader.fixed(CHECKSUM_BYTES) }
}
