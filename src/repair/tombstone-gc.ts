// Takes away what is no longer needed: deletions and expired versions that every home has, and the parts of records that the clocks say
// anyway. On proof, never after a time alone. Works through one partition at a time, in short turns.
// Invariant: nothing leaves before every home, by its current storage and complete, has reported a clock that covers it.

import { IDEMPOTENCY_WINDOW_MS } from '../core/causality/attempts.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import { encodeDotSet } from '../core/causality/dot-set-bytes.ts'
import { expiryOf } from '../core/causality/steady-record.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { LEAVES } from '../core/merkle/merkle-tree.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { DueLeaves } from '../replica/due-leaves.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { TimeSlicer, WORK } from './throttle.ts'

export interface TombstoneGcDeps extends SyncServiceDeps {
  readonly clockBoundMs: number
  /** This node's clock is not that of its peers: what it takes for expired may live. */
  readonly isClockOff: () => boolean
  /** Wall time that does not follow a forward step at once. */
  readonly steadyNow: () => number
}

/** What one pass goes by in one partition. */
interface PurgeCriteria {
  readonly due: DueLeaves
  /** What every home has. */
  readonly stable: DotSet
  readonly spentBeforeMs: number
  readonly forgetTokensBeforeMs: number
}

export class TombstoneGc {
  readonly #deps: TombstoneGcDeps
  #purged = 0
  #last: Promise<void> = Promise.resolve()

  constructor(deps: TombstoneGcDeps) {
    this.#deps = deps
  }

  get purged(): number {
    return this.#purged
  }

  /**
   * One pass over every partition that this node is a home of, after the one that is under way: two at once would each take for looked through
   * what the other has looked at with older news.
   */
  pass(signal: AbortSignal): Promise<void> {
    const passed = this.#last.then(() => this.#pass(signal))
    this.#last = passed.catch(() => {})
    return passed
  }

  async #pass(signal: AbortSignal): Promise<void> {
    const { storage, clusterView } = this.#deps
    const turns = new TimeSlicer(this.#deps.clock)
    for (const partition of storage.partitions()) {
      if (turns.isOver(WORK.partition)) await turns.next(signal)
      const current = clusterView()
      if (!current || signal.aborted) return
      if (current.ring.isPrimary(partition, current.self)) await this.#partition(partition, current, turns, signal)
    }
  }

  /** Leaf by leaf: where nothing has changed, no deadline passed and no news come since the last pass, nothing is looked at. */
  async #partition(
    partition: PartitionId,
    clusterView: ClusterView,
    turns: TimeSlicer,
    signal: AbortSignal,
  ): Promise<void> {
    const { replica, reported, storage, indexes, steadyNow, clockBoundMs, isClockOff } = this.#deps
    if (replica.isBootstrapping(partition) || storage.memtable.count(partition) === 0 || isClockOff()) return
    // A purge spreads to the other replicas and cannot be undone, so it must not trust a clock that has just stepped forward.
    const nowMs = steadyNow()
    const spentBeforeMs = nowMs - 2 * clockBoundMs
    const due = indexes.dueLeaves(partition)
    if (due.isIdle(spentBeforeMs)) return
    const own = await replica.syncedClock(partition)
    const stable = reported.stable(partition, clusterView, own)
    if (stable === null) return
    const news = encodeDotSet(stable).toString('latin1')
    const criteria = { due, stable, spentBeforeMs, forgetTokensBeforeMs: nowMs - IDEMPOTENCY_WINDOW_MS }
    for (let leaf = 0; leaf < LEAVES; leaf++) {
      if (!due.isDue(leaf, spentBeforeMs, news)) continue
      due.begin(leaf)
      for (const work of this.#leaf(partition, leaf, criteria)) {
        if (!turns.isOver(work)) continue
        await turns.next(signal)
        if (!this.#isOutdated(partition, clusterView, signal)) continue
        due.note(leaf, -Infinity)
        return
      }
    }
    due.heard(news)
  }

  /** Tends what is to be tended in one leaf, and notes what is left to do. Gives the work done whenever a pause may be made. */
  *#leaf(partition: PartitionId, leaf: number, criteria: PurgeCriteria): IterableIterator<number> {
    const { replica, storage, indexes } = this.#deps
    const { due, stable, spentBeforeMs, forgetTokensBeforeMs } = criteria
    let passedOver = 0
    // What is neither a deletion nor due, and says no more than the clock does, is passed over without a closer look.
    const needsPruning = (buffer: Buffer, at: number): boolean => {
      const expiresAtMs = expiryOf(buffer, at)
      if (expiresAtMs < spentBeforeMs) return true
      due.note(leaf, expiresAtMs)
      passedOver++
      return false
    }
    for (const entry of storage.memtable.sift(partition, indexes.rangeOf(partition, leaf), needsPruning)) {
      if (entry !== null) {
        const pruned = replica.prune(entry, partition, stable, spentBeforeMs, forgetTokensBeforeMs)
        this.#purged += pruned.purged
        if (pruned.isWaiting) due.waits(leaf)
        due.note(leaf, pruned.againAtMs)
      }
      yield (entry === null ? 0 : WORK.pruned) + passedOver * WORK.passedOver
      passedOver = 0
    }
    yield passedOver * WORK.passedOver
  }

  /** What was proof before a pause is none now. */
  #isOutdated(partition: PartitionId, clusterView: ClusterView, signal: AbortSignal): boolean {
    const isSame = this.#deps.clusterView()?.membersDigest === clusterView.membersDigest
    return signal.aborted || !isSame || this.#deps.replica.isBootstrapping(partition)
  }
}
