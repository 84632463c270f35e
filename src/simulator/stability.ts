// Records since when each host and route has been free of faults. The availability checker expects an operation to
// succeed only on stable routes, and a route is stable only while no fault affects it or either of its ends.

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

  /** Records an instantaneous fault. */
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

  /** Whether both hosts and the route between them have been free of faults since then. */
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

/** The name under which a step of any wall clock is recorded. */
export const ALL_CLOCKS = 'all clocks'

export function clockOf(host: string): string {
  return `clock of ${host}`
}

export function routeOf(a: string, b: string): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`
}
