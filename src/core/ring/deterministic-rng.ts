// A seeded pseudorandom generator (Marsaglia, Xorshift RNGs, 2003). Placement depends on it, so its output must be the
// same on every node and in every release.

export class DeterministicRng {
  #state: number

  constructor(seed: number) {
    this.#state = (Math.imul(seed, 0x9e3779b1) + 0x7f4a7c15) | 0 || 1
    for (let i = 0; i < 8; i++) this.#next()
  }

  #next(): number {
    let x = this.#state
    x ^= x << 13
    x ^= x >>> 17
    x ^= x << 5
    this.#state = x
    return x >>> 0
  }

  /** An integer in 0..limit−1. */
  below(limit: number): number {
    return this.#next() % limit
  }

  /** A permutation of 0..length−1 (Fisher–Yates shuffle). */
  shuffled(length: number): number[] {
    const list = Array.from({ length }, (_, i) => i)
    for (let i = length - 1; i > 0; i--) {
      const j = this.below(i + 1)
      const swapped = list[i] as number
      list[i] = list[j] as number
      list[j] = swapped
    }
    return list
  }
}
