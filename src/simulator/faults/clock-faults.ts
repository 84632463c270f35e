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

/** One clock, by an amount around the clock bound. */
export function jump(context: FaultContext, durationMs: number): Promise<void> {
  return stepVictim(context, 'clock-jump', durationMs, () => context.random.integer(100, 3000))
}

export function stepOne(context: FaultContext, durationMs: number): Promise<void> {
  return stepVictim(context, 'clock-step', durationMs, () => context.random.pick(STEP_SIZES_MS))
}

/** All clocks together, so that no node can tell from its peers that the time is wrong. */
export function stepAll(context: FaultContext, durationMs: number): Promise<void> {
  const { world, random, stability } = context
  const byMs = random.pick([-1, 1]) * random.pick(STEP_SIZES_MS)
  context.note('all-clocks-step', `by ${byMs} for ${durationMs.toFixed(0)}`)
  for (const { name } of world.cluster.hosts) stability.disturb(clockOf(name))
  return stepFor(context, durationMs, byMs, (stepMs) => world.cluster.stepAllClocks(stepMs))
}

async function stepVictim(
  context: FaultContext,
  kind: FaultKind,
  durationMs: number,
  sizeMs: () => number,
): Promise<void> {
  const { random, stability } = context
  const host = context.victim()
  const process = host?.process
  if (!host || !process) return
  const byMs = random.pick([-1, 1]) * sizeMs()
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
