// Holds the commands for one key that wait for a transaction's lock. They wait outside the key's batches, or the command
// that releases the lock would wait behind them. They follow that command into its batch, in their order of arrival.
//
// Another proposer may release the lock, or nobody may, so the commands are also tried again at intervals.

import { type Lock, takesLock } from '../core/atomic/lock.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Job } from './batch.ts'

const RETRY_MS = 50

export class LockQueue {
  readonly #clock: Clock
  readonly #wake: () => void
  #jobs: Job[] = []
  #timer: Timer | null = null
  #isDue = false
  /** The attempt that was last met, and when it was first met, in monotonic time. */
  #met = { attempt: '', at: 0 }

  /** `wake` is called when the commands are due. */
  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
  }

  get isEmpty(): boolean {
    return this.#jobs.length === 0
  }

  /** Returns false if the job must be answered instead. `lock` is null if the job's own batch has removed it. */
  add(job: Job, lock: Lock | null): boolean {
    if (!mayWait(job)) return false
    this.#jobs.push(job)
    job.isBlocked = true
    this.#isDue ||= lock === null
    this.#timer ??= this.#clock.after(RETRY_MS, () => {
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

  /** How long the queue has been meeting this lock, by the monotonic clock. */
  waitedMsFor({ attempt }: Lock): number {
    const now = this.#clock.monotonic()
    if (this.#met.attempt !== attempt) this.#met = { attempt, at: now }
    return now - this.#met.at
  }
}

/** An optimistic job is forwarded instead, so that all commands wait in the first primary's queue. */
function mayWait({ command: { locking, sharesReply }, isOptimistic }: Job): boolean {
  return !isOptimistic && !sharesReply && (locking === undefined || locking.action === 'lock')
}

function endsLock({ command: { locking } }: Job): boolean {
  return locking !== undefined && !takesLock(locking)
}
