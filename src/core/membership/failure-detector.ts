// What the members say together of who can be reached: SWIM's suspicion with incarnations (Das, Gupta, Motivala 2002, section 4.2), with the
// time to refute it from Lifeguard (Dadgar, Phillips, Currey 2017, section IV.C). As when somebody is late for dinner: one guest who says
// that he must have had an accident is heard, but it is waited for a while; the more say so on their own, the shorter; and who walks in
// puts an end to it. Knows nothing of links: whoever looks for a member in vain says so here. `now` is an argument.
// Invariants: nobody but a member itself ends a suspicion of it; being unreachable takes nothing away from a member.

/** Ever worse for the same incarnation. */
const LIVENESS_STATES = ['alive', 'suspected', 'unreachable'] as const
export type Liveness = (typeof LIVENESS_STATES)[number]

/** What is said of a member. The greater one of two is the later: by incarnation, then by standing, then by how many say so. */
export interface Rumor {
  readonly member: string
  readonly liveness: Liveness
  /** Only the member itself counts it up, to refute what is said of it. */
  readonly incarnation: number
  /** Who suspects it, each on his own; ascending. Empty otherwise. */
  readonly confirmers: readonly string[]
}

/** So many accusers beyond the first make the wait as short as it gets. */
const CONFIRMATIONS = 3

export interface SuspicionParams {
  readonly minMs: number
  /** While there is one accuser, though there could be more. */
  readonly maxMs: number
}

interface Known extends Rumor {
  /** When it came to be suspected, as this node knows it. */
  readonly since: number
}

export class FailureDetector {
  readonly #self: string
  readonly #params: SuspicionParams
  #members: ReadonlySet<string> = new Set()
  readonly #known = new Map<string, Known>()
  /** Told by `news` the next time. */
  #news: Rumor[] = []
  #incarnation = 0

  constructor(self: string, params: SuspicionParams) {
    this.#self = self
    this.#params = params
  }

  /** All members, this node among them: what is said of others is not listened to. */
  setMembers(names: readonly string[]): void {
    this.#members = new Set(names)
    for (const name of this.#known.keys()) if (!this.#members.has(name)) this.#known.delete(name)
  }

  livenessOf(member: string): Liveness {
    return this.#known.get(member)?.liveness ?? 'alive'
  }

  /** What is to be told to the member itself, so that it can refute it; null: nothing bad. */
  suspicionOf(member: string): Rumor | null {
    const known = this.#known.get(member)
    return known === undefined || known.liveness === 'alive' ? null : rumorOf(known)
  }

  /** This node looked for the member and found nobody who reaches it. */
  suspect(member: string, now: number): void {
    const known = this.#known.get(member)
    if (known?.liveness === 'unreachable') return
    this.receive({ member, liveness: 'suspected', incarnation: known?.incarnation ?? 0, confirmers: [this.#self] }, now)
  }

  receive(rumor: Rumor, now: number): void {
    if (rumor.member === this.#self) return this.#answer(rumor)
    if (!this.#members.has(rumor.member)) return
    const known = this.#known.get(rumor.member)
    const heard = known === undefined ? rumor : merged(known, rumor)
    if (known !== undefined && heard === known) return
    const isOngoing = known?.liveness === 'suspected' && known.incarnation === heard.incarnation
    this.#known.set(rumor.member, { ...heard, since: isOngoing ? known.since : now })
    this.#news.push(rumorOf(heard))
  }

  /** Whoever has not refuted in time what is said of him is unreachable. */
  expire(now: number): void {
    for (const known of [...this.#known.values()]) {
      if (known.liveness === 'suspected' && now - known.since >= this.#waitMs(known.confirmers.length))
        this.receive({ ...rumorOf(known), liveness: 'unreachable', confirmers: [] }, now)
    }
  }

  /** What came to be known here since the last time, and others may not have heard. */
  news(): readonly Rumor[] {
    const news = this.#news
    this.#news = []
    return news
  }

  /** I am here. */
  #answer({ liveness, incarnation }: Rumor): void {
    // It may be of an earlier life of this process, which counted further.
    const beyond = liveness === 'alive' ? incarnation : incarnation + 1
    this.#incarnation = Math.max(this.#incarnation, beyond)
    if (liveness === 'alive') return
    // Also to what was refuted before: whoever still says so has not heard of it.
    this.#news.push({ member: this.#self, liveness: 'alive', incarnation: this.#incarnation, confirmers: [] })
  }

  #waitMs(confirmers: number): number {
    const { minMs, maxMs } = this.#params
    // All but the accused and the first accuser.
    const possible = Math.min(CONFIRMATIONS, this.#members.size - 2)
    if (possible <= 0) return minMs
    const share = Math.log(confirmers) / Math.log(possible + 1)
    return Math.max(minMs, maxMs - (maxMs - minMs) * share)
  }
}

/** `known` itself where the rumour adds nothing. */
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
