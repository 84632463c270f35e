// The cluster's shared view of which members are reachable: SWIM's suspicion mechanism with incarnations (Das, Gupta,
// Motivala 2002, section 4.2) and Lifeguard's dynamic suspicion timeout (Dadgar, Phillips, Currey 2017, section IV.C).
// A suspected member has time to refute the suspicion, and each independent confirmation shortens that time. The caller
// probes members, reports failures and passes in the time.
//
// Invariants: only a member itself can refute a suspicion of it, and being unreachable does not affect membership.

/** Within one incarnation, a later state overrides an earlier one. A state's index is its code on the wire. */
export const LIVENESS_STATES = ['alive', 'suspected', 'unreachable'] as const
export type Liveness = (typeof LIVENESS_STATES)[number]

/** A claim about a member's liveness. Rumors are ordered by incarnation, then liveness, then number of confirmers. */
export interface Rumor {
  readonly member: string
  readonly liveness: Liveness
  /** Only the member itself increments this, to refute a suspicion. */
  readonly incarnation: number
  /** The members that independently suspect it, sorted. Empty unless the state is `suspected`. */
  readonly confirmers: readonly string[]
}

/** This many confirmations after the first suspicion reduce the timeout to its minimum. */
const CONFIRMATIONS = 3

export interface SuspicionParams {
  readonly minMs: number
  /** The timeout while only one member suspects it and others could still confirm. */
  readonly maxMs: number
}

interface Known extends Rumor {
  /** When this node first learned of the suspicion. */
  readonly since: number
}

export class FailureDetector {
  readonly #self: string
  readonly #params: SuspicionParams
  #members: ReadonlySet<string> = new Set()
  readonly #known = new Map<string, Known>()
  /** Rumors for the next call of `news`. */
  readonly #news: Rumor[] = []
  #incarnation = 0

  constructor(self: string, params: SuspicionParams) {
    this.#self = self
    this.#params = params
  }

  /** Sets all members, including this node. Rumors about other names are ignored. */
  setMembers(names: readonly string[]): void {
    this.#members = new Set(names)
    for (const name of this.#known.keys()) if (!this.#members.has(name)) this.#known.delete(name)
  }

  livenessOf(member: string): Liveness {
    return this.#known.get(member)?.liveness ?? 'alive'
  }

  /** The rumor to send to the member so that it can refute it; null if the member is considered alive. */
  suspicionOf(member: string): Rumor | null {
    const known = this.#known.get(member)
    return known === undefined || known.liveness === 'alive' ? null : rumorOf(known)
  }

  /** Records that neither this node nor any peer that it asked could reach the member. */
  suspect(member: string, now: number): void {
    const known = this.#known.get(member)
    if (known?.liveness === 'unreachable') return
    this.receive({ member, liveness: 'suspected', incarnation: known?.incarnation ?? 0, confirmers: [this.#self] }, now)
  }

  receive(rumor: Rumor, now: number): void {
    if (rumor.member === this.#self) return this.#answer(rumor)
    if (!this.#members.has(rumor.member)) return
    const known = this.#known.get(rumor.member)
    const updated = known === undefined ? rumor : merged(known, rumor)
    if (known !== undefined && updated === known) return
    const isOngoing = known?.liveness === 'suspected' && known.incarnation === updated.incarnation
    this.#known.set(rumor.member, { ...updated, since: isOngoing ? known.since : now })
    this.#news.push(rumorOf(updated))
  }

  /** Marks as unreachable the members that did not refute a suspicion in time. */
  expire(now: number): void {
    for (const known of [...this.#known.values()]) {
      if (known.liveness === 'suspected' && now - known.since >= this.#waitMs(known.confirmers.length))
        this.receive({ ...rumorOf(known), liveness: 'unreachable', confirmers: [] }, now)
    }
  }

  /** Returns the rumors learned since the last call, for gossiping. */
  news(): readonly Rumor[] {
    return this.#news.splice(0)
  }

  /** Handles a rumor about this node, refuting it unless it says `alive`. */
  #answer({ liveness, incarnation }: Rumor): void {
    // The rumor may be about an earlier run of this node, which had reached a higher incarnation.
    const beyond = liveness === 'alive' ? incarnation : incarnation + 1
    this.#incarnation = Math.max(this.#incarnation, beyond)
    if (liveness === 'alive') return
    // Refute even an old rumor: its sender has not received the earlier refutation.
    this.#news.push({ member: this.#self, liveness: 'alive', incarnation: this.#incarnation, confirmers: [] })
  }

  #waitMs(confirmers: number): number {
    const { minMs, maxMs } = this.#params
    // Every member can confirm, except the suspect and the member that first suspected it.
    const possible = Math.min(CONFIRMATIONS, this.#members.size - 2)
    if (possible <= 0) return minMs
    const share = Math.log(confirmers) / Math.log(possible + 1)
    return Math.max(minMs, maxMs - (maxMs - minMs) * share)
  }
}

/** Returns `known` itself if the rumor adds nothing. */
function merged<T extends Rumor>(known: T, rumor: Rumor): T | Rumor {
  const later =
    rumor.incarnation - known.incarnation ||
    LIVENESS_STATES.indexOf(rumor.liveness) - LIVENESS_STATES.indexOf(known.liveness)
  if (later !== 0) return later > 0 ? rumor : known
  const confirmers = [...new Set([...known.confirmers, ...rumor.confirmers])].sort().slice(0, CONFIRMATIONS + 1)
  return confirmers.length > known.confirmers.length ? { ...rumor, confirmers } : known
}

function rumorOf({ member, liveness, incarnation, confirmers }: Rumor): Rumor {
  return { member, liveness, incarnation, confirmers }
}
