// Records how far the reopening of a transition has come (`reopening.ts`). A transition can be reopened several times,
// so its stage is a counter that runs through three states again and again, and merges as a maximum.

/**
 * - `none`: the transition runs forward.
 * - `requested`: it is paused, but some member may already have taken its next step.
 * - `decided`: no member has committed it, and it has returned from the cutover to streaming. It is still paused.
 */
const STATES = ['none', 'requested', 'decided'] as const

export type ReopeningState = (typeof STATES)[number]

/** By transition number. A transition that was never reopened has stage 0, and no entry. */
export type ReopeningStages = ReadonlyMap<number, number>

export function stateOf(stage: number): ReopeningState {
  return STATES[stage % STATES.length] as ReopeningState
}

/** The next stage that has this state. */
export function nextStage(stage: number, state: ReopeningState): number {
  let next = stage + 1
  while (stateOf(next) !== state) next++
  return next
}

/** Returns `mine` itself if `theirs` adds nothing. */
export function mergeStages(mine: ReopeningStages, theirs: ReopeningStages): ReopeningStages {
  const later = [...theirs].filter(([transition, stage]) => stage > (mine.get(transition) ?? 0))
  return later.length === 0 ? mine : new Map([...mine, ...later])
}

/** Whether `theirs` has a decision to reopen the transition that `mine` lacks. */
export function lacksDecision(mine: ReopeningStages, theirs: ReopeningStages, transition: number): boolean {
  return (theirs.get(transition) ?? 0) >= nextStage(mine.get(transition) ?? 0, 'decided')
}
