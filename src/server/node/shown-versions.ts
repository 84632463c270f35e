// What a read returns in each bucket mode when its replicas agree. A replica uses this for the lines of a listing
// (`replica/scan-lines.ts`), without knowing the extensions.

import { decodeRegister } from '../../core/atomic/register.ts'
import { liveOf } from '../../core/causality/attempts.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import type { Version } from '../../core/causality/version.ts'
import { stateOf } from '../../core/data-types/data-type.ts'
import { versionOf } from '../../extensions/atomic/key-operations.ts'
import { shownVersion } from '../../extensions/data-types/data-type-coordinator.ts'
import { COUNTERS, type Kind, MAPS, SETS } from '../../extensions/data-types/edits.ts'

/**
 * The versions that a read would show for these stored ones, at least one of which must be live. Returns null if that
 * takes a real read.
 */
export function shownOf(mode: ConflictMode, held: readonly Version[], nowMs: number): readonly Version[] | null {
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
