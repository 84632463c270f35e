// Lets a read that waits for a silent address (`silence.ts`) ask another one too. The first success counts.
//
// A write is never hedged. A node refuses an attempt only once its time is up, so before that the silent node could
// still apply it, even after the key's next write.
//
// An overloaded node can seem silent, and hedges would then add to the load. So they are limited to a share of all reads
// (Dean and Barroso, "The Tail at Scale", 2013).

import type { Endpoint } from './endpoint.ts'

const SHARE = 0.05
/** As many as one group of `getMany`. */
const BURST_MAX = 1000

export class Hedges {
  #allowance = BURST_MAX

  /** Resolves with the result of an attempt at `endpoint`, or earlier with null if the read should ask elsewhere. */
  unlessSilent<T>({ silence }: Endpoint, attempt: Promise<T>, hasOther: () => boolean): Promise<T | null> {
    if (this.#allowance < BURST_MAX) this.#allowance += SHARE
    return new Promise((resolve) => {
      const end = (result: T | Promise<T> | null): void => {
        silence.listeners.delete(onSilence)
        resolve(result)
      }
      const onSilence = (): void => {
        if (this.#allowance < 1 || !hasOther()) return
        this.#allowance--
        end(null)
      }
      silence.listeners.add(onSilence)
      attempt.then(end, () => end(attempt))
    })
  }
}
