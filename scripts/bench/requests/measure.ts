// Measures rows on several stores.
//
// A shared machine's speed drifts by tens of percent within a minute, so long runs one after another cannot be
// compared. Instead, a round gives every store one short trial at every row. A slow period then affects all stores and
// all rows alike, and shows as spread between the rounds.

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { MEASURED_TRAFFIC } from '../../../src/tools/capacity/measured.ts'
import type { RunResult } from '../../harness/load/driver.ts'
import { threadCpuSeconds, writeCalls } from '../../harness/proc.ts'
import { summaryOf } from '../parts/profiles.ts'
import { printStatus } from '../parts/report.ts'
import { warmUntilSteady } from '../parts/rounds.ts'
import type { Question } from './probe.ts'
import type { Row } from './rows.ts'
import type { Store, Traffic } from './store.ts'

export interface Schedule {
  readonly rounds: number
  /**
   * The operations of each kind that a server gets before its cost is watched. V8 optimizes a function by the number of
   * its calls, so the cost can be level for a while and then fall again. With 0 there is no warm-up.
   */
  readonly warmUpOperations: number
  /** Replaces the length of each scenario's trials. */
  readonly trialSeconds?: number | undefined
}

export interface Contest {
  readonly row: Row
  readonly stores: readonly Store[]
}

/** Costs are those of all server processes for one operation that succeeded. NaN stands for a figure that is not known. */
export type Trial = Traffic &
  Readonly<Record<'cpuMicroseconds' | 'writeCalls' | 'perSecond' | 'p50Ms' | 'p99Ms', number>>

/** One store's results in one row. */
export interface Side {
  readonly store: Store
  readonly trials: Trial[]
  /** A description for each run in which operations failed, including the warm-up. */
  readonly failures: string[]
}

export interface Result {
  readonly row: Row
  /** In the order of the contest's stores. */
  readonly sides: readonly Side[]
}

/** A trial is charged for the work of replicas that its last operations did not wait for. */
const SETTLE_MS = 25
/** Servers are idle when they use less than this share of a core. */
const IDLE_CORE_SHARE = 0.25
const IDLE_WAIT_MS_MAX = 2000
/** Fewer callers are slower, and run mostly the same code as the row with the most, so they send fewer operations. */
const LIGHT_WARM_UP_SHARE = 1 / 4
const WARM_UP_SECONDS_MAX = 90
const UNCOUNTED: Traffic = { clientBytes: Number.NaN, peerBytes: Number.NaN }
const PROFILE_SECONDS = 3
const PROFILE_LINES = 40

export async function measure(contests: readonly Contest[], schedule: Schedule): Promise<Result[]> {
  const { rounds, warmUpOperations, trialSeconds } = schedule
  const results = contests.map(({ row, stores }) => ({
    row,
    sides: stores.map((store): Side => ({ store, trials: [], failures: [] })),
  }))
  if (warmUpOperations > 0) await warmUp(results, schedule)
  for (let round = 1; round <= rounds; round++) {
    const from = performance.now()
    for (const { row, sides } of results)
      for (const side of round % 2 === 0 ? sides.toReversed() : sides)
        side.trials.push(await trialOf(side, row, trialSeconds))
    const roundMs = performance.now() - from
    printStatus(`Round ${round} of ${results.length} rows took ${(roundMs / 1000).toFixed(1)} s.`)
  }
  return results
}

/** All kinds of request run before any row settles, because a new kind makes V8 discard code that it has optimized. */
async function warmUp(results: readonly Result[], { warmUpOperations, trialSeconds }: Schedule): Promise<void> {
  for (const { row, sides } of results) {
    printStatus(`Warming up ${row.name}.`)
    for (const side of sides) {
      const isLight = row.callers < Math.max(...row.scenario.callers)
      const operations = warmUpOperations * (isLight ? LIGHT_WARM_UP_SHARE : side.store.pids.length)
      noteFailures(side, await side.store.run(row, WARM_UP_SECONDS_MAX, operations))
    }
  }
  printStatus('Waiting until the cost of each row has settled.')
  for (const { row, sides } of results)
    for (const side of sides)
      await warmUntilSteady(async () => (await trialOf(side, row, trialSeconds)).cpuMicroseconds)
}

/** A trial of one caller has so few operations that the work left over from a busy trial would multiply their cost. */
async function untilIdle({ pids }: Store): Promise<void> {
  for (let waitedMs = 0; waitedMs < IDLE_WAIT_MS_MAX; waitedMs += SETTLE_MS) {
    const cpuBefore = threadCpuSeconds(pids)
    await delay(SETTLE_MS)
    const cpuMs = 1000 * (threadCpuSeconds(pids) - cpuBefore)
    if (cpuMs < IDLE_CORE_SHARE * SETTLE_MS) return
  }
}

async function trialOf(side: Side, row: Row, trialSeconds = row.scenario.trialSeconds): Promise<Trial> {
  const { store } = side
  const traffic = async (): Promise<Traffic> => (row.name in MEASURED_TRAFFIC && (await store.traffic?.())) || UNCOUNTED
  await untilIdle(store)
  const before = await traffic()
  const cpuBefore = threadCpuSeconds(store.pids)
  const callsBefore = writeCalls(store.pids)
  const run = await store.run(row, trialSeconds)
  await delay(SETTLE_MS)
  const cpu = threadCpuSeconds(store.pids) - cpuBefore
  const calls = writeCalls(store.pids) - callsBefore
  const after = await traffic()
  noteFailures(side, run)
  const { operations, seconds, p50Ms, p99Ms } = run
  return {
    cpuMicroseconds: (cpu * 1e6) / operations,
    writeCalls: calls / operations,
    perSecond: operations / seconds,
    p50Ms,
    p99Ms,
    clientBytes: (after.clientBytes - before.clientBytes) / operations,
    peerBytes: (after.peerBytes - before.peerBytes) / operations,
  }
}

function noteFailures({ store, failures }: Side, { failed, firstFailure }: RunResult): void {
  if (failed > 0) failures.push(`${failed} operations FAILED on ${store.name}, first ${firstFailure}`)
}

/**
 * Runs the row once more under each profiler, so that neither distorts the other or the measured rounds. Writes a
 * profile of each node to a file whose name begins with `prefix`, and returns their summaries.
 */
export async function profile(store: Store, row: Row, prefix: string): Promise<string> {
  const { nodes = [] } = store
  mkdirSync(dirname(prefix), { recursive: true })
  let summaries = ''
  for (const kind of ['cpuprofile', 'heapprofile'] as const) {
    const files = nodes.map(({ name }) => `${prefix}-${name}.${kind}`)
    await Promise.all(nodes.map((node) => node.ask({ start: kind } satisfies Question)))
    const { operations } = await store.run(row, PROFILE_SECONDS)
    await Promise.all(nodes.map((node, at) => node.ask({ stop: kind, file: files[at] ?? '' } satisfies Question)))
    summaries += `${prefix}-*.${kind}\n${summaryOf(files, { top: PROFILE_LINES, operations })}`
  }
  return summaries
}
