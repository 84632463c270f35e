// Checks a key whose writes follow one another, and may each have been sent more than once. A strict read shows only the
// last write: no attempt of an earlier one brings its value back, or removes the later value (G4, G6, G16). It never
// shows a write that the client reported as not applied (G10).
//
// The manual lists the cases in which two attempts both take effect (E3). They arise as follows:
// - While clocks are ahead, both attempts may be stored. If a client replaces the write while no reachable replica holds
//   it, which is never strict, the second attempt can remain as a sibling.
// - An attempt that has replaced a later write outlives the first attempt. Otherwise two retried writes could remove
//   each other, and both be lost.
// - An atomic key, counter, set or map can forget the first attempt during any delay that the node does not notice as a
//   pause. A counter, set or map can also forget it during a network partition.
// - After a brief pause, a write applies again only if its key has applied and forgotten a retry in that time, and one
//   more thing goes wrong: the node reaches no majority of the primaries, it is paused again, or the key is a counter,
//   set or map that was created again without a TTL.

import type { Violation } from '../../reports/violation.ts'

export interface SequentialWrites {
  readonly conflict: 'siblings' | 'lww'
  /** Whether a miss may be the result of eviction. */
  readonly mayEvict: boolean
  /** The values of the writes, oldest first. Null stands for a delete. The last was acknowledged as strict. */
  readonly values: readonly (string | null)[]
  /** The values of the writes that were reported as not applied. */
  readonly refused?: readonly (string | null)[]
}

/** Returns what is wrong with the values of a strict read that began after the last write, or null. */
export function faultOfRead(
  { conflict, mayEvict, values, refused = [] }: SequentialWrites,
  shown: readonly string[],
): Omit<Violation, 'at'> | null {
  const applied = shown.find((value) => refused.includes(value))
  if (applied !== undefined) return { guarantee: 'G10', what: `${applied} is there, although it was not applied` }
  const last = values.at(-1) ?? null
  const older = shown.filter((value) => value !== last).join(' and ')
  if (older !== '' && last === null) return { guarantee: 'G4', what: `${older} is back after a delete` }
  if (older !== '') return { guarantee: conflict === 'lww' ? 'G16' : 'G6', what: `${older} is back after ${last}` }
  if (last !== null && shown.length === 0 && !mayEvict) return { guarantee: 'G4', what: `${last} is gone` }
  return null
}
