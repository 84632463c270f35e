// Notices a disk that has stopped answering. A system call has no deadline and cannot be cancelled, so the only sign is
// the age of the oldest call in progress.
//
// Load must not look like a hang, because it would take all nodes out of service at once. So each call is timed by
// itself, without its wait behind earlier appends or for a read slot. Ages are counted in ticks of a timer, so a pause
// of the process counts as one tick, and a call does not read the clock.

import { HUNG_AFTER_MS } from '../../support/ports/disk.ts'
import { nameError } from './system-error.ts'

export const TICK_MS = 1000

/** The calls that began between two ticks. */
class Calls {
  running = 0
  ageMs = 0
  readonly end = (): void => {
    this.running--
  }
  readonly fail = (error: unknown): void => {
    nameError(error)
    this.end()
  }
}

export class DiskWatchdog {
  #current = new Calls()
  /** Oldest first. */
  #earlier: Calls[] = []
  #isHung = false

  /** Whether a call has been in progress for `HUNG_AFTER_MS`. It changes only at a tick. */
  get isHung(): boolean {
    return this.#isHung
  }

  /** Whether a call from before the last tick is still in progress. */
  get isLate(): boolean {
    return this.#earlier.some(({ running }) => running > 0)
  }

  /**
   * Times `call`, which must have just begun, and returns it. Its error passes through `nameError` before the caller
   * sees it.
   */
  timed<T>(call: Promise<T>): Promise<T> {
    const calls = this.#current
    calls.running++
    call.then(calls.end, calls.fail)
    return call
  }

  /** Call it every `TICK_MS`. */
  tick(): void {
    for (const calls of this.#earlier) calls.ageMs += TICK_MS
    this.#earlier = [...this.#earlier, this.#current].filter(({ running }) => running > 0)
    this.#current = new Calls()
    this.#isHung = this.#earlier.some(({ ageMs }) => ageMs >= HUNG_AFTER_MS)
  }
}
