// A lease is the right of one caller to compute a missing or expired value of a cache. Its holder keeps it as an opaque
// token. The token has everything that the lease write needs, so any node can coordinate that write, even if the lease
// owner is down. Like a context, the token is sealed to one cluster and key.

import { ByteReader, ByteWriter, tryDecode } from '../bytes.ts'
import { SEAL_CHARS, type Sealer } from './context-token.ts'
import type { HybridTime } from './hybrid-clock.ts'

export interface Lease {
  /** Identifies this holder to the lease owner. */
  readonly id: number
  readonly generation: number
  /**
   * The greatest timestamp that a primary replica held for the key at the grant, or 0. A later version voids the lease.
   */
  readonly leaseTimestamp: HybridTime
  /** The timestamp that the holder's write gets; see `coordinator/write/lease-write.ts`. */
  readonly writeTimestamp: HybridTime
  readonly grantedAtMs: number
}

export const LEASE_MS_MAX = 60_000

const FORMAT = 1
const TOKEN = /^[\w-]{16,128}$/
/** A context token never contains a colon, so a lease token and a context token cannot be mistaken for each other. */
const DOMAIN = 'lease:'

export function sealLease(lease: Lease, bucket: string, key: string, sealer: Sealer): string {
  const writer = new ByteWriter(48)
  writer.u8(FORMAT)
  for (const field of [lease.id, lease.generation, lease.leaseTimestamp, lease.writeTimestamp, lease.grantedAtMs])
    writer.varint(field)
  const payload = writer.finish().toString('base64url')
  return payload + sealer.seal(bucket, key, DOMAIN + payload)
}

/** Returns null if the token is malformed, altered, or sealed for another cluster or key. */
export function openLease(token: string, bucket: string, key: string, sealer: Sealer): Lease | null {
  const payload = token.slice(0, -SEAL_CHARS)
  if (!TOKEN.test(token) || !sealer.verify(bucket, key, DOMAIN + payload, token.slice(-SEAL_CHARS))) return null
  return tryDecode(decode, new ByteReader(Buffer.from(payload, 'base64url')))
}

function decode(reader: ByteReader): Lease | null {
  if (reader.u8() !== FORMAT) return null
  const next = (): number => reader.varint()
  const lease = { id: next(), generation: next(), leaseTimestamp: next(), writeTimestamp: next(), grantedAtMs: next() }
  return reader.remaining === 0 && lease.leaseTimestamp < lease.writeTimestamp ? lease : null
}
