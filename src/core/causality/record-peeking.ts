// Reads the dot or the expiry of a stored record without decoding it, for the scans that repair runs. That is possible
// for a record that has one version and nothing else. Most of these records have the steady form (`steady-record.ts`).
// A version with an idempotency token, metadata or an uncommon content type always has the general form, in which the
// record begins like this:
//
//   flags u8 | 1 | actor 8 bytes | 1 | version flags u8 | 0 | counter varint | timestamp varint | [expiry varint]

import { actorAt } from '../hex.ts'
import { ACTOR_BYTES, type Dot } from './dot.ts'
import { expiryOf, HAS_REFS, steadyDotAt } from './steady-record.ts'
import { EXPIRES, TOMBSTONE } from './version-encoding.ts'

const ACTOR_AT = 2
const VERSION_COUNT_AT = ACTOR_AT + ACTOR_BYTES
const VERSION_FLAGS_AT = VERSION_COUNT_AT + 1
const COUNTER_AT = VERSION_FLAGS_AT + 2

/** The dot of a record that is nothing but one version. Null for any other record. */
export function peekDot(buffer: Buffer, at: number): Dot | null {
  if (!isOneGeneralVersion(buffer, at)) return steadyDotAt(buffer, at)
  return { actor: actorAt(buffer, at + ACTOR_AT), counter: varintAt(buffer, at + COUNTER_AT) }
}

/** The expiry of a record that is nothing but one value, or `Infinity` if it has none. −1 for any other record. */
export function peekExpiry(buffer: Uint8Array, at: number): number {
  if (!isOneGeneralVersion(buffer, at)) return expiryOf(buffer, at)
  const flags = buffer[at + VERSION_FLAGS_AT] as number
  if (flags & TOMBSTONE) return -1
  if (!(flags & EXPIRES)) return Infinity
  const timestampAt = endOfVarint(buffer, at + COUNTER_AT)
  return varintAt(buffer, endOfVarint(buffer, timestampAt))
}

function isOneGeneralVersion(buffer: Uint8Array, at: number): boolean {
  return ((buffer[at] as number) & ~HAS_REFS) === 0 && buffer[at + 1] === 1 && buffer[at + VERSION_COUNT_AT] === 1
}

function endOfVarint(buffer: Uint8Array, at: number): number {
  let last = at
  while ((buffer[last] ?? 0) >= 0x80) last++
  return last + 1
}

function varintAt(buffer: Uint8Array, at: number): number {
  let value = 0
  for (let place = at, scale = 1; ; scale *= 0x80) {
    const byte = buffer[place++] ?? 0
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return value
  }
}
