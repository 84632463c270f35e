// Chooses the rumors to gossip next. Each is sent a limited number of times, and reaches all members because its
// receivers repeat it (SWIM, section 4.1). Only the latest rumor about each member is kept, so the queue never has more
// entries than there are members.

import type { Rumor } from './failure-detector.ts'

/** The most rumors piggybacked on one heartbeat. */
const RUMORS_MAX = 16

/**
 * How many times each node sends a rumor. With random gossip it takes about log2 n rounds to reach half the members,
 * and as many again for the rest. Here the second phase is mostly shorter, because several nodes send at once.
 */
export function retransmitLimit(members: number): number {
  return 3 + Math.ceil(Math.log2(Math.max(2, members)))
}

export class RumorQueue {
  readonly #queued = new Map<string, { readonly rumor: Rumor; times: number }>()

  put(rumor: Rumor): void {
    this.#queued.set(rumor.member, { rumor, times: 0 })
  }

  /** The rumors for one message in a cluster of `members` nodes, least often sent first. */
  next(members: number): readonly Rumor[] {
    const chosen = [...this.#queued.values()].sort((a, b) => a.times - b.times).slice(0, RUMORS_MAX)
    for (const entry of chosen) if (++entry.times >= retransmitLimit(members)) this.#queued.delete(entry.rumor.member)
    return chosen.map(({ rumor }) => rumor)
  }
}
