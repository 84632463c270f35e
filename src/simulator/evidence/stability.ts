// Records since when each host and route has been free of faults. The availability checker expects an operation to
// succeed only on stable routes, and a route is stable only while no fault affects it or either of its ends.

/** The longest time until a member has a working link again: a failed attempt to connect, the backoff and a handshake. */
export const RECONNECT_MS = 2500
/** For this long after a pause, a node assumes that a request may have waited during it. */
const AFTER_PAUSE_MS = 2000
/** The time for what a fault has held up, such as the close of a connection, to arrive. */
const SETTLE_MS = 20

interface State {
  troubles: number
  clearSince: number
}

export class Stability {
  readonly #now: () => number
  readonly #states = new Map<string, State>()

  /** For each member's links that are up, since when. */
  readonly #linkedSince = new Map<string, number>()

  constructor(now: () => number) {
    this.#now = now
  }

  begin(name: string): void {
    this.#state(name).troubles++
  }

  end(name: string): void {
    const state = this.#state(name)
    state.troubles = Math.max(0, state.troubles - 1)
    state.clearSince = this.#now()
  }

  /** Records an instantaneous fault. */
  disturb(name: string): void {
    this.#state(name).clearSince = this.#now()
  }

  isClearSince(name: string, since: number): boolean {
    const { troubles, clearSince } = this.#state(name)
    return troubles === 0 && clearSince <= since
  }

  /** Whether a request that arrives at that time counts as held up by a pause of the host. */
  followsPause(host: string, at: number): boolean {
    return this.wasEverTroubled(pauseOf(host)) && !this.isClearSince(pauseOf(host), at - AFTER_PAUSE_MS)
  }

  wasEverTroubled(name: string): boolean {
    return this.#state(name).troubles > 0 || this.#state(name).clearSince > 0
  }

  /** Whether both hosts and the route between them have been free of faults since then. */
  isRouteClearSince(a: string, b: string, since: number): boolean {
    if (!this.isClearSince('everything', since) || !this.isClearSince(a, since)) return false
    return a === b || (this.isClearSince(b, since) && this.isClearSince(routeOf(a, b), since))
  }

  noteLink(from: string, to: string, isUp: boolean): void {
    this.#linkedSince.set(`${from}>${to}`, isUp ? this.#now() : Infinity)
  }

  /** Whether no fault has affected `to`, or the route to it, since then. */
  isUnaffectedSince(from: string, to: string, since: number): boolean {
    return this.isClearSince(to, since) && this.isClearSince(routeOf(from, to), since)
  }

  /** A member counts as reachable as soon as its link is up again, and after `RECONNECT_MS` even if it is not. */
  isReachableSince(from: string, to: string, since: number): boolean {
    const isLinked = from === to || (this.#linkedSince.get(`${from}>${to}`) ?? Infinity) <= since
    return this.isRouteClearSince(from, to, since - (isLinked ? SETTLE_MS : RECONNECT_MS))
  }

  #state(name: string): State {
    let state = this.#states.get(name)
    if (!state) this.#states.set(name, (state = { troubles: 0, clearSince: 0 }))
    return state
  }
}

/** The name under which a step of any wall clock is recorded. */
export const ALL_CLOCKS = 'all clocks'
/** A write stays in the generation in which it arrived, so it fails if its bucket is cleared meanwhile. */
export const CLEARING = 'clearing'
/** The subject that has a fault while the `standby` of a bucket is being changed. */
export const STANDBY_CHANGE = 'change of a standby'
/** Some member has been withholding its replies for a snapshot for longer than a healthy cluster needs. */
export const LONG_HOLD = 'long hold'

/** The name under which it is recorded that a copy of the host runs. */
export function cloneOf(host: string): string {
  return `clone of ${host}`
}

/** The name under which it is recorded that the host is short of disk space. */
export function spaceOf(host: string): string {
  return `space of ${host}`
}

/** The name under which the end of a host's pause is recorded. */
export function pauseOf(host: string): string {
  return `pause of ${host}`
}

export function clockOf(host: string): string {
  return `clock of ${host}`
}

export function routeOf(a: string, b: string): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`
}
