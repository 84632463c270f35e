// Recognizes the writes that carry a value and yet only take data away. A full replica accepts them as it accepts a
// delete. Replicas look inside a value only here, and only while they are full.

import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { bringsValue, type Proposed } from './write-limits.ts'

/**
 * Whether the write is a delete, brings an expiry forward, or removes from a collection. Throws `MalformedBytes`.
 */
export function onlyRemoves(formats: ValueFormats, { before, keyState }: Proposed, mode: ConflictMode): boolean {
  if (!bringsValue(keyState)) return true
  const [version, sibling] = keyState.versions
  const [held] = before?.versions ?? []
  if (!version?.content || sibling || !held?.content) return false
  const expiresSooner = (version.expiresAtMs ?? Infinity) < (held.expiresAtMs ?? Infinity)
  if (version.touch) return expiresSooner
  // `EXPIRE` in a cache writes the same value again.
  const mayRepeatValue = mode === 'lww' && expiresSooner && !isReferenced(version) && !isReferenced(held)
  if (mayRepeatValue && Buffer.compare(version.content.bytes, held.content.bytes) === 0) return true
  return formats.removesElements(version, held, mode)
}
