// Derives the idempotency token of a write. Every attempt of the write gets the same token, whichever node coordinates
// it.

import { crc32 } from 'node:zlib'
import { hashOfFields, hashOfLongBytes, hexOf } from '../../../core/hash64.ts'
import type { Content } from '../../../core/causality/version.ts'
import type { IdempotencyToken } from '../../../core/at-most-once/tokens.ts'
import type { WriteNumber } from '../../../core/at-most-once/write-number.ts'

export function tokenIdOf(bucket: string, key: string, idempotencyKey: string): string {
  return hexOf(hashOfFields(['tag', bucket, key, idempotencyKey]))
}

export function idempotencyTokenOf(
  bucket: string,
  key: string,
  idempotencyKey: string,
  content: Content,
): IdempotencyToken {
  // Metadata arrives as headers, whose order may differ between attempts.
  const meta = [...content.meta].sort(([a], [b]) => (a < b ? -1 : 1)).flat()
  const bytes = hexOf(hashOfLongBytes(content.bytes))
  return {
    id: tokenIdOf(bucket, key, idempotencyKey),
    fingerprint: hexOf(hashOfFields(['body', content.contentType, ...meta, bytes])).slice(0, 8),
  }
}

/** Nine digits in base 36 stay below `WRITE_NUMBER_MAX`. */
const NUMBERED_KEY = /^(~quorate\.([0-9a-f]{16})\.([0-9a-z]{1,9})\.([0-9a-z]{1,9})\.)([0-9a-z]{1,7})$/

/**
 * The number in an idempotency key that `quorate/client` has made (`client/retries/write-numbers.ts`), or undefined for
 * any other key. The checksum keeps a user's own key from being taken for one.
 */
export function writeNumberIn(idempotencyKey: string): WriteNumber | undefined {
  const [, text, client = '', digits = '', floorDigits = '', checksum] = NUMBERED_KEY.exec(idempotencyKey) ?? []
  if (text === undefined || checksum !== crc32(text).toString(36)) return undefined
  const number = Number.parseInt(digits, 36)
  const floor = Number.parseInt(floorDigits, 36)
  return floor <= number ? { client, number, floor } : undefined
}

/** The inverse of `writeNumberIn`. */
export function numberedKeyOf({ client, number, floor }: WriteNumber): string {
  const text = `~quorate.${client}.${number.toString(36)}.${floor.toString(36)}.`
  return text + crc32(text).toString(36)
}
