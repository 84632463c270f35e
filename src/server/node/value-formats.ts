// Answers the Dynamo store's questions about values (`core/value-formats.ts`) from the formats of the extensions.

import { tryDecode } from '../../core/bytes.ts'
import { liveOf } from '../../core/at-most-once/attempts.ts'
import { sameDot } from '../../core/causality/dot.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import type { Content, Version } from '../../core/causality/version.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { versionOf } from '../../extensions/atomic/key-operations.ts'
import { asCopies, decodeRegister, isCopy, isLockedVersion } from '../../extensions/atomic/model/register.ts'
import { shownVersion } from '../../extensions/data-types/data-type-coordinator.ts'
import { COUNTERS, type Kind, MAPS, SETS } from '../../extensions/data-types/edits.ts'
import { MAP, SET } from '../../extensions/data-types/model/collection.ts'
import { COUNTER } from '../../extensions/data-types/model/counter.ts'
import { hasRemovals, isForeign, removedAtMsOf, stateOf } from '../../extensions/data-types/model/data-type.ts'
import { joinedAfterExpiry, removalsOf } from '../../extensions/data-types/model/expiry.ts'
import { isSmallerCollection } from '../../extensions/key-commands/model/collections.ts'

export const VALUE_FORMATS: ValueFormats = {
  isLocked: isLockedVersion,
  isCopy,
  asCopies,
  hasRemovals,
  removedAtMsOf,
  removalsOf,
  joinedAfterExpiry,
  removesElements,
  isForeign,
  fitsMode,
  shownOf,
}

function removesElements(next: Version, held: Version, mode: ConflictMode): boolean {
  if (next.content === null || held.content === null) return false
  if (mode === 'lww') return isSmallerCollection(next.content, held.content)
  if ((mode !== 'set' && mode !== 'map') || isForeign(next)) return false
  const { elements } = (mode === 'set' ? SET : MAP).decode(next.content.bytes)
  const addsElement = [...elements].some(([, entries]) => entries.some(({ dot }) => sameDot(dot, next.dot)))
  return !addsElement
}

/** A record does not name its mode, and `siblings` and `lww` store the same form, so this can only rule modes out. */
function fitsMode(version: Version, mode: ConflictMode): boolean {
  const isPlain = mode === 'siblings' || mode === 'lww'
  if (version.content === null || isReferenced(version)) return isPlain
  if (!isForeign(version)) return isStateOf(version.content, mode)
  return isRegister(version.content) ? mode === 'atomic' : isPlain
}

function isRegister({ meta, bytes }: Content): boolean {
  return meta.length === 0 && Boolean(tryDecode(decodeRegister, bytes)?.value)
}

function isStateOf({ bytes }: Content, mode: ConflictMode): boolean {
  if (mode === 'counter') return tryDecode(COUNTER.decode, bytes) !== null
  const collection = mode === 'set' || mode === 'map' ? tryDecode(SET.decode, bytes) : null
  if (collection === null) return false
  // Sets and maps share an encoding, in which only a map's entries have values.
  return [...collection.elements].every(([, entries]) =>
    entries.every(({ json }) => (json === '') === (mode === 'set')),
  )
}

function shownOf(mode: ConflictMode, held: readonly Version[], nowMs: number): readonly Version[] | null {
  switch (mode) {
    case 'siblings':
      return liveOf(held, nowMs)
    // These two have several versions only if the replica merged them before it knew the bucket's settings.
    case 'lww':
      return held.length === 1 ? held : null
    case 'atomic':
      return held.length === 1 ? valueOfRegister(held[0] as Version) : null
    case 'counter':
      return joined(COUNTERS, held, nowMs)
    case 'set':
      return joined(SETS, held, nowMs)
    case 'map':
      return joined(MAPS, held, nowMs)
  }
}

function valueOfRegister({ content }: Version): readonly Version[] | null {
  const value = content && decodeRegister(content.bytes).value
  return value && [versionOf(value, value.content)]
}

function joined<State>(kind: Kind<State>, held: readonly Version[], nowMs: number): readonly Version[] {
  return [shownVersion(kind, stateOf(kind, held, nowMs), liveOf(held, nowMs))]
}
