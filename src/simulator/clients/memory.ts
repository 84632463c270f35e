// What one client remembers about each key: the latest context, some earlier ones and the latest ETag. The client's
// strategy selects the context that a write carries.

import { type CausalContext, uniteContexts } from '../../core/causality/context-token.ts'
import type { KeyHistory } from '../evidence/history.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import type { ContextStrategy } from '../plans/seed-plan.ts'

interface Remembered {
  /** The latest context. */
  context: CausalContext | null
  /** Earlier contexts, for the `stale` strategy. */
  readonly earlier: CausalContext[]
  /** The ETag of the last read, or null if that read found nothing. */
  etag: string | null
}

const EARLIER_MAX = 30

export class Memory {
  readonly #strategy: ContextStrategy
  readonly #remembered = new Map<string, Remembered>()

  constructor(strategy: ContextStrategy) {
    this.#strategy = strategy
  }

  /** The context to send with the next write. */
  contextToWriteOn(key: KeyHistory, random: SeededRandom): CausalContext | 'latest' | null {
    const { context, earlier } = this.of(key)
    switch (this.#strategy) {
      case 'blind':
        return null
      case 'latest':
        return 'latest'
      case 'stale':
        return earlier.length > 0 ? random.pick(earlier) : null
      default:
        return context
    }
  }

  learn(key: KeyHistory, context: CausalContext | null): void {
    if (!context) return
    const known = this.of(key)
    known.context = known.context && this.#strategy === 'session' ? uniteContexts(known.context, context) : context
    if (known.earlier.length < EARLIER_MAX) known.earlier.push(context)
  }

  of(key: KeyHistory): Remembered {
    let known = this.#remembered.get(key.name)
    if (!known) this.#remembered.set(key.name, (known = { context: null, earlier: [], etag: null }))
    return known
  }
}
