// How much has come since this storage last began to be filled: by a change of members, or because it is new. Counts only. Invariant: it stays
// to be read after the end, until the next beginning.

export class BootstrapProgress {
  #isOver = true
  readonly #complete = new Set<number>()
  keys = 0
  bytes = 0

  get partitions(): number {
    return this.#complete.size
  }

  /** Also when more is to come than there was. */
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
