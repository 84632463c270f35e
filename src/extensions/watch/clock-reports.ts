// Tells a member that serves change feeds which partition clocks have changed since it last asked
// (`replica-clocks.ts`).
//
// Each request compares the clocks with copies from the request before, so writes do no bookkeeping, and no way of
// changing a clock can be overlooked. A copy shares its arrays with an unchanged clock, which makes that comparison O(1).

import type { DotSet } from '../../core/causality/dot-set.ts'
import { encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { type PartitionId, partitionId } from '../../core/ring/partition.ts'
import type { Random } from '../../support/ports/random.ts'
import type { ClocksReply, ClocksRequest, ReportedClock } from './model/messages.ts'
import { canServeChanges, type ChangesDeps } from './replica-changes.ts'
import { refusalOf } from '../../dynamo/replica/list.ts'
import type { Refused } from '../../dynamo/replica/replica.ts'
import type { ReportedRuns } from '../../dynamo/replica/reported-runs.ts'

interface Entry {
  readonly partition: PartitionId
  /** The partition clock at the last request, or null if this node could not serve the partition. */
  clock: DotSet | null
  /** The sequence number of the latest change of `clock`. */
  changedAt: number
}

/** The sequence numbers of one run of this node, one digest of the members, and one scope. */
interface Series {
  readonly id: string
  readonly membersDigest: string
  readonly entries: readonly Entry[]
  sequence: number
}

const ID_BYTES = 9

/**
 * Returns a bucket's scope: its N and its durability. Buckets of one scope have the same clocks, and a replica can
 * serve the same partitions of them.
 */
export function clockScopeOf({ n, durability }: BucketSettings): string {
  return `${n} ${durability}`
}

export class ClockReports {
  readonly #deps: ChangesDeps
  readonly #random: Random
  readonly #runs: ReportedRuns
  /** The current series of each scope (`clockScopeOf`). */
  readonly #series = new Map<string, Series>()

  constructor(deps: ChangesDeps, random: Random, runs: ReportedRuns) {
    this.#deps = deps
    this.#random = random
    this.#runs = runs
  }

  answer(request: ClocksRequest): ClocksReply | Refused {
    const view = this.#deps.clusterView()
    const refusal = refusalOf(view, request)
    if (refusal !== null) return refusal

    const { settings } = view.settingsOf(request.bucket)
    const series = this.#seriesOf(view, settings)
    const since = request.series === series.id ? request.since : 0
    const changed: ReportedClock[] = []
    for (const entry of series.entries) {
      const { partition } = entry
      const isServed = canServeChanges(this.#deps, view, settings, partition)
      const clock = isServed ? this.#deps.storage.clockOf(partition) : null
      const isSame = clock === null ? entry.clock === null : entry.clock?.equals(clock)
      if (!isSame) {
        entry.clock = clock && clock.clone()
        entry.changedAt = ++series.sequence
      }
      if (entry.changedAt > since) changed.push({ partition, clock: clock && encodeDotSet(clock) })
    }
    const { ended, current } = this.#runs
    const runs = [...(request.series === series.id ? [] : ended), ...(current ? [current] : [])]
    return { type: 'clocks', series: series.id, sequence: series.sequence, changed, runs }
  }

  #seriesOf({ membersDigest, ring }: ClusterView, settings: BucketSettings): Series {
    const scope = clockScopeOf(settings)
    const known = this.#series.get(scope)
    if (known?.membersDigest === membersDigest) return known
    const id = Buffer.from(this.#random.bytes(ID_BYTES)).toString('base64url')
    const entries: Entry[] = []
    for (let number = 0; number < ring.partitions; number++)
      entries.push({ partition: partitionId(number, settings.n), clock: null, changedAt: 0 })
    const series = { id, membersDigest, entries, sequence: 0 }
    this.#series.set(scope, series)
    return series
  }
}
