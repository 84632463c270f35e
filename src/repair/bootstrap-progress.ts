// Counts the partitions, keys and bytes received during a bootstrap. The counts stay readable until the next bootstrap
// begins.

export class BootstrapProgress {
  #isOver = true
  /** The partitions that have been synced with one complete replica. Syncs with the others add little. */
  readonly arrived: Set<number> = new Set()
  keys = 0
  bytes = 0

  /** Also called when a running bootstrap is extended. The key and byte counts then carry on. */
  begin(): void {
    this.arrived.clear()
    if (this.#isOver) this.keys = this.bytes = 0
    this.#isOver = false
  }

  end(): void {
    this.#isOver = true
  }

  noteRecord(bytes: number): void {
    this.keys++
    this.bytes += bytes
  }
}
