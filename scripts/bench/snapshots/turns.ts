// Runs a measurement with and without snapshots in turns.

import { figure } from '../parts/figures.ts'

export interface Report {
  readonly table: string
  /** Lines that are printed, but not published. */
  readonly remarks: readonly string[]
}

export interface Pair<T> {
  readonly with: T
  readonly without: T
}

/** A first round warms up and does not count. Each round reverses the order of the one before. */
export async function inTurns<T>(rounds: number, turn: (usesSnapshots: boolean) => Promise<T>): Promise<Pair<T>[]> {
  const pairs: Pair<T>[] = []
  for (let round = 0; round <= rounds; round++) {
    const startsWith = round % 2 === 0
    const first = await turn(startsWith)
    const second = await turn(!startsWith)
    pairs.push(startsWith ? { with: first, without: second } : { with: second, without: first })
  }
  return pairs.slice(1)
}

/** The figure without snapshots, and that with them. */
export function cellsOf<T>(pairs: readonly Pair<T>[], valueOf: (turn: T) => number): string[] {
  return [figure(pairs.map((pair) => valueOf(pair.without))), figure(pairs.map((pair) => valueOf(pair.with)))]
}
