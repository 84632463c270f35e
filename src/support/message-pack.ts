// Decodes MessagePack without changing its strings. Without its optional native addon, msgpackr removes one leading byte
// order mark (U+FEFF) from a long string, and it has no option to keep it. Such a string therefore gets a second mark
// before it is decoded.

import { pack, unpack as unpackByDefault, type Unpackr } from 'msgpackr'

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
/** For each tag from 0xc4 (bin 8) to 0xdf (map 32): the size of its length in bytes, and of its other fixed parts. */
const LENGTH_BYTES = [1, 2, 4, 1, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 0, 0, 0, 0]
const FIXED_BYTES = [0, 0, 0, 1, 1, 1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17, 0, 0, 0, 2, 4, 2, 4]

/** Arrays and maps declare items and not bytes, so their headers stay valid. Malformed input is left to the decoder. */
function withDoubledMarks(source: Uint8Array): Uint8Array {
  const bytes = Buffer.from(source.buffer, source.byteOffset, source.length)
  if (!bytes.includes(MARK)) return source
  const pieces: Uint8Array[] = []
  let copied = 0
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at] as number
    const width = LENGTH_BYTES[tag - 0xc4] ?? 0
    const start = at + 1 + width + (FIXED_BYTES[tag - 0xc4] ?? 0)
    if (start > bytes.length) break
    const length = width > 0 ? bytes.readUIntBE(at + 1, width) : tag >= 0xa0 && tag < 0xc0 ? tag & 0x1f : 0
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
