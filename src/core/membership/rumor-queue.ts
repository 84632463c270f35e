// What of the rumours is told next. Each is told only so often: that it reaches everybody is a matter of how many repeat it (SWIM, section
// 4.1). Knows nothing of links or of what rumours mean.
// Invariant: of what is said of one member only the latest is kept, so the mill never holds more than there are members.

import type { Rumor } from './failure-detector.ts'

/** On one heartbeat. */
const RUMORS_MAX = 16

/**
 * How often each who knows something tells it, for all to hear of it: in rounds in which everybody tells somebody at random, about log2 n
 * until half know it and as much again for the rest, which here mostly happens at once by several at a time.
 */
export function retransmitLimit(members: number): number {
  return 3 + Math.ceil(Math.log2(Math.max(2, members)))
}

export class RumorQueue {
  readonly #queued = new Map<string, { readonly rumor: Rumor; times: number }>()

  put(rumor: Rumor): void {
    this.#queued.set(rumor.member, { rumor, times: 0 })
  }

  get isEmpty(): boolean {
    return this.#queued.size === 0
  }

  /** For one more listener among so many members: those first that were told least. */
  next(members: number): readonly Rumor[] {
    const chosen = [...this.#queued.values()].sort((a, b) => a.times - b.times).slice(0, RUMORS_MAX)
    for (const entry of chosen) if (++entry.times >= retransmitLimit(members)) this.#queued.delete(entry.rumor.member)
    return chosen.map(({ rumor }) => rumor)
  }
}
