// How many replicas of a partition a bucket's change feed needs.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'

export interface FeedQuorums {
  /** The number of primary replicas. */
  readonly size: number
  /** How many replicas a page asks for changes, so that one of them has each strict write. */
  readonly scan: number
  /**
   * The R for reading a changed key. A read is strict only if W replicas are known to hold its result, so it must ask
   * at least W.
   */
  readonly read: number
}

export function feedQuorumsOf({ ring, settingsOf }: ClusterView, stored: string): FeedQuorums {
  const { settings, lowestW } = settingsOf(stored)
  const { n, r, w, conflict } = settings
  const size = ring.effectiveN(n)
  const majority = effectiveQuorum('quorum', size)
  if (conflict === 'atomic') return { size, scan: majority, read: majority }
  const scan = Math.max(effectiveQuorum(r, size), size - effectiveQuorum(lowestW ?? w, size) + 1)
  return { size, scan, read: Math.max(scan, effectiveQuorum(w, size)) }
}
