// Tracks when each Merkle leaf of a partition next needs pruning, so that tombstone GC does not scan millions of
// records to find a few. The state is in memory only, so after a restart every leaf is due.
//
// `reports` is an opaque summary of the clocks that the other primaries have reported; it changes when they report
// more.
//
// Invariant: a leaf is due no later than any of its records, and is marked as waiting if any of its records waits for
// such a report.

import { LEAVES } from '../../core/merkle/merkle-tree.ts'

const IMMEDIATELY = -1

export class DueLeaves {
  /** The monotonic time at which tombstone GC last removed more than causal metadata from the partition. */
  purgedAt: number = -Infinity
  /** When each leaf is due, in milliseconds of the hybrid clock. `Infinity` means never. */
  readonly #atMs = new Float64Array(LEAVES).fill(IMMEDIATELY)
  readonly #isWaiting = new Uint8Array(LEAVES)
  #lastReports = ''

  /** Makes the leaf due no later than `atMs`. A negative time means immediately. */
  note(leaf: number, atMs: number): void {
    if (atMs < (this.#atMs[leaf] as number)) this.#atMs[leaf] = atMs
  }

  /** Notes that a record in the leaf cannot be pruned further until other primaries report newer clocks. */
  markWaiting(leaf: number): void {
    this.#isWaiting[leaf] = 1
  }

  /** The leaves that were due before `nowMs`, or are waiting and `reports` has changed since the last pass. */
  due(nowMs: number, reports: string): number[] {
    const hasNewReports = reports !== this.#lastReports
    const leaves: number[] = []
    for (let leaf = 0; leaf < LEAVES; leaf++)
      if ((this.#atMs[leaf] as number) < nowMs || (hasNewReports && this.#isWaiting[leaf] !== 0)) leaves.push(leaf)
    return leaves
  }

  /** Whether no leaf is due or waiting. */
  isIdle(nowMs: number): boolean {
    for (let leaf = 0; leaf < LEAVES; leaf++)
      if ((this.#atMs[leaf] as number) < nowMs || this.#isWaiting[leaf] !== 0) return false
    return true
  }

  /** Sets the leaves from `first` to `last` to a time, and to not waiting. */
  reset(first: number, last: number, atMs: number): void {
    this.#atMs.fill(atMs, first, last + 1)
    this.#isWaiting.fill(0, first, last + 1)
  }

  /** Records that a pass has scanned all leaves that were due under `reports`. */
  completePass(reports: string): void {
    this.#lastReports = reports
  }
}
