// Holds the commands for one key that wait for a transaction's lock. They wait outside the key's batches, or the command
// that releases the lock would wait behind them. They follow that command into its batch, in their order of arrival.
//
// Another proposer may release the lock, or nobody may, so the commands are also tried again at intervals.

import { isOverdue, type Lock, takesLock } from '../core/atomic/lock.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Job } from './batch.ts'

export interface LockQueueDeps {
  readonly clock: Clock
  readonly nowMs: () => number
  readonly canAsk: (member: string) => boolean
}

const RETRY_MS = 50
/** The commands of a dead coordinator still get their locks in turn, so they must not stay in the queue for long. */
const LOCK_WAIT_MS_MAX = 2000

export class LockQueue {
  readonly #deps: LockQueueDeps
  readonly #wake: () => void
  #jobs: Job[] = []
  #timer: Timer | null = null
  #isDue = false
  /** The attempt that was last met, and when it was first met, in monotonic time. */
  #met = { attempt: '', at: 0 }

  /** `wake` is called when the commands are due. */
  constructor(deps: LockQueueDeps, wake: () => void) {
    this.#deps = deps
    this.#wake = wake
  }

  get isEmpty(): boolean {
    return this.#jobs.length === 0
  }

  /** Returns false if the job must be answered instead. `lock` is null if the job's own batch has removed it. */
  add(job: Job, lock: Lock | null): boolean {
    const { clock } = this.#deps
    const isImpatient = job.command.locking !== undefined && clock.monotonic() - job.arrivedAt > LOCK_WAIT_MS_MAX
    if (!mayWait(job) || isImpatient) return false
    this.#jobs.push(job)
    job.isBlocked = true
    this.#isDue ||= lock === null
    this.#timer ??= clock.after(RETRY_MS, () => {
      this.#isDue = true
      this.#wake()
    })
    return true
  }

  /** Takes the jobs that have arrived, and returns those to run now. */
  next(arrived: Job[]): Job[] {
    if (this.isEmpty) return arrived
    if (!this.#isDue && !arrived.some(endsLock)) {
      this.#jobs.push(...arrived.filter(mayWait))
      return arrived.filter((job) => !mayWait(job))
    }
    const jobs = [...arrived.filter(endsLock), ...this.#jobs, ...arrived.filter((job) => !endsLock(job))]
    this.#timer?.cancel()
    this.#timer = null
    this.#jobs = []
    this.#isDue = false
    return jobs.filter((job) => !job.isOver)
  }

  /** Whether to stop waiting for the lock's coordinator. The monotonic time counts too, because wall clocks may step. */
  isAbandoned(lock: Lock): boolean {
    const { clock, nowMs, canAsk } = this.#deps
    if (this.#met.attempt !== lock.attempt) this.#met = { attempt: lock.attempt, at: clock.monotonic() }
    return !canAsk(lock.owner) || isOverdue(lock, nowMs()) || clock.monotonic() - this.#met.at >= lock.patienceMs
  }
}

/** An optimistic job is forwarded instead, so that all commands wait in the first primary's queue. */
function mayWait({ command: { locking }, isOptimistic }: Job): boolean {
  return !isOptimistic && (locking === undefined || locking.action === 'lock')
}

function endsLock({ command: { locking } }: Job): boolean {
  return locking !== undefined && !takesLock(locking)
}
