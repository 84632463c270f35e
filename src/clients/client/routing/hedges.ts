// Lets a call that waits for a silent address (`silence.ts`) ask another one too. That applies to reads, and to the
// writes that `hedged-writes.ts` describes.
//
// An overloaded node can seem silent, and hedges would then add to the load. So they are limited to a share of all calls
// (Dean and Barroso, "The Tail at Scale", 2013).

import type { Endpoint } from './endpoint.ts'

const SHARE = 0.05
/** The most hedges in one burst. It equals the size of one group of `getMany`. */
const BURST_MAX = 1000

export class Hedges {
  #allowance = BURST_MAX

  /** Resolves with the result of an attempt at `endpoint`, or earlier with null if the call should ask elsewhere. */
  unlessSilent<T>({ silence }: Endpoint, attempt: Promise<T>, mayHedge: () => boolean): Promise<T | null> {
    if (this.#allowance < BURST_MAX) this.#allowance += SHARE
    return new Promise((resolve) => {
      const end = (result: T | Promise<T> | null): void => {
        silence.listeners.delete(onSilence)
        resolve(result)
      }
      const onSilence = (): void => {
        if (this.#allowance < 1 || !mayHedge()) return
        this.#allowance--
        end(null)
      }
      silence.listeners.add(onSilence)
      attempt.then(end, () => end(attempt))
    })
  }
}
