// Limits the pages of keys that the listings of all connections hold at once. Admission control counts a page as one operation, but it
// can take megabytes of the heap, so a few hundred clients that list at the same time could fill that.

import { LISTED_KEYS_MAX } from './limits.ts'

export class PagePool {
  #keys = 0
  readonly #waiting: { readonly keys: number; readonly start: () => void }[] = []

  /** Resolves, in the order of the calls, once there is room for a page of this many keys. Dispose of it after its use. */
  async reserve(keys: number): Promise<Disposable> {
    await new Promise<void>((start) => {
      this.#waiting.push({ keys, start })
      this.#startWaiting()
    })
    return {
      [Symbol.dispose]: () => {
        this.#keys -= keys
        this.#startWaiting()
      },
    }
  }

  #startWaiting(): void {
    for (let next = this.#waiting[0]; next && this.#keys + next.keys <= LISTED_KEYS_MAX; next = this.#waiting[0]) {
      this.#waiting.shift()
      this.#keys += next.keys
      next.start()
    }
  }
}
