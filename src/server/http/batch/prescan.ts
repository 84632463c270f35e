// Bounds the work of decoding a batch before a decoder sees it. A size limit is not enough: 8 MiB hold millions of
// nested or empty arrays, and five bytes of MessagePack declare four billion elements. Each scan is one pass without
// recursion, and throws a `Refusal`.

import { isUtf8 } from 'node:buffer'
import { exceededLimit } from '../../../core/json-shape.ts'
import { FIXED_BYTES_OF, LENGTH_BYTES_OF } from '../../../support/message-pack.ts'
import { Refusal } from '../errors/problems.ts'
import { BATCH_DEPTH_MAX, BATCH_ITEMS_MAX, BATCH_OPERATIONS_MAX } from './limits.ts'

function tooDeep(): Refusal {
  return new Refusal('bad-body', `the batch is nested more than ${BATCH_DEPTH_MAX} levels deep`)
}

function tooManyItems(): Refusal {
  const detail = `a batch has at most ${BATCH_OPERATIONS_MAX} operations, and at most ${BATCH_ITEMS_MAX} array elements and object members in all; split it`
  return new Refusal('batch-too-large', detail)
}

/** Checks depth and item count only. `JSON.parse` checks the syntax. */
export function prescanJson(body: Buffer): void {
  if (!isUtf8(body)) throw new Refusal('bad-body', 'the body is not valid UTF-8; send binary values as base64')
  const exceeded = exceededLimit(body, { depth: BATCH_DEPTH_MAX, items: BATCH_ITEMS_MAX })
  if (exceeded !== null) throw exceeded === 'depth' ? tooDeep() : tooManyItems()
}

const PROTO = Buffer.from('__proto__')

const TIMESTAMP = 0xff

/**
 * Checks that the body is exactly one well-formed value with UTF-8 strings and string keys. The only extensions that
 * pass are timestamps and msgpackr's `undefined`; msgpackr's other extensions build records, cycles, errors and regular
 * expressions.
 */
export function prescanMessagePack(body: Buffer): { readonly hasProtoKey: boolean } {
  let at = 0
  let items = 0
  let hasProtoKey = false
  /**
   * The values left in the current container, and whether it is a map. `outer` has the same for each enclosing
   * container.
   */
  let left = 1
  let isMap = false
  const outer: (readonly [left: number, isMap: boolean])[] = []
  const malformed = (why: string): Refusal =>
    new Refusal('bad-body', `the body is not valid MessagePack for a batch: ${why} (at byte ${at})`)
  const skip = (bytes: number): number => {
    if (bytes > body.length - at) throw malformed('it ends inside a value')
    at += bytes
    return at - bytes
  }
  const uint = (bytes: number): number => body.readUIntBE(skip(bytes), bytes)
  const lengthAfter = (tag: number): number => uint(LENGTH_BYTES_OF[tag] as number)
  const open = (count: number, opensMap: boolean): void => {
    if (count > body.length - at) throw malformed('it declares more items than it has bytes')
    if ((items += count) > BATCH_ITEMS_MAX) throw tooManyItems()
    if (outer.push([left, isMap]) > BATCH_DEPTH_MAX) throw tooDeep()
    left = opensMap ? 2 * count : count
    isMap = opensMap
  }
  for (;;) {
    while (left === 0) {
      const enclosing = outer.pop()
      if (enclosing === undefined) {
        if (at < body.length) throw malformed('more bytes follow the batch')
        return { hasProtoKey }
      }
      left = enclosing[0]
      isMap = enclosing[1]
    }
    const isKey = isMap && left % 2 === 0
    left--
    const tag = body[skip(1)] ?? 0
    if ((tag >= 0xa0 && tag <= 0xbf) || (tag >= 0xd9 && tag <= 0xdb)) {
      const start = skip(tag <= 0xbf ? tag & 0x1f : lengthAfter(tag))
      // A decoder would replace invalid bytes, which changes a key or a value.
      if (!isShortAscii(body, start, at) && !isUtf8(body.subarray(start, at))) throw malformed('a string is not UTF-8')
      if (isKey && at - start === PROTO.length && body[start] === PROTO[0] && PROTO.compare(body, start, at) === 0)
        hasProtoKey = true
    } else if (isKey) throw malformed('a map key is not a string')
    else if (tag <= 0x7f || tag >= 0xe0 || tag === 0xc0 || tag === 0xc2 || tag === 0xc3) continue
    else if (tag <= 0x9f) open(tag & 0x0f, tag <= 0x8f)
    else if (tag >= 0xdc) open(lengthAfter(tag), tag >= 0xde)
    else if (tag >= 0xc4 && tag <= 0xc6) skip(lengthAfter(tag))
    else if (tag >= 0xca && tag <= 0xd3) skip(FIXED_BYTES_OF[tag] as number)
    else if (tag === 0xc1) throw malformed('0xc1 is not a type')
    else {
      const bytes = tag >= 0xd4 ? (FIXED_BYTES_OF[tag] as number) : lengthAfter(tag)
      const type = uint(1)
      const isTimestamp = type === TIMESTAMP && (bytes === 4 || bytes === 8 || bytes === 12)
      if (!isTimestamp && !(tag === 0xd4 && type === 0))
        throw malformed(`extension type ${type} is not supported; send plain maps (msgpackr: useRecords: false)`)
      skip(bytes)
    }
  }
}

/** For a short string this loop is cheaper than a native call. */
function isShortAscii(body: Buffer, start: number, end: number): boolean {
  if (end - start > 256) return false
  for (let at = start; at < end; at++) if ((body[at] ?? 0) > 0x7f) return false
  return true
}
