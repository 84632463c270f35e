// Recognizes the writes that carry a value and yet only take data away. A full replica accepts them as it accepts a
// delete. Replicas look inside a value only here, and only while they are full.

import { isSmallerCollection } from '../../core/atomic/collections.ts'
import { sameDot } from '../../core/causality/dot.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import { MAP, SET } from '../../core/data-types/collection.ts'
import { isForeign } from '../../core/data-types/data-type.ts'
import { bringsValue, type Proposed } from './write-limits.ts'

/**
 * Whether the write is a delete, brings an expiry forward, or removes from a collection. Throws `MalformedBytes`.
 */
export function onlyRemoves({ before, keyState }: Proposed, mode: ConflictMode): boolean {
  if (!bringsValue(keyState)) return true
  const [version, sibling] = keyState.versions
  const [held] = before?.versions ?? []
  if (!version?.content || sibling || !held?.content) return false
  const expiresSooner = (version.expiresAtMs ?? Infinity) < (held.expiresAtMs ?? Infinity)
  if (version.touch) return expiresSooner
  if (mode === 'lww') {
    // `EXPIRE` in a cache writes the same value again.
    const areInMemory = !isReferenced(version) && !isReferenced(held)
    if (expiresSooner && areInMemory && Buffer.compare(version.content.bytes, held.content.bytes) === 0) return true
    return isSmallerCollection(version.content, held.content)
  }
  if ((mode !== 'set' && mode !== 'map') || isForeign(version)) return false
  const type = mode === 'set' ? SET : MAP
  const { elements } = type.decode(version.content.bytes)
  const addsElement = [...elements].some(([, entries]) => entries.some(({ dot }) => sameDot(dot, version.dot)))
  return !addsElement
}
