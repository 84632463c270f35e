// Checks G19: decides whether the history of one key is linearizable. It searches for an order of the operations that
// respects real time and in which a plain register gives every recorded answer (Wing and Gong, 1993, with Lowe's cache of
// visited states). It shares no code with the nodes, and takes any clock, so it also serves for real processes.
//
// Values stand in for ETags, so a workload must not write the same value twice. An operation that was certainly not
// applied is left out of the history, and its value then explains nothing.

export type Condition = 'always' | 'exists' | 'absent' | { readonly value: number }

/** When a value with a TTL may expire at the earliest, and must have expired at the latest. */
export interface Expiry {
  readonly earliest: number
  readonly latest: number
}

export type Call =
  | { readonly op: 'get' }
  | { readonly op: 'put'; readonly condition: Condition; readonly value: number; readonly expiry: Expiry | null }
  | { readonly op: 'delete'; readonly condition: Condition }
  | { readonly op: 'touch'; readonly condition: Condition; readonly expiry: Expiry | null }
  | { readonly op: 'increment'; readonly condition: Condition; readonly by: number; readonly expiry: Expiry | null }

export interface Answer {
  readonly isMet: boolean
  /** Whether the key had a value before, if the answer says so. */
  readonly existed?: boolean
  /** What a read found or an increment made. */
  readonly value?: number
  readonly revision?: number
}

/** All attempts under one idempotency key are one operation. */
export interface Operation {
  readonly call: Call
  readonly start: number
  readonly end: number
  /** Null if the outcome is unknown. The operation may then take effect at any time after its start, or never. */
  readonly answer: Answer | null
}

interface State {
  readonly value: number | null
  readonly expiry: Expiry | null
  /** The highest revision that an answer has shown. */
  readonly revision: number
  /** Whether the key has changed since that answer. */
  readonly isChanged: boolean
}

const STATES_MAX = 500_000

/** Returns null if the history is linearizable, and otherwise describes where the longest valid order ends. */
export function whyNotLinearizable(history: readonly Operation[]): string | null {
  const operations = history.filter(({ call, answer }) => answer !== null || call.op !== 'get')
  // Answered operations come first, so that an unknown one is used only where it is needed.
  operations.sort((a, b) => Number(a.answer === null) - Number(b.answer === null) || a.start - b.start)
  const visited = new Set<string>()
  let best = { left: Infinity, why: '' }

  const search = (done: bigint, state: State): boolean => {
    const pending = [...operations.entries()].filter(([i]) => ((done >> BigInt(i)) & 1n) === 0n)
    const answered = pending.map(([, operation]) => operation).filter(({ answer }) => answer !== null)
    if (answered.length === 0) return true
    const name = `${done.toString(32)} ${state.value} ${state.expiry?.earliest} ${state.expiry?.latest} ${state.revision} ${state.isChanged}`
    if (visited.has(name) || visited.size >= STATES_MAX) return false
    visited.add(name)
    const next = answered.reduce((first, operation) => (operation.end < first.end ? operation : first))
    const revisionMax = Math.min(...answered.map(({ answer }) => answer?.revision ?? Infinity))
    if (answered.length < best.left)
      best = { left: answered.length, why: `no order explains ${JSON.stringify(next)} after ${JSON.stringify(state)}` }
    for (const [i, operation] of pending) {
      if (operation.start > next.end || (operation.answer?.revision ?? 0) > revisionMax) continue
      for (const before of withExpiry(state, operation)) {
        const after = step(before, operation)
        if (after !== null && search(done | (1n << BigInt(i)), after)) return true
      }
    }
    return false
  }

  if (search(0n, { value: null, expiry: null, revision: 0, isChanged: false })) return null
  return visited.size >= STATES_MAX ? `undecided after ${STATES_MAX} states; ${best.why}` : best.why
}

/** The states that the operation can meet: the value may expire just before it. */
function withExpiry(state: State, { start, end, answer }: Operation): readonly State[] {
  if (state.value === null || state.expiry === null) return [state]
  const expired = { ...state, value: null, expiry: null, isChanged: true }
  if (start > state.expiry.latest) return [expired]
  return answer === null || end >= state.expiry.earliest ? [state, expired] : [state]
}

/** Returns null if the operation cannot come next. An unknown operation that would change nothing need not come at all. */
function step(state: State, { call, answer }: Operation): State | null {
  const existed = state.value !== null
  const isMet = call.op === 'get' || holds(call.condition, state.value)
  const after = isMet ? changed(state, call) : state
  if (answer === null) return after === state ? null : after
  if (answer.isMet !== isMet || (answer.existed ?? existed) !== existed) return null
  if (answer.value !== undefined && answer.value !== after.value) return null
  if (answer.revision === undefined) return after
  const isInOrder = after.isChanged ? answer.revision > state.revision : answer.revision === state.revision
  return isInOrder ? { ...after, revision: answer.revision, isChanged: false } : null
}

function holds(condition: Condition, value: number | null): boolean {
  if (typeof condition === 'object') return condition.value === value
  return condition === 'always' || (condition === 'exists') === (value !== null)
}

function changed(state: State, call: Call): State {
  const to = (value: number | null, expiry: Expiry | null): State => ({ ...state, value, expiry, isChanged: true })
  switch (call.op) {
    case 'get':
      return state
    case 'put':
      return to(call.value, call.expiry)
    case 'delete':
      return state.value === null ? state : to(null, null)
    case 'touch':
      return state.value === null ? state : to(state.value, call.expiry)
    case 'increment':
      return state.value === null ? to(call.by, call.expiry) : to(state.value + call.by, state.expiry)
  }
}
