// A fill is the write with which a lease holder reports its result: a value, or a negative entry ("does not exist"). A
// negative entry is a tombstone with an expiry. A filled value records what early refresh needs, on disk and on the wire
// as its last metadata entry.

import type { Version } from './version.ts'

export interface Fill {
  /** The time from the grant of the lease until the fill. */
  readonly computeMs: number
  /** The value's TTL, or 0 if it has none. */
  readonly lifetimeMs: number
}

export function isFill({ fill, content, expiresAtMs }: Version): boolean {
  return fill !== undefined || (content === null && expiresAtMs !== null)
}

export function isNegative({ content, expiresAtMs }: Version, nowMs: number): boolean {
  return content === null && expiresAtMs !== null && expiresAtMs > nowMs
}

/** A negative entry that was never in force. It keeps the key's record in place while its value is computed. */
export function isPlaceholder({ content, expiresAtMs }: Version): boolean {
  return content === null && expiresAtMs === 0
}

/** Reserved: `KvService` refuses it as a metadata name. */
export const FILL_META_NAME = 'Quorate-Fill'

export function metaOfFill({ computeMs, lifetimeMs }: Fill): readonly [string, string] {
  return [FILL_META_NAME, `${computeMs} ${lifetimeMs}`]
}

/** Undefined for any entry that `metaOfFill` does not produce. */
export function fillOfMeta(entry: readonly [string, string] | undefined): Fill | undefined {
  if (entry?.[0] !== FILL_META_NAME) return undefined
  const match = /^(0|[1-9][0-9]{0,14}) (0|[1-9][0-9]{0,14})$/.exec(entry[1])
  return match ? { computeMs: Number(match[1]), lifetimeMs: Number(match[2]) } : undefined
}
