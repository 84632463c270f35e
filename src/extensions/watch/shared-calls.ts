// Lets callers with the same request share one call.
//
// Invariant: a caller gets the result of a call that began after it asked. A call that is already running could have
// missed a write that the caller knows to be acknowledged.

import type { Clock } from '../../support/ports/clock.ts'

/** The longest time that a call waits for the previous one while callers join it, so that timeouts do not add up. */
const GATHER_MS_MAX = 20

interface Call<Result> {
  hasBegun: boolean
  readonly result: Promise<Result>
}

export class SharedCalls<Result> {
  readonly #clock: Clock
  /** The latest call for each request, until it ends. */
  readonly #latest = new Map<string, Call<Result>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  run(requestKey: string, work: () => Promise<Result>): Promise<Result> {
    return this.runDeferred(requestKey, GATHER_MS_MAX, (begin) => {
      begin()
      return work()
    })
  }

  /** Like `run`, for work that queues first. Callers join until it calls `begin`, which must precede its first read. */
  runDeferred(requestKey: string, gatherMs: number, work: (begin: () => void) => Promise<Result>): Promise<Result> {
    const previous = this.#latest.get(requestKey)
    if (previous && !previous.hasBegun) return previous.result
    const begin = (): void => {
      call.hasBegun = true
    }
    const run = async (): Promise<Result> => {
      try {
        return await work(begin)
      } finally {
        if (this.#latest.get(requestKey) === call) this.#latest.delete(requestKey)
      }
    }
    const call: Call<Result> = { hasBegun: false, result: this.#gather(previous, gatherMs).then(run) }
    this.#latest.set(requestKey, call)
    return call.result
  }

  /** Waits for the previous call, for at most `gatherMs`. Without one, only callers of the same tick share the call. */
  #gather(previous: Call<Result> | undefined, gatherMs: number): Promise<void> {
    if (previous === undefined) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#clock.after(gatherMs, resolve)
      const end = (): void => {
        timer.cancel()
        resolve()
      }
      previous.result.then(end, end)
    })
  }
}
