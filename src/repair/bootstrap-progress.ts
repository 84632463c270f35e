// Counts the partitions, keys and bytes received during a bootstrap. The counts stay readable until the next bootstrap
// begins.

export class BootstrapProgress {
  #isOver = true
  readonly #complete = new Set<number>()
  keys = 0
  bytes = 0

  get partitions(): number {
    return this.#complete.size
  }

  /** Also called when a running bootstrap is extended. The key and byte counts then carry on. */
  begin(): void {
    this.#complete.clear()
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

  noteComplete(partition: number): void {
    this.#complete.add(partition)
  }
}
