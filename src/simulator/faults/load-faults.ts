// Load faults: bursts, a hot key, floods of blind writes and huge values. Each sets `World.load`, which steers the
// clients' choices, and resets it when the fault ends.

import type { FaultKind } from '../plans/seed-plan.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { Load } from '../world.ts'
import type { FaultContext } from './fault-context.ts'

/** Longer load faults would slow the run without testing anything more. */
const DURATION_MS_MAX = 1500
const FLOOD_MS_MAX = 300
const HUGE_BYTES = 120_000

export class LoadFaultKinds {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  /** Clients hardly pause between operations. */
  burst(durationMs: number): Promise<void> {
    return this.#for('burst', Math.min(durationMs, DURATION_MS_MAX), 'of all clients', { pace: 0.15 })
  }

  hotKey(durationMs: number): Promise<void> {
    const hot = this.#someKey()
    return this.#for('hot-key', Math.min(durationMs, DURATION_MS_MAX), `${hot.bucket}/${hot.key}`, { hot, pace: 0.5 })
  }

  /** All clients write the same key without a context. */
  siblingFlood(durationMs: number): Promise<void> {
    const hot = this.#someKey()
    const load = { hot, pace: 0.15, isBlind: true }
    return this.#for('sibling-flood', Math.min(durationMs, FLOOD_MS_MAX), `${hot.bucket}/${hot.key}`, load)
  }

  hugeValues(durationMs: number): Promise<void> {
    return this.#for('huge-values', Math.min(durationMs, DURATION_MS_MAX), `of ${HUGE_BYTES} bytes`, {
      valueBytes: HUGE_BYTES,
    })
  }

  #someKey(): NonNullable<Load['hot']> {
    const bucket = this.#context.random.pick(this.#context.world.plan.buckets)
    return { bucket: bucket.name, key: this.#context.random.pick(bucket.keys) }
  }

  async #for(kind: FaultKind, durationMs: number, what: string, load: Load): Promise<void> {
    const { world, time } = this.#context
    if (world.load !== null) return
    this.#context.note(kind, `${what} for ${durationMs.toFixed(0)}`)
    world.load = load
    await wait(time, durationMs)
    world.load = null
  }
}
