// Validates the raw MessagePack bytes of a frame before decoding, so that the memory for decoding is bounded by the
// frame's size.
// Invariant: only nil, booleans, integers up to 32 bits, float64, valid UTF-8 text, binary and arrays pass, nested no
// deeper than DEPTH_MAX, and every length lies inside the frame.

import { isUtf8 } from 'node:buffer'
import { REPLICAS_MAX } from '../../core/ring/partition.ts'
import { QuorateError } from '../../errors.ts'
import { FIXED_BYTES_OF, LENGTH_BYTES_OF } from '../message-pack.ts'

/**
 * Hints may grow a key on a primary replica to this multiple of the sibling size limit. The replica enforces it, and
 * frames are sized for it.
 */
export const GROWTH_MAX = 4
/** The largest frame holds the siblings of this many replicas. */
export const UNION_REPLICAS_MAX: number = REPLICAS_MAX

export const DEPTH_MAX = 8
/** The limit on the items of all arrays together; a decoded array slot costs eight bytes. */
export const ELEMENTS_MAX = 1_048_576

function malformed(detail: string): QuorateError {
  return new QuorateError('protocol', `malformed frame: ${detail}`)
}

/** For each depth, the items that are left of the enclosing array. */
const enclosing = new Uint32Array(DEPTH_MAX)

/** Throws `protocol` unless `bytes` is exactly one permitted array. */
export function assertBounded(bytes: Uint8Array): void {
  const end = bytes.length
  let depth = 0
  let left = 1
  let elements = 0
  let at = 0
  for (;;) {
    while (left === 0) {
      if (depth === 0) {
        if (at !== end) throw malformed('trailing bytes')
        return
      }
      left = enclosing[--depth] as number
    }
    left--
    if (at >= end) throw malformed('truncated')
    const tag = bytes[at++] as number
    let skip = 0
    let items = -1
    let text = false
    if (tag < 0x80 || tag >= 0xe0 || tag === 0xc0 || tag === 0xc2 || tag === 0xc3) skip = 0
    else if (tag >= 0xa0 && tag < 0xc0) {
      skip = tag & 0x1f
      text = true
    } else if (tag >= 0x90 && tag < 0xa0) items = tag & 0x0f
    else {
      if (IS_ALLOWED[tag] === 0) throw malformed(`type 0x${tag.toString(16)} is not allowed`)
      const width = LENGTH_BYTES_OF[tag] as number
      if (width === 0) skip = FIXED_BYTES_OF[tag] as number
      else {
        if (at + width > end) throw malformed('truncated')
        let length = 0
        for (let i = 0; i < width; i++) length = length * 256 + (bytes[at++] as number)
        if (tag >= 0xdc) items = length
        else {
          skip = length
          text = tag >= 0xd9
        }
      }
    }
    if (items >= 0) {
      elements += items
      if (items > end - at || elements > ELEMENTS_MAX) throw malformed('array exceeds its bounds')
      if (depth === DEPTH_MAX) throw malformed('nested too deeply')
      enclosing[depth++] = left
      left = items
      continue
    }
    if (depth === 0) throw malformed('not an array')
    if (skip > end - at) throw malformed('truncated')
    if (text && !validText(bytes, at, at + skip)) throw malformed('text is not UTF-8')
    at += skip
  }
}

/** Maps, extensions, float32 and 64-bit integers are left out, because the encoder never writes them. */
const ALLOWED_TAGS = [
  [0xc4, 0xc5, 0xc6], // bin
  [0xcb], // float64
  [0xcc, 0xcd, 0xce], // uint
  [0xd0, 0xd1, 0xd2], // int
  [0xd9, 0xda, 0xdb], // str
  [0xdc, 0xdd], // array
]
const IS_ALLOWED = new Uint8Array(256)
for (const tag of ALLOWED_TAGS.flat()) IS_ALLOWED[tag] = 1

function validText(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if ((bytes[i] as number) >= 0x80) return isUtf8(bytes.subarray(from, to))
  return true
}
