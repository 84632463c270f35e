// A lease write stores the result that a lease holder has computed: a value, or a negative entry ("does not exist"). A
// negative entry is a tombstone with an expiry. A value carries the two durations that early refresh needs: how long it
// took to compute, and its TTL. On disk and on the wire they are the value's last metadata entry.

import type { Version, LeaseWrite } from './version.ts'

export function isLeaseWrite({ leaseWrite, content, expiresAtMs }: Version): boolean {
  return leaseWrite !== undefined || (content === null && expiresAtMs !== null)
}

export function isNegative({ content, expiresAtMs }: Version, nowMs: number): boolean {
  return content === null && expiresAtMs !== null && expiresAtMs > nowMs
}

/**
 * Whether the version is a negative entry that was written already expired. It only keeps a record for the key on the
 * replicas while the value is computed.
 */
export function isPlaceholder({ content, expiresAtMs }: Version): boolean {
  return content === null && expiresAtMs === 0
}

/** The name is part of the disk and wire formats. `KvService` refuses it in a client's metadata. */
export const LEASE_WRITE_META_NAME = 'Quorate-Fill'

export function metaOfLeaseWrite({ computeMs, lifetimeMs }: LeaseWrite): readonly [string, string] {
  return [LEASE_WRITE_META_NAME, `${computeMs} ${lifetimeMs}`]
}

/** Undefined for any entry that `metaOfLeaseWrite` does not produce. */
export function leaseWriteOfMeta(entry: readonly [string, string] | undefined): LeaseWrite | undefined {
  if (entry?.[0] !== LEASE_WRITE_META_NAME) return undefined
  const match = /^(0|[1-9][0-9]{0,14}) (0|[1-9][0-9]{0,14})$/.exec(entry[1])
  return match ? { computeMs: Number(match[1]), lifetimeMs: Number(match[2]) } : undefined
}
