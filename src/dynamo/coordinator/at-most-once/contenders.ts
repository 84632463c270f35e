// The conditional writes of one key that are in progress on this node. One of them at a time tries for the key's turn, so
// a replica has at most one contender from each node.

import type { Clock } from '../../../support/ports/clock.ts'

export class Contenders {
  count = 0
  /** The callbacks of those that wait for the end of the try. Null while none is trying. */
  #waiting: ((hasStoredValue: boolean) => void)[] | null = null

  get isOneTrying(): boolean {
    return this.#waiting !== null
  }

  beginTry(): void {
    this.#waiting = []
  }

  endTry(hasStoredValue: boolean): void {
    const waiting = this.#waiting ?? []
    this.#waiting = null
    for (const wake of waiting) wake(hasStoredValue)
  }

  /** Resolves with whether the present try has stored a value. It waits until the monotonic time `untilAt` at most. */
  async endOfTry(clock: Clock, untilAt: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const timer = clock.after(Math.max(0, untilAt - clock.monotonic()), () => resolve(false))
    this.#waiting?.push(resolve)
    const hasStoredValue = await promise
    timer.cancel()
    return hasStoredValue
  }
}
