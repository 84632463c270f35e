// Works out what a dead link means: either only this path is broken, or no member reaches the peer. An unresponsive
// member is probed through other members (SWIM's indirect probes) and suspected only if those fail too. Coordinators do
// not use the result: they judge by this node's own links. Membership is not affected either.
// Invariant: a node that reaches no other member suspects none, because it is more likely cut off itself.

import type { FailureDetector } from '../../../core/membership/failure-detector.ts'
import { askPeer, type Peers } from '../../link/peers.ts'
import { ProbeOrder } from '../../link/probe-order.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { Random } from '../../../support/ports/random.ts'

/**
 * `here`: over this node's link. `others`: only through other members. `nowhere`: declared unreachable. `unknown`: not
 * yet determined.
 */
export type ReachableFrom = 'here' | 'others' | 'nowhere' | 'unknown'

export interface ReachabilityDeps {
  readonly self: string
  readonly storage: string
  readonly clock: Clock
  readonly random: Random
  readonly peers: Peers
  readonly detector: FailureDetector
  /** All members, including this node. */
  readonly members: () => readonly string[]
  readonly heartbeatMs: number
  /** How long a successful indirect probe stays valid. */
  readonly reportValidMs: number
  readonly background: (work: Promise<void>) => void
  /** Closes this node's link to a member. */
  readonly giveUp: (member: string) => void
}

/** How many members probe a target on this node's behalf (SWIM's k). */
const WITNESSES = 3
/** How many unreachable members are probed indirectly per heartbeat interval. */
const INDIRECT_PROBES_PER_INTERVAL = 3
/** The fraction of its time budget that a witness spends waiting for the target. */
const BUDGET_PART = 0.5

export class Reachability {
  readonly #deps: ReachabilityDeps
  readonly #probeOrder: ProbeOrder
  readonly #witnesses: ProbeOrder
  readonly #probing = new Set<string>()
  /** The last successful indirect probe of each member: the storage that answered, and when. */
  readonly #indirectAcks = new Map<string, { readonly storage: string; readonly at: number }>()
  /** When this node learned of each member, to within a heartbeat interval. */
  #knownSince = new Map<string, number>()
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

  /** Whether this node learned of the member so recently that their first link may still be connecting. */
  isNew(member: string): boolean {
    const { clock, reportValidMs } = this.#deps
    return clock.monotonic() - (this.#knownSince.get(member) ?? Infinity) < reportValidMs
  }

  /** The storage that an indirect probe recently reached under this name, or null. */
  storageElsewhere(member: string): string | null {
    const { clock, reportValidMs } = this.#deps
    const ack = this.#indirectAcks.get(member)
    return ack !== undefined && clock.monotonic() - ack.at <= reportValidMs ? ack.storage : null
  }

  /**
   * Handles a late heartbeat reply. If the member is already declared unreachable, its link is closed without further
   * waiting.
   */
  onLateHeartbeat(member: string): void {
    if (this.#deps.detector.livenessOf(member) === 'unreachable') this.#deps.giveUp(member)
    else this.startIndirectProbe(member)
  }

  /** Probes the member indirectly, unless that is already in progress. */
  startIndirectProbe(member: string): void {
    if (!this.#probing.has(member)) this.#deps.background(this.#probeIndirectly(member))
  }

  /** Runs once per heartbeat interval: expires suspicions and repeats the indirect probes of members without a link. */
  tick(): void {
    const { detector, clock, members } = this.#deps
    const names = members()
    this.#knownSince = new Map(names.map((name) => [name, this.#knownSince.get(name) ?? clock.monotonic()]))
    detector.expire(clock.monotonic())
    for (const listener of this.#listeners) listener()
    for (const name of this.#indirectAcks.keys()) if (!names.includes(name)) this.#indirectAcks.delete(name)
    const away = names.filter((name) => this.from(name) !== 'here' && detector.livenessOf(name) !== 'unreachable')
    for (const member of this.#probeOrder.next(new Set(away), INDIRECT_PROBES_PER_INTERVAL))
      this.startIndirectProbe(member)
  }

  /** Answers a `probe` request: an indirect probe of another member, or a direct one of this node. */
  async answer(member: string, budgetMs: number): Promise<string | null> {
    const { self, storage } = this.#deps
    if (member === self) return storage
    const reply = await this.#ask(member, member, budgetMs * BUDGET_PART)
    return reply?.storage ?? null
  }

  async #probeIndirectly(member: string): Promise<void> {
    const { self, peers, detector, clock, members, heartbeatMs } = this.#deps
    const since = clock.monotonic()
    this.#probing.add(member)
    const others = members().filter((name) => name !== self && name !== member)
    const reachable = new Set(others.filter((name) => peers.reachable(name)))
    let denials = 0
    let hasIndirectAck = false
    const asked = this.#witnesses.next(reachable, WITNESSES).map(async (witness) => {
      const reply = await this.#ask(witness, member, 2 * heartbeatMs)
      if (reply === null) return
      if (reply.storage === null) denials++
      else {
        hasIndirectAck = true
        this.#indirectAcks.set(member, { storage: reply.storage, at: clock.monotonic() })
      }
    })
    await Promise.all(asked)
    this.#probing.delete(member)
    const hasResponded = hasIndirectAck || (peers.lastHeardAt(member) ?? -Infinity) > since
    const mayBeCutOff = denials === 0 && others.length > 0
    if (hasResponded || mayBeCutOff || !members().includes(member)) return
    this.#indirectAcks.delete(member)
    detector.suspect(member, clock.monotonic())
    for (const listener of this.#listeners) listener()
  }

  /**
   * Asks `witness` to probe the member. Returns null if the witness does not reply. In a reply, `storage` is null if the
   * member did not answer the witness.
   */
  async #ask(witness: string, member: string, budgetMs: number): Promise<{ readonly storage: string | null } | null> {
    const answer = await askPeer(this.#deps.peers, witness, { type: 'probe', member }, budgetMs)
    return answer?.reply ?? null
  }
}
