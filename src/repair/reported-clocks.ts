// The partition clocks that other primary replicas have reported. A dot is stable when every primary of the partition
// has reported it, from its current storage and while not bootstrapping. Purging tombstones and stripping records rely
// on stability alone.
//
// Invariant: a reported clock is durable on its sender, and stops counting when the sender's storage is replaced.

import type { DotSet } from '../core/causality/dot-set.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PartitionId } from '../core/ring/partition.ts'

interface Report {
  readonly storage: string
  readonly clock: DotSet
}

export class ReportedClocks {
  readonly #reports = new Map<PartitionId, Map<string, Report>>()

  /** `clock` is kept, not copied. */
  report(partition: PartitionId, member: string, storage: string, clock: DotSet): void {
    let ofPartition = this.#reports.get(partition)
    if (!ofPartition) this.#reports.set(partition, (ofPartition = new Map<string, Report>()))
    ofPartition.set(member, { storage, clock })
  }

  retract(partition: PartitionId, member: string): void {
    this.#reports.get(partition)?.delete(member)
  }

  /** Returns the stable dots, or null if some primary has not reported yet. `own` is this node's durable clock. */
  stable(partition: PartitionId, clusterView: ClusterView, own: DotSet): DotSet | null {
    let stable = own
    for (const primary of clusterView.ring.primaries(partition)) {
      if (primary === clusterView.self) continue
      const report = this.#reports.get(partition)?.get(primary)
      if (!report || report.storage !== clusterView.storageOf(primary)) return null
      stable = stable.intersect(report.clock)
    }
    return stable
  }
}
