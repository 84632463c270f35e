// Runs a node's periodic and detached work, such as hinted handoff, anti-entropy and tombstone GC, and waits for it on
// shutdown.
//
// Invariants: a periodic task never overlaps with itself, no task outlives `stop`, and errors are logged instead of
// thrown. An error that is a bug is also reported as one.

import { codeOf, reportIfBug } from '../../errors.ts'
import type { NodeOptions } from './options.ts'

/** The simulator fails a run that logs this. */
export const BACKGROUND_FAILED = 'background work failed'

type Ports = Pick<NodeOptions, 'clock' | 'random' | 'logger'>
type Work = (signal: AbortSignal) => Promise<void> | void

export class Background {
  readonly #ports: Ports
  readonly #abort = new AbortController()
  /** The number of running tasks. A counter is cheaper than a set of promises, and every write starts a task. */
  #running = 0
  #ended: (() => void) | null = null
  readonly #wakers = new Map<string, () => void>()
  /** Periodic tasks that were woken while running. They skip their next pause. */
  readonly #woken = new Set<string>()

  constructor(ports: Ports) {
    this.#ports = ports
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  /** Repeats `work`, pausing `intervalMs` ± 20% between runs. `wake(name)` ends the pause early. */
  every(name: string, intervalMs: number | (() => number), work: Work): void {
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
      if (codeOf(error) === 'storage-failed') this.#ports.logger.warn(fields, 'background work was interrupted')
      else this.#ports.logger.error(fields, BACKGROUND_FAILED)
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

  async #loop(name: string, intervalMs: number | (() => number), work: Work): Promise<void> {
    const { signal } = this.#abort
    while (!signal.aborted) {
      const pauseMs = typeof intervalMs === 'number' ? intervalMs : intervalMs()
      await this.#pause(name, pauseMs * (0.8 + 0.4 * this.#ports.random.next()))
      if (signal.aborted) return
      try {
        await work(signal)
      } catch (error) {
        reportIfBug(error)
        this.#ports.logger.warn({ work: name, error: String(error) }, 'background work was interrupted')
      }
    }
  }

  async #pause(name: string, delayMs: number): Promise<void> {
    if (this.#woken.delete(name)) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const timer = this.#ports.clock.after(delayMs, resolve)
    this.#wakers.set(name, resolve)
    await promise
    timer.cancel()
    this.#wakers.delete(name)
  }
}
