// Runs a node's periodic and detached work, such as hinted handoff, anti-entropy and tombstone GC, and waits for it on
// shutdown.
//
// Invariants: a periodic task never overlaps with itself, no task outlives `stop`, and errors are logged instead of
// thrown. An error that is a bug is also reported as one.

import { codeOf, reportIfBug } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import type { Logger } from '../../support/telemetry/log.ts'

/** The simulator fails a run that logs this. */
export const BACKGROUND_FAILED = 'background work failed'

export class Background {
  readonly #clock: Clock
  readonly #random: Random
  readonly #logger: Logger
  readonly #abort = new AbortController()
  /** The number of running tasks. A counter is cheaper than a set of promises, and every write starts a task. */
  #running = 0
  #ended: (() => void) | null = null
  readonly #wakers = new Map<string, () => void>()
  /** Periodic tasks that were woken while running. They skip their next pause. */
  readonly #woken = new Set<string>()

  constructor(deps: { clock: Clock; random: Random; logger: Logger }) {
    this.#clock = deps.clock
    this.#random = deps.random
    this.#logger = deps.logger
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  /** Repeats `work`, pausing `intervalMs` ± 20% between runs. `wake(name)` ends the pause early. */
  every(name: string, intervalMs: number | (() => number), work: (signal: AbortSignal) => Promise<void>): void {
    this.own(this.#loop(name, intervalMs, work))
  }

  wake(name: string): void {
    const waker = this.#wakers.get(name)
    if (waker) waker()
    else this.#woken.add(name)
  }

  /** Tracks a detached task, so that `stop` waits for it. */
  readonly own = (work: Promise<void>): void => {
    const end = this.begin()
    work.then(end, (error: unknown) => {
      reportIfBug(error)
      const fields = { error: String(error) }
      // A failed storage stops the node, and ends every task that was waiting for it.
      if (codeOf(error) === 'storage-failed') this.#logger.warn(fields, 'background work was interrupted')
      else this.#logger.error(fields, BACKGROUND_FAILED)
      end()
    })
  }

  /** Tracks a task that has no promise. Call the returned function exactly once, when the task ends. */
  begin(): () => void {
    this.#running++
    return this.#end
  }

  readonly #end = (): void => {
    if (--this.#running === 0) this.#ended?.()
  }

  async stop(): Promise<void> {
    this.#abort.abort()
    for (const wake of this.#wakers.values()) wake()
    while (this.#running > 0) {
      await new Promise<void>((resolve) => {
        this.#ended = resolve
      })
    }
  }

  async #loop(
    name: string,
    intervalMs: number | (() => number),
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const { signal } = this.#abort
    while (!signal.aborted) {
      const pauseMs = typeof intervalMs === 'number' ? intervalMs : intervalMs()
      await this.#pause(name, pauseMs * (0.8 + 0.4 * this.#random.next()))
      if (signal.aborted) return
      try {
        await work(signal)
      } catch (error) {
        reportIfBug(error)
        this.#logger.warn({ work: name, error: String(error) }, 'background work was interrupted')
      }
    }
  }

  async #pause(name: string, delayMs: number): Promise<void> {
    if (this.#woken.delete(name)) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const timer = this.#clock.after(delayMs, resolve)
    this.#wakers.set(name, resolve)
    await promise
    timer.cancel()
    this.#wakers.delete(name)
  }
}
