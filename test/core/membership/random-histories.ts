// Histories of a model by chance, one a seed, until one ends badly.

import { DeterministicRng } from '../../../src/core/ring/deterministic-rng.ts'

const STEPS = 400

/** Both throw where a promise is broken. */
interface Model {
  step(): void
  /** All that is under way comes to its end. */
  commit(): void
}

interface Histories<M> {
  readonly seeds: number
  readonly from?: number
  /** Of each that went well. */
  readonly onEnd?: (model: M) => void
}

/** `make` is given the model's only source of chance: a whole number below a limit. Null: all end well. */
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
