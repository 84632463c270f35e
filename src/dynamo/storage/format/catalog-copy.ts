// The second copy of the catalog entries without which no record can be understood, such as the bucket table. It follows
// the manifest's header. README.md has the layout.

import { crc32 } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import type { Lsn } from './entries.ts'
import type { StorageKeys } from './file-header.ts'
import { saltChecksum } from './frames.ts'

const CRC_BYTES = 4

export interface CatalogCopy {
  /** The copy has every change up to this LSN. */
  readonly lsn: Lsn
  /** The bytes are null if the catalog has no entry of that name. */
  readonly entries: readonly (readonly [name: string, bytes: Uint8Array | null])[]
}

export interface StoredCatalogCopy extends CatalogCopy {
  /**
   * The newest segment when the copy was written. The manifest's header has it too, but the copy must be usable if that
   * header is corrupt.
   */
  readonly segment: number
}

/** Encodes the copy. The chunks refer to the entries' bytes, which may be large and are never modified. */
export function encodeCatalogCopy(keys: StorageKeys, { segment, lsn, entries }: StoredCatalogCopy): Uint8Array[] {
  const head = new ByteWriter()
  head.varint(segment)
  head.varint(lsn)
  head.varint(entries.length)
  const body: Uint8Array[] = [head.finish()]
  for (const [name, bytes] of entries) {
    const writer = new ByteWriter()
    writer.text(name)
    writer.u8(Number(bytes !== null))
    if (bytes !== null) writer.varint(bytes.length)
    body.push(writer.finish())
    if (bytes !== null && bytes.length > 0) body.push(bytes)
  }
  return [checksumOf(keys, body), ...body]
}

/** Decodes the copy. Throws `MalformedBytes` if it is corrupt or belongs to another storage. */
export function decodeCatalogCopy(keys: StorageKeys, bytes: Uint8Array): StoredCatalogCopy {
  const body = bytes.subarray(CRC_BYTES)
  if (!checksumOf(keys, [body]).equals(bytes.subarray(0, CRC_BYTES))) throw new MalformedBytes('the checksum is wrong')
  const reader = new ByteReader(body)
  const segment = reader.varint()
  const lsn = reader.varint()
  const entries = reader.list(2, () => [reader.text(), reader.u8() === 0 ? null : reader.bytes()] as const)
  return { segment, lsn, entries }
}

function checksumOf(keys: StorageKeys, body: readonly Uint8Array[]): Buffer {
  const checksum = Buffer.alloc(CRC_BYTES)
  checksum.writeUInt32LE(body.reduce((crc, chunk) => crc32(chunk, crc), saltChecksum(keys)))
  return checksum
}
