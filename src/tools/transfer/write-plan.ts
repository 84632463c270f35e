// Decides what must be written to bring a record into a key, given what the key holds. A value that is stored already
// is never written again, which is what makes an import or a restore safe to repeat.

import type { Value } from '../../support/export-record.ts'
import { isBatchable } from './key-store.ts'

/** The allowed error of an expiry that was sent as a TTL, and the allowed skew between a node's clock and this one. */
const TTL_TOLERANCE_MS = 5_000

/** What happens to a key that holds a value which the record lacks: it gets siblings, is replaced or is left alone. */
export type Policy = 'add' | 'replace' | 'keep'

export type WritePlan =
  | { readonly type: 'unchanged' | 'kept' }
  /** With `replaces`, the first value supersedes what was read. The others become its siblings. */
  | { readonly type: 'write'; readonly values: readonly Value[]; readonly replaces: boolean }

/** Returns the values to write: those that have not expired, and only the newest if the bucket keeps no siblings. */
export function wantedValues(values: readonly Value[], keepsSiblings: boolean): readonly Value[] {
  const now = Date.now()
  const live = values.filter(({ expiresAtMs }) => (expiresAtMs ?? Infinity) > now)
  return keepsSiblings ? live : live.slice(-1)
}

export function planWrite(
  wanted: readonly Value[],
  stored: readonly Value[],
  policy: Policy,
  keepsExpiry: (wanted: Value, stored: Value) => boolean,
  hasSameContent: (wanted: Value, stored: Value) => boolean = hasSameBytes,
): WritePlan {
  // Siblings may be equal, so each stored value matches only once.
  const others = [...stored]
  const takeMatch = (matches: (other: Value) => boolean): boolean => {
    const at = others.findIndex(matches)
    return at >= 0 && others.splice(at, 1).length > 0
  }
  const inexact = wanted.filter((one) => !takeMatch((other) => hasSameContent(one, other) && keepsExpiry(one, other)))
  const missing = inexact.filter((one) => !takeMatch((other) => hasSameContent(one, other)))
  const hasOthers = others.length > 0
  const hasOtherExpiry = missing.length < inexact.length
  if (hasOthers || hasOtherExpiry) {
    if (policy === 'keep') return { type: 'kept' }
    if (policy === 'replace' || !hasOthers) return { type: 'write', values: wanted, replaces: true }
  }
  return missing.length === 0 ? { type: 'unchanged' } : { type: 'write', values: missing, replaces: false }
}

/**
 * Whether the stored values are the oldest wanted ones, so that adding the others gives the wanted order of siblings.
 */
export function areOldestOf(
  wanted: readonly Value[],
  stored: readonly Value[],
  keepsExpiry: (wanted: Value, stored: Value) => boolean,
): boolean {
  return stored.every(
    (held, at) => wanted[at] !== undefined && hasSameBytes(wanted[at], held) && keepsExpiry(wanted[at], held),
  )
}

/** Only a batch stores an expiry to the millisecond. A single request sends a TTL. */
export function hasSameExpiry(wanted: Value, stored: Value): boolean {
  const [one, other] = [wanted.expiresAtMs ?? Infinity, stored.expiresAtMs ?? Infinity]
  return one === other || (Math.abs(one - other) <= TTL_TOLERANCE_MS && !isBatchable(wanted))
}

/** Whether a node may take the value for expired. */
export function isDue({ expiresAtMs }: Value): boolean {
  return (expiresAtMs ?? Infinity) <= Date.now() + TTL_TOLERANCE_MS
}

export function hasSameBytes(a: Value, b: Value): boolean {
  const meta = new Map(b.meta)
  return (
    a.bytes.equals(b.bytes) &&
    a.contentType === b.contentType &&
    a.contentEncoding === b.contentEncoding &&
    a.meta.length === b.meta.length &&
    a.meta.every(([name, value]) => meta.get(name) === value)
  )
}
