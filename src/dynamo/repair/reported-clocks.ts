// The partition clocks that other primary replicas have reported. A dot is stable when every primary of the partition
// has reported it, from its current storage and while not bootstrapping. Purging tombstones and stripping records rely
// on stability alone.
//
// Invariant: a reported clock is durable on its sender, and stops counting when the sender's storage is replaced.

import type { DotSet } from '../../core/causality/dot-set.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'

interface Report {
  readonly storage: string
  readonly clock: DotSet
}

interface Pull extends Report {
  readonly startedAtMs: number
}

/** What this node has pulled from all other primaries of a partition. */
export interface Pulled {
  /** The dots that each of them had when this node pulled from it. */
  readonly stable: DotSet
  /** This node has received everything that any other primary held at this wall time. */
  readonly untilMs: number
}

export class ReportedClocks {
  readonly #reports = new Map<PartitionId, Map<string, Report>>()
  readonly #pulls = new Map<PartitionId, Map<string, Pull>>()
  /** The latest clocks from `reportCopied` that this node's own clock has not been seen to cover, oldest first. */
  readonly #copies = new Map<PartitionId, Map<string, readonly Pull[]>>()
  /** The members at the last call of `#dropFormerMembers`. */
  #membersDigest = ''

  /** Records the clock that a member has reported. `clock` is kept, not copied. */
  report(partition: PartitionId, member: string, storage: string, clock: DotSet): void {
    byMember(this.#reports, partition).set(member, { storage, clock })
  }

  /** Like `report`, after a sync that began at `startedAtMs` has brought everything in `clock` to this node. */
  reportPulled(partition: PartitionId, member: string, storage: string, clock: DotSet, startedAtMs: number): void {
    this.report(partition, member, storage, clock)
    byMember(this.#pulls, partition).set(member, { storage, clock, startedAtMs })
  }

  /**
   * Like `report`, for a clock that the member copied after `askedAtMs`. It counts as pulled once this node's own clock
   * covers it, because a sync would then have brought nothing.
   */
  reportCopied(partition: PartitionId, member: string, storage: string, clock: DotSet, askedAtMs: number): void {
    this.report(partition, member, storage, clock)
    const copies = byMember(this.#copies, partition)
    // Under load the newest copy may always have a write that is still on its way here, so the one before it stays.
    copies.set(member, [...(copies.get(member)?.slice(-1) ?? []), { storage, clock, startedAtMs: askedAtMs }])
  }

  retract(partition: PartitionId, member: string): void {
    this.#copies.get(partition)?.delete(member)
    this.#pulls.get(partition)?.delete(member)
    this.#reports.get(partition)?.delete(member)
  }

  /** Returns the stable dots, or null if some primary has not reported yet. `own` is this node's durable clock. */
  stable(partition: PartitionId, clusterView: ClusterView, own: DotSet): DotSet | null {
    return this.#commonTo(clusterView.ring.primaries(partition), partition, clusterView, own)
  }

  /** Like `stable`, but `requester` need not have reported. */
  stableWithout(requester: string, partition: PartitionId, clusterView: ClusterView, own: DotSet): DotSet | null {
    const others = clusterView.ring.primaries(partition).filter((primary) => primary !== requester)
    return this.#commonTo(others, partition, clusterView, own)
  }

  #commonTo(
    primaries: readonly string[],
    partition: PartitionId,
    clusterView: ClusterView,
    own: DotSet,
  ): DotSet | null {
    if (clusterView.membersDigest !== this.#membersDigest) this.#dropFormerMembers(clusterView)
    let stable = own
    for (const primary of primaries) {
      if (primary === clusterView.self) continue
      const report = this.#reports.get(partition)?.get(primary)
      if (!report || report.storage !== clusterView.storageOf(primary)) return null
      stable = stable.intersect(report.clock)
    }
    return stable
  }

  #dropFormerMembers(clusterView: ClusterView): void {
    this.#membersDigest = clusterView.membersDigest
    for (const reports of [...this.#reports.values(), ...this.#pulls.values(), ...this.#copies.values()])
      for (const member of reports.keys()) if (!clusterView.storageOf(member)) reports.delete(member)
  }

  /**
   * Narrows the result of `stable` to what this node has pulled. Null if it has not pulled from some primary yet. `own`
   * is this node's durable clock.
   */
  pulled(partition: PartitionId, clusterView: ClusterView, stable: DotSet, own: DotSet): Pulled | null {
    this.#countCoveredCopies(partition, own)
    let pulled = { stable, untilMs: Infinity }
    for (const primary of clusterView.ring.primaries(partition)) {
      if (primary === clusterView.self) continue
      const pull = this.#pulls.get(partition)?.get(primary)
      if (!pull || pull.storage !== clusterView.storageOf(primary)) return null
      pulled = { stable: pulled.stable.intersect(pull.clock), untilMs: Math.min(pulled.untilMs, pull.startedAtMs) }
    }
    return pulled
  }

  #countCoveredCopies(partition: PartitionId, own: DotSet): void {
    const byName = this.#copies.get(partition)
    for (const [member, copies] of byName ?? []) {
      const at = copies.findLastIndex(({ clock }) => clock.isSubsetOf(own))
      const covered = copies[at]
      if (covered === undefined) continue
      byName?.set(member, copies.slice(at + 1))
      const pulls = byMember(this.#pulls, partition)
      const known = pulls.get(member)
      if (known?.storage !== covered.storage || known.startedAtMs <= covered.startedAtMs) pulls.set(member, covered)
    }
  }
}

/** The table's entries for one partition, which this creates if there are none. */
function byMember<T>(table: Map<PartitionId, Map<string, T>>, partition: PartitionId): Map<string, T> {
  const known = table.get(partition)
  if (known !== undefined) return known
  const created = new Map<string, T>()
  table.set(partition, created)
  return created
}
