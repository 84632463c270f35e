// Runs a model through one random history per seed until a history fails.

import { DeterministicRng } from '../../../src/core/ring/deterministic-rng.ts'

const STEPS = 400

/** Both methods throw if a guarantee is violated. */
interface Model {
  step(): void
  /** Runs everything in progress to completion. */
  commit(): void
}

interface Histories<M> {
  readonly seeds: number
  readonly from?: number
  /** Called after each history that passes. */
  readonly onEnd?: (model: M) => void
}

/** `make` receives the model's only source of randomness. Returns null if all histories pass. */
export function firstFailure<M extends Model>(
  make: (below: (limit: number) => number) => M,
  { seeds, from = 1, onEnd }: Histories<M>,
): { readonly seed: number; readonly why: string } | null {
  for (let seed = from; seed < from + seeds; seed++) {
    const draw = new DeterministicRng(seed)
    const model = make((limit) => draw.below(limit))
    try {
      for (let i = 0; i < STEPS; i++) model.step()
      model.commit()
    } catch (error) {
      return { seed, why: String(error) }
    }
    onEnd?.(model)
  }
  return null
}
