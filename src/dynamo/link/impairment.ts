// Network fault injection for experiments on real clusters: cuts members off, and delays or drops frames. It is off in
// production.
// Invariant: a cut looks like silence, never like a refusal.

import type { Clock } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import type { Frame } from '../../support/protocol/messages.ts'

export class Impairment {
  readonly #clock: Clock
  readonly #random: Random
  #cut: ReadonlySet<string> = new Set()
  #delayMs = 0
  #dropRate = 0

  constructor(clock: Clock, random: Random) {
    this.#clock = clock
    this.#random = random
  }

  /** Whether any fault is configured. */
  get active(): boolean {
    return this.#cut.size > 0 || this.#delayMs > 0 || this.#dropRate > 0
  }

  isCut(member: string): boolean {
    return this.#cut.size > 0 && this.#cut.has(member)
  }

  /** Silently drops all traffic to and from these members, and no longer that of any other. */
  setCut(members: readonly string[]): void {
    this.#cut = new Set(members)
  }

  /** Delays every frame, and drops it with probability `dropRate`. */
  set(delayMs: number, dropRate: number): void {
    this.#delayMs = delayMs
    this.#dropRate = dropRate
  }

  /** Passes a frame on, delays it or drops it. Handshake frames do not go through here, so links still come up. */
  pass(member: string, type: Frame['type'], go: () => void): void {
    if (this.#cut.has(member)) return
    if (type !== 'goodbye' && this.#dropRate > 0 && this.#random.next() < this.#dropRate) return
    if (this.#delayMs > 0) this.#clock.after(this.#delayMs, go)
    else go()
  }
}
