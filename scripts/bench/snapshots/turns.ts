// Runs a measurement with and without snapshots in turns.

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
