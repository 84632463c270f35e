// The partition clocks that other primary replicas have reported. A dot is stable when every primary of the partition
// has reported it, from its current storage and while not bootstrapping. Purging tombstones and stripping records rely
// on stability alone.
//
// A member that returned on a copy of its directory from before its report would bring purged values back. So a report
// counts towards stability only once it is *witnessed*: this node has seen, after the report, how far the member's log
// is durable, and refuses a directory that ends earlier (`cluster/disks/disk-watermarks.ts`).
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

type Reports = Map<PartitionId, Map<string, Report>>

export class ReportedClocks {
  /** The latest reports, and the latest ones that are witnessed. */
  readonly #reports: Reports = new Map()
  readonly #witnessed: Reports = new Map()
  /** By member, the reports that wait to be witnessed. */
  readonly #unwitnessed = new Map<string, Map<PartitionId, Report>>()
  readonly #pulls = new Map<PartitionId, Map<string, Pull>>()
  /** The latest clocks from `reportCopied` that this node's own clock has not been seen to cover, oldest first. */
  readonly #copies = new Map<PartitionId, Map<string, readonly Pull[]>>()
  /** The members at the last call of `#dropFormerMembers`. */
  #membersDigest = ''

  /** Records the clock that a member has reported. `clock` is kept, not copied. */
  report(partition: PartitionId, member: string, storage: string, clock: DotSet): void {
    const report = { storage, clock }
    entriesOf(this.#reports, partition).set(member, report)
    entriesOf(this.#unwitnessed, member).set(partition, report)
  }

  /** Lets the reports so far count, for each member for which `seePosition` resolves with true. */
  async witness(seePosition: (member: string) => Promise<boolean>): Promise<void> {
    const witnessMember = async (member: string, waiting: Map<PartitionId, Report>): Promise<void> => {
      const earlier = [...waiting]
      if (earlier.length === 0 || !(await seePosition(member))) return
      for (const [partition, report] of earlier) {
        // The report may have been replaced or retracted meanwhile.
        if (waiting.get(partition) !== report) continue
        waiting.delete(partition)
        entriesOf(this.#witnessed, partition).set(member, report)
      }
    }
    await Promise.all([...this.#unwitnessed].map(([member, waiting]) => witnessMember(member, waiting)))
  }

  /** Call when a member's link goes down or comes up. The position of its next run says nothing about these reports. */
  dropUnwitnessed(member: string): void {
    this.#unwitnessed.get(member)?.clear()
    this.#unwitnessed.delete(member)
  }

  /** Like `report`, after a sync that began at `startedAtMs` has brought everything in `clock` to this node. */
  reportPulled(partition: PartitionId, member: string, storage: string, clock: DotSet, startedAtMs: number): void {
    this.report(partition, member, storage, clock)
    entriesOf(this.#pulls, partition).set(member, { storage, clock, startedAtMs })
  }

  /**
   * Like `report`, for a clock that the member copied after `askedAtMs`. It counts as pulled once this node's own clock
   * covers it, because a sync would then have brought nothing.
   */
  reportCopied(partition: PartitionId, member: string, storage: string, clock: DotSet, askedAtMs: number): void {
    this.report(partition, member, storage, clock)
    const copies = entriesOf(this.#copies, partition)
    // Under load the newest copy may always have a write that is still on its way here, so the one before it stays.
    copies.set(member, [...(copies.get(member)?.slice(-1) ?? []), { storage, clock, startedAtMs: askedAtMs }])
  }

  retract(partition: PartitionId, member: string): void {
    this.#copies.get(partition)?.delete(member)
    this.#pulls.get(partition)?.delete(member)
    this.#reports.get(partition)?.delete(member)
    this.#witnessed.get(partition)?.delete(member)
    this.#unwitnessed.get(member)?.delete(partition)
  }

  /** Returns the stable dots, or null if some primary has no witnessed report. `own` is this node's durable clock. */
  stable(partition: PartitionId, clusterView: ClusterView, own: DotSet): DotSet | null {
    return this.#commonTo(this.#witnessed, clusterView.ring.primaries(partition), partition, clusterView, own)
  }

  /** Like `stable`, but `requester` need not have reported, and no report needs a witness. No purge may use it. */
  stableWithout(requester: string, partition: PartitionId, clusterView: ClusterView, own: DotSet): DotSet | null {
    const others = clusterView.ring.primaries(partition).filter((primary) => primary !== requester)
    return this.#commonTo(this.#reports, others, partition, clusterView, own)
  }

  #commonTo(
    reports: Reports,
    primaries: readonly string[],
    partition: PartitionId,
    clusterView: ClusterView,
    own: DotSet,
  ): DotSet | null {
    if (clusterView.membersDigest !== this.#membersDigest) this.#dropFormerMembers(clusterView)
    let stable = own
    for (const primary of primaries) {
      if (primary === clusterView.self) continue
      const report = reports.get(partition)?.get(primary)
      if (!report || report.storage !== clusterView.storageOf(primary)) return null
      stable = stable.intersect(report.clock)
    }
    return stable
  }

  #dropFormerMembers(clusterView: ClusterView): void {
    this.#membersDigest = clusterView.membersDigest
    const tables = [this.#reports, this.#witnessed, this.#pulls, this.#copies]
    for (const byMember of [this.#unwitnessed, ...tables.flatMap((table) => [...table.values()])])
      for (const member of byMember.keys()) if (!clusterView.storageOf(member)) byMember.delete(member)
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
      const pulls = entriesOf(this.#pulls, partition)
      const known = pulls.get(member)
      if (known?.storage !== covered.storage || known.startedAtMs <= covered.startedAtMs) pulls.set(member, covered)
    }
  }
}

/** The table's entries under one key, which this creates if there are none. */
function entriesOf<K, L, T>(table: Map<K, Map<L, T>>, key: K): Map<L, T> {
  return table.getOrInsertComputed(key, () => new Map())
}
