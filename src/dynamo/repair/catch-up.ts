// Tracks whether this node is catching up: it has been away, and may lack the writes of that time. A read of a majority
// also hears from a replica that has them, but a read of one replica would return deleted values. So the node says in
// its heartbeats that it is catching up, and such reads ask it last (`coordinator/read/read-targets.ts`).
//
// Both ends of a broken link lose each other, but only the one that was away should give up its reads. A node was away
// if it has restarted, was paused for longer than the failure timeout, or has lost its links to half of the members. It
// has caught up once it reaches a majority, and has run an anti-entropy round with each member that it reaches. Hints
// are not enough, because they may have been dropped. After a shorter pause the missed writes wait in its sockets, and
// it only has to read them.
//
// This is only a preference. No quorum and no receipt depends on it.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Peers } from '../link/peers.ts'

export interface CatchUpDeps {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly clusterView: () => ClusterView | null
  readonly peers: Pick<Peers, 'reachable' | 'onChange'>
  /** See `coordinator/at-most-once/pauses.ts`. */
  readonly pauses: { pausedMs(arrivedAt: number): number; endedSince(time: number): boolean }
  readonly failureTimeoutMs: number
  /** How long links may take to come back after a pause. */
  readonly reachGraceMs: number
  /** A new storage has missed nothing that its bootstrap does not bring. */
  readonly isNew: boolean
}

/**
 * - `away`: the node waits for its links. A member without one still sends writes only to the other replicas, so a round
 *   that begins now could miss them.
 * - `syncing`: it reaches all members, or has reached a majority for one failure timeout.
 * - `current`: it has caught up.
 */
type State = 'away' | 'syncing' | 'current'

/** After this many failed rounds, a member is waited for no more than a dead one. */
const FAILURES_MAX = 3

export class CatchUp {
  readonly #deps: CatchUpDeps
  #state: State
  /** When the state was last entered, in monotonic time. Null until the first tick. */
  #since: number | null = null
  /** For each member with which a round has ended since then, how many more may be needed. */
  readonly #roundsLeft = new Map<string, number>()
  /** When the link to each member was last lost. */
  readonly #lostAt = new Map<string, number>()
  #isAntiEntropyOn: () => boolean = () => false

  constructor(deps: CatchUpDeps) {
    this.#deps = deps
    this.#state = deps.isNew ? 'current' : 'away'
    deps.peers.onChange((member, isReachable) => {
      if (!isReachable) this.#noteLostLink(member)
    })
  }

  /** Without anti-entropy a node could never catch up, so it then counts as current. */
  dependOn(isAntiEntropyOn: () => boolean): void {
    this.#isAntiEntropyOn = isAntiEntropyOn
  }

  get isActive(): boolean {
    const { clock, pauses } = this.#deps
    return (this.#state !== 'current' || pauses.pausedMs(clock.monotonic()) > 0) && this.#isAntiEntropyOn()
  }

  /** Whether a pause has ended so recently that members may be unreachable only because of it. */
  get isWaking(): boolean {
    const { clock, pauses, reachGraceMs } = this.#deps
    return pauses.endedSince(clock.monotonic() - reachGraceMs)
  }

  /** Whether a round with some reachable member has yet to be tried. */
  get isRoundDue(): boolean {
    if (this.#state !== 'syncing' || !this.#isAntiEntropyOn()) return false
    return this.#reachable.some((member) => !this.#roundsLeft.has(member))
  }

  /** Call once per heartbeat. */
  tick(): void {
    const { clock, pauses, failureTimeoutMs } = this.#deps
    const now = clock.monotonic()
    if (pauses.pausedMs(now) > failureTimeoutMs) return this.#enter('away')
    if (this.#state === 'current') return
    const reachable = this.#reachable
    if (!this.#isMajorityWith(reachable)) return this.#enter('away')
    this.#since ??= now
    const areLinksBack = reachable.length === this.#others.length || now - this.#since >= failureTimeoutMs
    if (this.#state === 'away' && areLinksBack) this.#enter('syncing')
    const hasSynced = reachable.every((member) => this.#roundsLeft.get(member) === 0)
    if (this.#state === 'syncing' && hasSynced) this.#enter('current')
  }

  /** Records an anti-entropy round that began at the monotonic time `startedAt`. */
  noteRound(peer: string, startedAt: number, outcome: 'synced' | 'failed'): void {
    if (this.#state !== 'syncing' || startedAt < (this.#since ?? Infinity)) return
    const left = this.#roundsLeft.get(peer) ?? FAILURES_MAX
    this.#roundsLeft.set(peer, outcome === 'synced' ? 0 : Math.max(0, left - 1))
  }

  /** After an absence, one link may be back before the next is found broken, so recent losses count too. */
  #noteLostLink(member: string): void {
    const { clock, failureTimeoutMs } = this.#deps
    const now = clock.monotonic()
    for (const [other, at] of this.#lostAt) if (now - at > failureTimeoutMs) this.#lostAt.delete(other)
    this.#lostAt.set(member, now)
    if (!this.#isMajorityWith(this.#reachable.filter((other) => !this.#lostAt.has(other)))) this.#enter('away')
  }

  #enter(state: State): void {
    this.#state = state
    this.#since = this.#deps.clock.monotonic()
    this.#roundsLeft.clear()
  }

  #isMajorityWith(peers: readonly string[]): boolean {
    return 2 * (peers.length + 1) > this.#others.length + 1
  }

  get #others(): readonly string[] {
    const view = this.#deps.clusterView()
    return view?.ring.members.filter((member) => member !== view.self) ?? []
  }

  get #reachable(): readonly string[] {
    return this.#others.filter((member) => this.#deps.peers.reachable(member))
  }
}
