// The sizes of MessagePack's types, for code that walks encoded bytes, and a decoder that leaves strings unchanged.
//
// Without its optional native addon, msgpackr removes one leading byte order mark (U+FEFF) from a long string, and it
// has no option to keep it. Such a string therefore gets a second mark before it is decoded.

import { pack, unpack as unpackByDefault, type Unpackr } from 'msgpackr'

/** For each tag, the size of the length that follows it. The length of an array or a map counts items, not bytes. */
export const LENGTH_BYTES_OF = new Uint8Array(256)
LENGTH_BYTES_OF.set([1, 2, 4], 0xc4) // bin
LENGTH_BYTES_OF.set([1, 2, 4], 0xc7) // ext
LENGTH_BYTES_OF.set([1, 2, 4], 0xd9) // str
LENGTH_BYTES_OF.set([2, 4], 0xdc) // array
LENGTH_BYTES_OF.set([2, 4], 0xde) // map

/** For each tag, the size of its payload if that is fixed. An extension also has one byte for its type. */
export const FIXED_BYTES_OF = new Uint8Array(256)
FIXED_BYTES_OF.set([4, 8], 0xca) // float
FIXED_BYTES_OF.set([1, 2, 4, 8], 0xcc) // uint
FIXED_BYTES_OF.set([1, 2, 4, 8], 0xd0) // int
FIXED_BYTES_OF.set([1, 2, 4, 8, 16], 0xd4) // fixext
FIXED_BYTES_OF.set([...Array(32).keys()], 0xa0) // fixstr

const MARK = Buffer.from('\ufeff')
/** The shortest string that loses its mark, in bytes. */
const LONG_BYTES = 65
const PROBE = `\ufeff${' '.repeat(LONG_BYTES - MARK.length)}`
const DROPS_MARK = unpackByDefault(pack(PROBE)) !== PROBE

export function unpack(unpackr: Unpackr, bytes: Uint8Array): unknown {
  return unpackr.unpack(DROPS_MARK ? withDoubledMarks(bytes) : bytes)
}

const STR_8 = 0xd9
const STR_32 = 0xdb
const ARRAY_16 = 0xdc

/** Arrays and maps declare items and not bytes, so their headers stay valid. Malformed input is left to the decoder. */
function withDoubledMarks(source: Uint8Array): Uint8Array {
  const bytes = Buffer.from(source.buffer, source.byteOffset, source.length)
  if (!bytes.includes(MARK)) return source
  const pieces: Uint8Array[] = []
  let copied = 0
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at] as number
    const width = LENGTH_BYTES_OF[tag] as number
    const isExtension = (tag >= 0xc7 && tag <= 0xc9) || (tag >= 0xd4 && tag <= 0xd8)
    const start = at + 1 + width + (isExtension ? 1 : 0)
    if (start > bytes.length) break
    const declaresBytes = width > 0 && tag < ARRAY_16
    const length = declaresBytes ? bytes.readUIntBE(at + 1, width) : (FIXED_BYTES_OF[tag] as number)
    if (start + length > bytes.length) break
    const isLongString = tag >= STR_8 && tag <= STR_32 && length >= LONG_BYTES
    if (isLongString && MARK.compare(bytes, start, start + MARK.length) === 0) {
      const header = Buffer.of(STR_32, 0, 0, 0, 0)
      header.writeUInt32BE(length + MARK.length, 1)
      pieces.push(bytes.subarray(copied, at), header, MARK)
      copied = start
    }
    at = start + length
  }
  return copied === 0 ? source : Buffer.concat([...pieces, bytes.subarray(copied)])
}
