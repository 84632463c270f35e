// Counts the partitions, keys and bytes received during a bootstrap, and estimates its rate. The counts stay readable
// until the next bootstrap begins.

import type { VitalsReply } from '../../support/protocol/vitals-messages.ts'

type TransferRate = NonNullable<VitalsReply['progress']['pace']>

interface Sample {
  readonly atMs: number
  readonly keys: number
  readonly bytes: number
  readonly partitions: number
}

/** The window over which the rate is measured. It is short because the rate changes with client load. */
const WINDOW_MS = 10_000
const SAMPLE_INTERVAL_MS = 1000

export class BootstrapProgress {
  #isOver = true
  /** The samples in the window, oldest first. */
  #samples: Sample[] = []
  /** The partitions that have been synced with one complete replica. Syncs with the others add little. */
  readonly arrived: Set<number> = new Set()
  keys = 0
  /** How many of `keys` arrived as packed records (`packed-records.ts`), which transfer several times faster. */
  packedKeys = 0
  bytes = 0

  /** Starts counting for a bootstrap. If a running bootstrap is being extended, the key and byte counts are kept. */
  begin(): void {
    this.arrived.clear()
    this.#samples = []
    if (this.#isOver) {
      this.keys = 0
      this.packedKeys = 0
      this.bytes = 0
    }
    this.#isOver = false
  }

  end(): void {
    this.#isOver = true
    this.#samples = []
  }

  noteRecord(bytes: number, isPacked = false): void {
    this.keys++
    if (isPacked) this.packedKeys++
    this.bytes += bytes
  }

  /** Records the counts at the monotonic time `nowMs`. Call it regularly during a bootstrap. */
  sample(nowMs: number): void {
    const last = this.#samples.at(-1)
    if (this.#isOver || (last && nowMs - last.atMs < SAMPLE_INTERVAL_MS)) return
    this.#samples = this.#samples.filter(({ atMs }) => nowMs - atMs <= WINDOW_MS)
    this.#samples.push({ atMs: nowMs, keys: this.keys, bytes: this.bytes, partitions: this.arrived.size })
  }

  /**
   * Returns the transfer rate and the estimated time left, or undefined if no time has passed since the first sample.
   * `open` is the number of partitions that have not arrived.
   */
  pace(nowMs: number, open: number): TransferRate | undefined {
    const [first] = this.#samples
    if (first === undefined || nowMs <= first.atMs) return undefined
    const seconds = (nowMs - first.atMs) / 1000
    const bytesPerSecond = (this.bytes - first.bytes) / seconds
    return {
      keysPerSecond: Math.round((this.keys - first.keys) / seconds),
      bytesPerSecond: Math.round(bytesPerSecond),
      secondsLeft: this.#secondsLeft(open, (this.arrived.size - first.partitions) / seconds, bytesPerSecond),
    }
  }

  #secondsLeft(open: number, partitionsPerSecond: number, bytesPerSecond: number): number | null {
    // Only the comparisons with the other primaries remain. One of them may be down, so there is no estimate.
    if (open === 0) return null
    if (partitionsPerSecond > 0) return Math.ceil(open / partitionsPerSecond)
    if (bytesPerSecond === 0 || this.arrived.size === 0) return null
    // A large partition takes longer than the window. Keys are spread evenly, so the others are about as large.
    return Math.ceil((open * this.bytes) / this.arrived.size / bytesPerSecond)
  }
}
