// Tells whether a stored version can belong to a bucket of a given mode. A record does not name its mode, and
// `siblings` and `lww` store versions in the same form, so the check can only rule modes out.

import { decodeRegister } from './atomic/register.ts'
import { tryDecode } from './bytes.ts'
import type { ConflictMode } from './causality/merge-policy.ts'
import { isReferenced } from './causality/value-ref.ts'
import type { Content, Version } from './causality/version.ts'
import { SET } from './data-types/collection.ts'
import { COUNTER } from './data-types/counter.ts'
import { isForeign } from './data-types/data-type.ts'

/** Whether a bucket of this mode could have stored the version, which must be live. */
export function fitsMode(version: Version, mode: ConflictMode): boolean {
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
