// Wall clock faults: one clock or all of them step forward or back, and are corrected when the fault ends. Monotonic
// clocks are not affected.

import type { FaultKind } from '../plans/seed-plan.ts'
import { ALL_CLOCKS, clockOf } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'

const HOUR_MS = 3_600_000
/**
 * The smallest step is shorter than the workload's longest TTLs. The largest stays below the idempotency window, which
 * it would otherwise end.
 */
const STEP_SIZES_MS = [1500, 10_000, HOUR_MS, HOUR_MS] as const

export class ClockFaultKinds {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  /** One clock, by an amount around the clock bound. */
  jump(durationMs: number): Promise<void> {
    return this.#stepOne('clock-jump', durationMs, () => this.#context.random.integer(100, 3000))
  }

  stepOne(durationMs: number): Promise<void> {
    return this.#stepOne('clock-step', durationMs, () => this.#context.random.pick(STEP_SIZES_MS))
  }

  /** All clocks together, so that no node can tell from its peers that the time is wrong. */
  stepAll(durationMs: number): Promise<void> {
    const { world, random, stability } = this.#context
    const byMs = random.pick([-1, 1]) * random.pick(STEP_SIZES_MS)
    this.#context.note('all-clocks-step', `by ${byMs} for ${durationMs.toFixed(0)}`)
    for (const { name } of world.cluster.hosts) stability.disturb(clockOf(name))
    return this.#stepFor(durationMs, byMs, (stepMs) => world.cluster.stepAllClocks(stepMs))
  }

  async #stepOne(kind: FaultKind, durationMs: number, sizeMs: () => number): Promise<void> {
    const { random, stability } = this.#context
    const host = this.#context.victim()
    const process = host?.process
    if (!host || !process) return
    const byMs = random.pick([-1, 1]) * sizeMs()
    this.#context.note(kind, `${host.name} by ${byMs} for ${durationMs.toFixed(0)}`)
    stability.disturb(clockOf(host.name))
    await this.#stepFor(durationMs, byMs, (stepMs) => process.clock.jump(stepMs))
  }

  async #stepFor(durationMs: number, byMs: number, step: (byMs: number) => void): Promise<void> {
    const { world, time, stability } = this.#context
    world.clockStepsMs += Math.abs(byMs)
    stability.begin(ALL_CLOCKS)
    step(byMs)
    await wait(time, durationMs)
    step(-byMs)
    stability.end(ALL_CLOCKS)
  }
}
