// Chooses the order in which a read asks the primary replicas, and whether it asks all of them. Reads that start in the
// same turn of the event loop make the same choice where they can, so that they share one batch.

import type { Random } from '../../../support/ports/random.ts'
import type { KeyPlan } from '../plan.ts'
import type { Replicas } from '../replicas/replicas.ts'

export interface ReadTargetDeps {
  readonly replicas: Replicas
  readonly random: Random
  /** The fraction of reads (0..1) that ask all N primaries, so that stale replicas outside the quorum are found. */
  readonly readAllRate: number
}

/**
 * The order in which to ask the primaries. The local replica is always asked first. A read at R=1 uses the preference
 * order.
 */
export function readOrder({ replicas, random }: ReadTargetDeps, plan: KeyPlan): readonly string[] {
  const { primaries, r, options } = plan
  if (options.spread) return rotatedPrimaries(plan, random.next())
  const peer = replicas.preferredReader
  if (peer === undefined || r === 1 || primaries[0] === peer || !primaries.includes(peer)) return primaries
  return [peer, ...primaries.filter((primary) => primary !== peer)]
}

/** Moves the slow members to the end, and keeps the order otherwise. */
export function slowLast(members: readonly string[], slow: ReadonlySet<string>): readonly string[] {
  return slow.size === 0 ? members : members.toSorted((a, b) => Number(slow.has(a)) - Number(slow.has(b)))
}

export function asksAll({ replicas, random, readAllRate }: ReadTargetDeps, { r, n }: KeyPlan): boolean {
  if (r >= n) return false
  // Most reads at R=1 ask no peer, so each decides for itself instead of sharing this turn's decision.
  if (r === 1) return random.next() < readAllRate
  if (replicas.preferredReader === undefined) replicas.readsAskAll = random.next() < readAllRate
  return replicas.readsAskAll
}

/** The primaries with this node first, if it is one, and the others rotated by `fraction` (0..1) of their number. */
function rotatedPrimaries({ primaries, self }: KeyPlan, fraction: number): readonly string[] {
  const others = primaries.filter((primary) => primary !== self)
  const first = Math.floor(fraction * others.length)
  const rotated = [...others.slice(first), ...others.slice(0, first)]
  return primaries.includes(self) ? [self, ...rotated] : rotated
}
