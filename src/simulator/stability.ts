// Which hosts, and which ways between them, have been left alone and for how long: what availability is promised on. Told by the
// injector and the cluster; decides nothing. Invariant: a way is stable only while no fault on it, or on either end, is in force.

interface State {
  troubles: number
  clearSince: number
}

export class Stability {
  readonly #now: () => number
  readonly #states = new Map<string, State>()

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

  /** A trouble that is over already. */
  disturb(name: string): void {
    this.#state(name).clearSince = this.#now()
  }

  isClearSince(name: string, since: number): boolean {
    const { troubles, clearSince } = this.#state(name)
    return troubles === 0 && clearSince <= since
  }

  wasEverTroubled(name: string): boolean {
    return this.#state(name).troubles > 0 || this.#state(name).clearSince > 0
  }

  /** Both ends and the way between them. */
  isRouteClearSince(a: string, b: string, since: number): boolean {
    if (!this.isClearSince('everything', since) || !this.isClearSince(a, since)) return false
    return a === b || (this.isClearSince(b, since) && this.isClearSince(routeOf(a, b), since))
  }

  #state(name: string): State {
    let state = this.#states.get(name)
    if (!state) this.#states.set(name, (state = { troubles: 0, clearSince: 0 }))
    return state
  }
}

/** In trouble while any wall clock is stepped. */
export const ALL_CLOCKS = 'all clocks'

export function clockOf(host: string): string {
  return `clock of ${host}`
}

export function routeOf(a: string, b: string): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`
}
