// The clocks of the world. `Date` stands still until it is moved. It shows the true time to the node and the model, and
// may show another one to a command, which runs in the same process.

import { AsyncLocalStorage } from 'node:async_hooks'
import { onTestFinished, vi } from 'vitest'

export class Clock {
  nowMs: number = Date.UTC(2030, 0, 1)
  /** How far the commands' clock is ahead. */
  skewMs = 0
  readonly #skew = new AsyncLocalStorage<number>()

  /** Replaces `Date` until the test ends. */
  constructor() {
    const now = (): number => this.nowMs + (this.#skew.getStore() ?? 0)
    const replacement = new Proxy(Date, {
      construct: (real, args) => Reflect.construct(real, args.length === 0 ? [now()] : args) as Date,
      get: (real, name) => (name === 'now' ? now : (Reflect.get(real, name) as unknown)),
    })
    vi.stubGlobal('Date', replacement)
    onTestFinished(() => void vi.unstubAllGlobals())
  }

  asCommand<Result>(work: () => Result): Result {
    return this.#skew.run(this.skewMs, work)
  }

  withTrueTime<Result>(work: () => Result): Result {
    return this.#skew.run(0, work)
  }
}
