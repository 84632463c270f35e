// Holds a connection's next command back until its token's rate and admission control let it start. The connection is
// delayed instead of getting an error, which many Redis libraries would hide. The pages of a scan wait for the rate
// in `commands/scans.ts`.

import type { AccessControl } from '../service/access-control.ts'
import type { Admission } from '../service/admission.ts'
import type { Pass } from '../service/allowance.ts'
import type { QueuedReader } from '../service/read-queue.ts'
import type { RatedCall } from '../service/token-rate.ts'
import type { Plain } from './plain-commands.ts'
import type { RespSession } from './resp-session.ts'

/** For admission control, reading and answering one series of commands costs about as much as this many operations. */
const RUN_WEIGHT = 2

export interface GateDeps {
  readonly access: AccessControl
  readonly admission: Admission
  readonly session: Pick<RespSession, 'client' | 'requestKeys' | 'requestBytes' | 'requestScripts'>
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
  #pass: Pass | null = null
  /** The state in admission control. `running` means that the commands already read may start, as one *run*. */
  #admissionState: 'none' | 'paused' | 'running' = 'none'
  /** The number of operations started in the connection's last run, as an estimate for the next. */
  #runOperations = 0

  constructor(deps: GateDeps) {
    this.#deps = deps
  }

  get hasRate(): boolean {
    const { access, session } = this.#deps
    return access.rateOf(session.client.target.principal) !== undefined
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

  /**
   * Whether the next command may start now. If not, the gate is closed. Without `plain`, that command is the one that the
   * session has accepted last.
   */
  admits(plain: Plain | null): boolean {
    if (this.#isBeyondRate(plain)) return false
    if (this.#admissionState === 'none') {
      this.#admissionState = this.#deps.admission.pauses(this, RUN_WEIGHT + this.#runOperations) ? 'paused' : 'running'
      this.#runOperations = 0
    }
    return this.#admissionState === 'running'
  }

  /** Records that the admitted command starts. Returns its pass, if its token has a rate. */
  enter(operations: number): Pass | null {
    const pass = this.#pass
    this.#pass = null
    this.#runOperations += operations
    return pass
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

  #isBeyondRate(plain: Plain | null): boolean {
    const { access, session, schedule } = this.#deps
    const { principal, caller } = session.client.target
    const rate = access.rateOf(principal)
    if (rate === undefined || this.#pass !== null) return false
    const call: RatedCall = plain
      ? { kind: 'keys', keys: 1, bytes: plain.key.length + (plain.content?.bytes.length ?? 0) }
      : {
          kind: 'keys',
          keys: Math.max(1, session.requestKeys),
          bytes: session.requestBytes,
          scripts: session.requestScripts,
        }
    this.#pass = rate.tryEnter(call)
    if (this.#pass !== null) return false
    this.#awaitsRate = true
    void rate
      .waitToEnter(call, () => caller.presence !== 'gone')
      .then((pass) => {
        this.#awaitsRate = false
        this.#pass = pass
        return schedule()
      })
    return true
  }
}
