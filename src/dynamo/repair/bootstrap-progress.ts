// Counts the partitions, keys and bytes received during a bootstrap, and estimates its pace. The counts stay readable
// until the next bootstrap begins.

import type { ProgressReply } from '../../support/protocol/status-messages.ts'

type Pace = NonNullable<ProgressReply['pace']>

interface Sample {
  readonly atMs: number
  readonly keys: number
  readonly bytes: number
  readonly partitions: number
}

/** The pace is that of about this much recent time, because it changes with the load of clients. */
const WINDOW_MS = 10_000
const SAMPLE_INTERVAL_MS = 1000

export class BootstrapProgress {
  #isOver = true
  /** Oldest first. */
  #samples: Sample[] = []
  /** The partitions that have been synced with one complete replica. Syncs with the others add little. */
  readonly arrived: Set<number> = new Set()
  keys = 0
  /** Those of the keys that arrived packed (`packed-records.ts`), which is several times faster. */
  packedKeys = 0
  bytes = 0

  /** Also called when a running bootstrap is extended. The key and byte counts then carry on. */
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

  /** Call this regularly during a bootstrap, with the monotonic time. */
  sample(nowMs: number): void {
    const last = this.#samples.at(-1)
    if (this.#isOver || (last && nowMs - last.atMs < SAMPLE_INTERVAL_MS)) return
    this.#samples = this.#samples.filter(({ atMs }) => nowMs - atMs <= WINDOW_MS)
    this.#samples.push({ atMs: nowMs, keys: this.keys, bytes: this.bytes, partitions: this.arrived.size })
  }

  /** `open` is the number of partitions that have not arrived. Undefined if no time has passed since the first sample. */
  pace(nowMs: number, open: number): Pace | undefined {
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
    // What remains is to compare with the other primaries, and one of them may be down.
    if (open === 0) return null
    if (partitionsPerSecond > 0) return Math.ceil(open / partitionsPerSecond)
    if (bytesPerSecond === 0 || this.arrived.size === 0) return null
    // A large partition takes longer than the window. Keys are spread evenly, so the others are about as large.
    return Math.ceil((open * this.bytes) / this.arrived.size / bytesPerSecond)
  }
}
