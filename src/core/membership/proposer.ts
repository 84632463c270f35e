// What a member knows besides the member table when it changes that table.

import type { Feature } from '../feature-levels.ts'

export interface Proposer {
  readonly name: string
  /** Whether its link to the member is up. */
  readonly reaches: (member: string) => boolean
  /** The members that do not support the feature. */
  readonly membersWithout: (feature: Feature) => readonly string[]
  /** The values of `n` among the buckets. */
  readonly replicationFactors: () => readonly number[]
}
