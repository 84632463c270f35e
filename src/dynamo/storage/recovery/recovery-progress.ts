// Logs the progress of a long recovery for the operator. A short recovery logs nothing.

import type { Clock } from '../../../support/ports/clock.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import type { StorageState } from '../storage-state.ts'

const PROGRESS_MS = 5000

export class RecoveryProgress {
  readonly #clock: Clock
  readonly #logger: Logger
  #loggedAt: number
  #bytes = 0
  bytesTotal: number = 0

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
    this.#loggedAt = clock.monotonic()
  }

  read(bytes: number, state: StorageState): void {
    this.#bytes += bytes
    const now = this.#clock.monotonic()
    if (now < this.#loggedAt + PROGRESS_MS) return
    this.#loggedAt = now
    const { totalKeys } = state.memtable
    this.#logger.info(
      { bytes: this.#bytes, bytesTotal: this.bytesTotal, keys: totalKeys },
      'reading the data directory',
    )
  }
}
