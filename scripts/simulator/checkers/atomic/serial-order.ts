// Searches for an order of a history's operations that respects real time and in which a sequential model gives every
// recorded answer (Wing and Gong, 1993, with Lowe's cache of visited states).

export interface Interval {
  readonly start: number
  readonly end: number
}

export interface Model<Operation, State> {
  readonly initial: State
  /** If false, the operation may take effect at any time after its start, or never. */
  isAnswered(operation: Operation): boolean
  /** Equal for equal states. */
  nameOf(state: State): string
  /** The states in which the operation may end if it comes next. `answered` are those that still need a place. */
  statesAfter(state: State, operation: Operation, answered: readonly Operation[]): readonly State[]
}

const STATES_MAX = 500_000

/**
 * Returns null if there is such an order, and otherwise describes where the longest valid one ends. A search that has
 * visited `statesMax` states fails as undecided.
 */
export function whyNoOrder<Operation extends Interval, State>(
  history: readonly Operation[],
  model: Model<Operation, State>,
  statesMax: number = STATES_MAX,
): string | null {
  const first = searchBy('start', history, model, statesMax)
  // One wrong early choice can spend all states on the orders of unknown operations. Another preference may avoid it.
  const failure = first?.isUndecided ? searchBy('end', history, model, statesMax) : first
  if (failure === null) return null
  return failure.isUndecided ? `undecided after ${statesMax} states; ${failure.why}` : failure.why
}

/** Of concurrent operations, the search tries the one with the earliest `time` first. */
function searchBy<Operation extends Interval, State>(
  time: keyof Interval,
  history: readonly Operation[],
  { initial, isAnswered, nameOf, statesAfter }: Model<Operation, State>,
  statesMax: number,
): { readonly why: string; readonly isUndecided: boolean } | null {
  // Answered operations come first, so that an unknown one is used only where it is needed.
  const operations = history.toSorted((a, b) => Number(isAnswered(b)) - Number(isAnswered(a)) || a[time] - b[time])
  const visited = new Set<string>()
  let best = { left: Infinity, why: '' }

  const search = (done: bigint, state: State): boolean => {
    const name = `${done.toString(32)} ${nameOf(state)}`
    if (visited.has(name)) return false
    const pending = [...operations.entries()].filter(([i]) => ((done >> BigInt(i)) & 1n) === 0n)
    const answered = pending.map(([, operation]) => operation).filter(isAnswered)
    if (answered.length === 0) return true
    if (visited.size >= statesMax) return false
    visited.add(name)
    const next = answered.reduce((first, operation) => (operation.end < first.end ? operation : first))
    if (answered.length < best.left)
      best = { left: answered.length, why: `no order explains ${JSON.stringify(next)} after ${JSON.stringify(state)}` }
    for (const [i, operation] of pending) {
      if (operation.start > next.end) continue
      for (const after of statesAfter(state, operation, answered))
        if (search(done | (1n << BigInt(i)), after)) return true
    }
    return false
  }

  if (search(0n, initial)) return null
  return { why: best.why, isUndecided: visited.size >= statesMax }
}
