// The workload's values. Each contains its bucket, key and write id and a hash of its content, so checkers can verify
// it wherever it appears. No two writes have equal values, and a corrupted value is never mistaken for another.

import { hash64, hexOf } from '../../core/hash64.ts'

export interface ValueClaim {
  readonly bucket: string
  readonly key: string
  readonly writeId: string
}

const FILLER = 'leaderless '
const HASH_DIGITS = 16

/** A cache of recent values by hash, which saves decoding and rehashing most of the values that checkers see. */
const recent = new Map<string, { readonly value: Uint8Array; readonly claim: ValueClaim }>()
const RECENT_MAX = 4096

export function valueFor(claim: ValueClaim, bytes: number): Uint8Array {
  const head = `${claim.bucket}\n${claim.key}\n${claim.writeId}\n`
  const body = head + FILLER.repeat(Math.ceil(Math.max(0, bytes - head.length) / FILLER.length))
  const hash = hexOf(hash64(body))
  const value = Buffer.from(`${hash}\n${body}`)
  if (recent.size >= RECENT_MAX) recent.clear()
  recent.set(hash, { value, claim })
  return value
}

/** Builds a value that carries the client's own payload. */
export function valueWith(claim: ValueClaim, payload: string): Uint8Array {
  const body = `${claim.bucket}\n${claim.key}\n${claim.writeId}\n${payload}`
  return Buffer.from(`${hexOf(hash64(body))}\n${body}`)
}

/** Returns the payload given to `valueWith`, or null if the value is corrupt. */
export function payloadOf(value: Uint8Array): string | null {
  if (claimOf(value) === null) return null
  return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('utf8').split('\n').slice(4).join('\n')
}

/** Identifies the write that a value came from. Returns null if the value is corrupt. */
export function claimOf(value: Uint8Array): ValueClaim | null {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  const known = recent.get(bytes.toString('latin1', 0, HASH_DIGITS))
  if (known && bytes.equals(known.value)) return known.claim
  const text = bytes.toString('utf8')
  const end = text.indexOf('\n')
  const body = text.slice(end + 1)
  const [bucket, key, writeId] = body.split('\n')
  if (end !== HASH_DIGITS || bucket === undefined || key === undefined || writeId === undefined) return null
  return hexOf(hash64(body)) === text.slice(0, end) ? { bucket, key, writeId } : null
}
