// How far away the peers are, so that a read can ask the near ones (`coordinator/read/read-targets.ts`).
//
// A peer's distance is the shortest of its latest round trips. Load delays only some of them, so it does not look like
// distance. Older round trips are forgotten, because a route can change while both nodes keep running.

const SAMPLES = 10
/** The first round trips of a process are often slow. */
const SAMPLES_MIN = 3
/** Differences within this factor plus the margin are noise, or too small to be worth an uneven load. */
const FACTOR = 1.5
const MARGIN_MS = 10

/** The latest round trips to one peer. */
export class RoundTrips {
  readonly #samples: number[] = []

  add(roundTripMs: number): void {
    if (this.#samples.push(roundTripMs) > SAMPLES) this.#samples.shift()
  }

  /** Null while the peer is not measured. */
  get distanceMs(): number | null {
    return this.#samples.length < SAMPLES_MIN ? null : Math.min(...this.#samples)
  }
}

export function isClearlyFarther(distanceMs: number, thanMs: number): boolean {
  return distanceMs > FACTOR * thanMs + MARGIN_MS
}

/** The distances of the measured peers. Empty if they are about equally far, so that reads need not compare them. */
export function unevenDistances(
  peers: Iterable<readonly [string, { readonly roundTrips: RoundTrips }]>,
): ReadonlyMap<string, number> {
  const distances = new Map<string, number>()
  for (const [member, { roundTrips }] of peers) {
    const { distanceMs } = roundTrips
    if (distanceMs !== null) distances.set(member, distanceMs)
  }
  if (!isClearlyFarther(Math.max(...distances.values()), Math.min(...distances.values()))) distances.clear()
  return distances
}
