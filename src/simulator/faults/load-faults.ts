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

/** Clients hardly pause between operations. */
export function burst(context: FaultContext, durationMs: number): Promise<void> {
  return impose(context, 'burst', durationMs, 'of all clients', { pace: 0.15 })
}

export function hotKey(context: FaultContext, durationMs: number): Promise<void> {
  const hot = someKey(context)
  return impose(context, 'hot-key', durationMs, `${hot.bucket}/${hot.key}`, { hot, pace: 0.5 })
}

/** All clients write the same key without a context. */
export function siblingFlood(context: FaultContext, durationMs: number): Promise<void> {
  const hot = someKey(context)
  const load = { hot, pace: 0.15, isBlind: true }
  return impose(context, 'sibling-flood', Math.min(durationMs, FLOOD_MS_MAX), `${hot.bucket}/${hot.key}`, load)
}

export function hugeValues(context: FaultContext, durationMs: number): Promise<void> {
  return impose(context, 'huge-values', durationMs, `of ${HUGE_BYTES} bytes`, { valueBytes: HUGE_BYTES })
}

function someKey(context: FaultContext): NonNullable<Load['hot']> {
  const bucket = context.random.pick(context.world.plan.buckets)
  return { bucket: bucket.name, key: context.random.pick(bucket.keys) }
}

async function impose(
  context: FaultContext,
  kind: FaultKind,
  wantedMs: number,
  what: string,
  load: Load,
): Promise<void> {
  const { world, time } = context
  if (world.load !== null) return
  const durationMs = Math.min(wantedMs, DURATION_MS_MAX)
  context.note(kind, `${what} for ${durationMs.toFixed(0)}`)
  world.load = load
  await wait(time, durationMs)
  world.load = null
}
