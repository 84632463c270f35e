// Holds a connection's next command back until its token's rate and admission control let it start. The connection is
// delayed instead of getting an error, which many Redis libraries would hide.

import type { AccessControl } from '../service/access-control.ts'
import type { Admission } from '../service/admission.ts'
import type { QueuedReader } from '../service/read-queue.ts'
import type { Pass } from '../service/allowance.ts'
import type { Target } from './key-operation.ts'

/** For admission control, reading and answering one series of commands costs about as much as this many operations. */
const RUN_WEIGHT = 2

export interface GateDeps {
  readonly access: AccessControl
  readonly admission: Admission
  /** Starts the commands that may start now. */
  readonly advance: () => void
  /** Asks for a call of `advance`. */
  readonly schedule: () => void
}

export class CommandGate implements QueuedReader {
  waited: QueuedReader['waited'] = null
  readonly #deps: GateDeps
  #awaitsRate = false
  /** Set once the rate lets the waiting command start. */
  #refund: Pass['end'] | null = null
  /** The state in admission control. `running` means that the commands already read may start, as one *run*. */
  #admissionState: 'none' | 'paused' | 'running' = 'none'
  /** The number of operations started in the connection's last run, as an estimate for the next. */
  #runOperations = 0

  constructor(deps: GateDeps) {
    this.#deps = deps
  }

  /** Whether a command is queued at its token's rate. Its timeout has not begun then. */
  get awaitsRate(): boolean {
    return this.#awaitsRate
  }

  /** Whether a command waits here. The gate calls `advance` or `schedule` when that ends. */
  get isClosed(): boolean {
    return this.#awaitsRate || this.#admissionState === 'paused'
  }

  /** Whether the connection was paused for so long that its commands are read only to be refused. */
  get refuses(): boolean {
    return this.waited === 'too-long' && this.#deps.admission.refusesAll(true)
  }

  /** Whether the next command may start now. If not, the gate is closed. */
  admits(target: Target): boolean {
    if (this.#isBeyondRate(target)) return false
    if (this.#admissionState === 'none') {
      this.#admissionState = this.#deps.admission.pauses(this, RUN_WEIGHT + this.#runOperations) ? 'paused' : 'running'
      this.#runOperations = 0
    }
    return this.#admissionState === 'running'
  }

  /** Records that the admitted command starts. Returns its deposit, which is due back when it ends. */
  pass(operations: number): Pass['end'] | null {
    const refund = this.#refund
    this.#refund = null
    this.#runOperations += operations
    return refund
  }

  /** Records that no more commands can start for now, so the next one has to ask admission control again. */
  endRun(): void {
    if (this.#admissionState === 'running') this.#admissionState = 'none'
  }

  resume(): void {
    this.#admissionState = 'running'
    this.#deps.advance()
    this.waited = null
  }

  #isBeyondRate({ principal, caller }: Target): boolean {
    const rate = this.#deps.access.rateOf(principal)
    if (rate === undefined || (this.#refund ??= rate.tryEnter({ kind: 'keys' })?.end ?? null) !== null) return false
    this.#awaitsRate = true
    void rate
      .waitToEnter({ kind: 'keys' }, () => caller.presence !== 'gone')
      .then(({ end: refund }) => {
        this.#awaitsRate = false
        this.#refund = refund
        return this.#deps.schedule()
      })
    return true
  }
}
