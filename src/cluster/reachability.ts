// Who can be reached, and from where. Requests go over this node's own links, and by these alone coordinators judge; here it is found out what
// a dead link means: only this way is closed, or nobody gets there. Whoever does not answer is looked for through others (SWIM's indirect
// probes), and only when they fail too is he accused. Decides nothing about who is a member.
// Invariant: a node that reaches nobody else accuses nobody, for it is more likely cut off itself.

import type { FailureDetector, Liveness } from '../core/membership/failure-detector.ts'
import type { Peers } from '../link/peers.ts'
import { ProbeOrder } from '../link/probe-order.ts'
import type { Clock } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'

/** `here`: over this node's link. `others`: only over theirs. `nowhere`: all who tried say so. `unknown`: it is being found out. */
export type ReachableFrom = 'here' | 'others' | 'nowhere' | 'unknown'

export interface ReachabilityDeps {
  readonly self: string
  readonly storage: string
  readonly clock: Clock
  readonly random: Random
  readonly peers: Peers
  readonly detector: FailureDetector
  /** All of them, this node too. */
  readonly members: () => readonly string[]
  readonly heartbeatMs: number
  /** What others said of a member holds for so long. */
  readonly reportValidMs: number
  readonly background: (work: Promise<void>) => void
  /** Ends this node's link to a member. */
  readonly giveUp: (member: string) => void
}

/** Who looks for a member on this node's behalf: SWIM's k. */
const WITNESSES = 3
/** So many absent members are looked for at each heartbeat. */
const SOUGHT_AT_ONCE = 3
/** Of the time that a witness has, the part that the member gets. */
const BUDGET_PART = 0.5

export class Reachability {
  readonly #deps: ReachabilityDeps
  readonly #probeOrder: ProbeOrder
  readonly #witnesses: ProbeOrder
  readonly #sought = new Set<string>()
  /** Members whom others reached, when, and with which storage. */
  readonly #vouched = new Map<string, { readonly storage: string; readonly at: number }>()
  readonly #listeners: (() => void)[] = []

  constructor(deps: ReachabilityDeps) {
    this.#deps = deps
    this.#probeOrder = new ProbeOrder(deps.random)
    this.#witnesses = new ProbeOrder(deps.random)
  }

  /** Calls back when the failure detector may have something new to spread. */
  onNews(listener: () => void): void {
    this.#listeners.push(listener)
  }

  from(member: string): ReachableFrom {
    const { self, peers, detector } = this.#deps
    if (member === self || peers.reachable(member)) return 'here'
    if (this.storageElsewhere(member) !== null) return 'others'
    return detector.livenessOf(member) === 'unreachable' ? 'nowhere' : 'unknown'
  }

  /** What the members say of it together. */
  livenessOf(member: string): Liveness {
    return this.#deps.detector.livenessOf(member)
  }

  /** The storage that others reached under this name of late; null: nobody did. */
  storageElsewhere(member: string): string | null {
    const { clock, reportValidMs } = this.#deps
    const ack = this.#vouched.get(member)
    return ack !== undefined && clock.monotonic() - ack.at <= reportValidMs ? ack.storage : null
  }

  /** The member does not answer. Where all others say that it is gone, it is not waited for any longer. */
  doubt(member: string): void {
    if (this.#deps.detector.livenessOf(member) === 'unreachable') this.#deps.giveUp(member)
    else this.miss(member)
  }

  /** It is to be found out whether others reach it. */
  miss(member: string): void {
    if (!this.#sought.has(member)) this.#deps.background(this.#seek(member))
  }

  /** At every heartbeat: who is away may be reached by others again, or no more. */
  tick(): void {
    const { detector, clock, members } = this.#deps
    const names = members()
    detector.expire(clock.monotonic())
    for (const listener of this.#listeners) listener()
    for (const name of this.#vouched.keys()) if (!names.includes(name)) this.#vouched.delete(name)
    const away = names.filter((name) => this.from(name) !== 'here' && detector.livenessOf(name) !== 'unreachable')
    for (const member of this.#probeOrder.next(new Set(away), SOUGHT_AT_ONCE)) this.miss(member)
  }

  /** Answers a peer that misses a member, or asks for this node itself. */
  async answer(member: string, budgetMs: number): Promise<string | null> {
    const { self, storage } = this.#deps
    return member === self ? storage : ((await this.#ask(member, member, budgetMs * BUDGET_PART)) ?? null)
  }

  async #seek(member: string): Promise<void> {
    const { self, peers, detector, clock, members, heartbeatMs } = this.#deps
    const since = clock.monotonic()
    this.#sought.add(member)
    const others = members().filter((name) => name !== self && name !== member)
    const within = new Set(others.filter((name) => peers.reachable(name)))
    let denials = 0
    let isVouched = false
    const asked = this.#witnesses.next(within, WITNESSES).map(async (witness) => {
      const storage = await this.#ask(witness, member, 2 * heartbeatMs)
      if (storage === undefined) return
      if (storage === null) denials++
      else {
        isVouched = true
        this.#vouched.set(member, { storage, at: clock.monotonic() })
      }
    })
    await Promise.all(asked)
    this.#sought.delete(member)
    const isHeard = isVouched || (peers.lastHeardAt(member) ?? -Infinity) > since
    if (isHeard || (denials === 0 && others.length > 0) || !members().includes(member)) return
    this.#vouched.delete(member)
    detector.suspect(member, clock.monotonic())
    for (const listener of this.#listeners) listener()
  }

  /** What is said there of the member; undefined: no word came. */
  async #ask(there: string, member: string, budgetMs: number): Promise<string | null | undefined> {
    try {
      const { reply } = await this.#deps.peers.request(there, { type: 'probe', member }, { budgetMs })
      return reply.type === 'probe' ? reply.storage : undefined
    } catch {
      return undefined
    }
  }
}
