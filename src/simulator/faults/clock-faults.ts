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

/** All clocks together, so that no node can tell from its peers that the time is wrong. */
export function stepAll(context: FaultContext, durationMs: number): Promise<void> {
  const { world, random, stability } = context
  const byMs = random.pick([-1, 1]) * random.pick(STEP_SIZES_MS)
  context.note('all-clocks-step', `by ${byMs} for ${durationMs.toFixed(0)}`)
  for (const { name } of world.cluster.hosts) stability.disturb(clockOf(name))
  return stepFor(context, durationMs, byMs, (stepMs) => world.cluster.stepAllClocks(stepMs))
}

/** One clock. A `clock-jump` is by an amount around the clock bound. */
export async function stepOne(context: FaultContext, kind: FaultKind, durationMs: number): Promise<void> {
  const { random, stability } = context
  const host = context.victim()
  const process = host?.process
  if (!host || !process) return
  const byMs = random.pick([-1, 1]) * (kind === 'clock-jump' ? random.integer(100, 3000) : random.pick(STEP_SIZES_MS))
  context.note(kind, `${host.name} by ${byMs} for ${durationMs.toFixed(0)}`)
  stability.disturb(clockOf(host.name))
  await stepFor(context, durationMs, byMs, (stepMs) => process.clock.jump(stepMs))
}

async function stepFor(
  context: FaultContext,
  durationMs: number,
  byMs: number,
  step: (byMs: number) => void,
): Promise<void> {
  const { world, time, stability } = context
  world.clockStepsMs += Math.abs(byMs)
  stability.begin(ALL_CLOCKS)
  step(byMs)
  await wait(time, durationMs)
  step(-byMs)
  stability.end(ALL_CLOCKS)
}
