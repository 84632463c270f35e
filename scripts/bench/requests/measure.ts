// Measures one operation on several stores, which take turns, so that a slow period of the machine affects them alike.
//
// A cost is the median over the rounds, which leaves out work that comes in bursts: checkpoints, and the passes of
// anti-entropy and tombstone GC. A second figure counts all CPU time from the first round until the store is idle after
// the last, including the time between its rounds. It reveals deferred work, provided that the run spans a whole period
// of those passes.

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { RunResult } from '../../harness/load/driver.ts'
import { cpuSeconds } from '../../harness/proc.ts'
import { median } from '../../harness/statistics.ts'
import { summaryOf } from '../parts/profiles.ts'
import type { Question } from './probe.ts'
import type { Operation } from './rows.ts'
import type { Store } from './store.ts'

export interface Schedule {
  readonly rounds: number
  /** The length of a round. */
  readonly seconds: number
  /** V8 optimizes a function by the number of its calls, so the warm-up is counted in operations. */
  readonly warmUpOperations: number
}

/** Costs are those of all server processes for one operation that succeeded. NaN stands for a cost that is not known. */
export interface Figures {
  readonly cpuMicroseconds: number
  readonly cpuMicrosecondsByRound: readonly number[]
  /** The mean with all background work. The other costs, and the latency, are medians over the rounds. */
  readonly totalCpuMicroseconds: number
  readonly heapBytes: number
  readonly clientBytes: number
  readonly peerBytes: number
  readonly perSecond: number
  readonly p99Ms: number
  /** Includes the warm-up. */
  readonly failed: number
  readonly firstFailure: string | null
}

/** A store is quiet once it uses less than this share of a core during one poll. */
const QUIET_SHARE = 0.15
const QUIET_POLL_MS = 250
const QUIET_POLLS_MAX = 20
/** Ends the warm-up of a slow operation. */
const WARM_UP_SECONDS_MAX = 20
const PROFILE_LINES = 40

export async function measure(
  stores: readonly Store[],
  operation: Operation,
  isPaced: boolean,
  { rounds, seconds, warmUpOperations }: Schedule,
): Promise<Figures[]> {
  const entries = stores.map((store) => ({ store, warmUp: [] as RunResult[], runs: [] as MeasuredRound[] }))
  for (let second = 0; second < WARM_UP_SECONDS_MAX; second++) {
    for (const { store, warmUp } of entries)
      if (second === 0 || store.served(operation) < warmUpOperations) warmUp.push(await store.run(operation, 1))
  }
  await Promise.all(stores.map(untilQuiet))
  const cpuBefore = stores.map(({ pids }) => cpuSeconds(pids))
  for (let round = 0; round < rounds; round++) {
    for (const { store, warmUp, runs } of entries) {
      const ratePerSecond = isPaced ? rateOf(warmUp.slice(-1)) / 2 : undefined
      runs.push(await roundOf(store, () => store.run(operation, seconds, ratePerSecond)))
    }
  }
  await Promise.all(stores.map(untilQuiet))

  return entries.map(({ store, warmUp, runs }, at) => {
    const each = (cost: Exclude<keyof MeasuredRound, keyof RunResult>): number =>
      median(runs.map((run) => run[cost] / run.operations))
    const all = [...warmUp, ...runs]
    return {
      cpuMicroseconds: each('cpuSeconds') * 1e6,
      cpuMicrosecondsByRound: runs.map((run) => (run.cpuSeconds * 1e6) / run.operations),
      totalCpuMicroseconds: ((cpuSeconds(store.pids) - (cpuBefore[at] ?? 0)) * 1e6) / sumOf(runs, 'operations'),
      heapBytes: each('heapBytes'),
      clientBytes: each('clientBytes'),
      peerBytes: each('peerBytes'),
      perSecond: rateOf(runs),
      p99Ms: median(runs.map(({ p99Ms }) => p99Ms)),
      failed: sumOf(all, 'failed'),
      firstFailure: all.find(({ failed }) => failed > 0)?.firstFailure ?? null,
    }
  })
}

/**
 * Runs the operation once more under each profiler, so that neither distorts the other or the measured rounds. Writes a
 * profile of each node to a file whose name begins with `prefix`, and returns their summaries.
 */
export async function profile(store: Store, operation: Operation, seconds: number, prefix: string): Promise<string> {
  mkdirSync(dirname(prefix), { recursive: true })
  let summaries = ''
  for (const kind of ['cpuprofile', 'heapprofile'] as const) {
    const files = store.nodes.map(({ name }) => `${prefix}-${name}.${kind}`)
    await Promise.all(store.nodes.map((node) => node.ask({ start: kind } satisfies Question)))
    const { operations } = await store.run(operation, seconds)
    await Promise.all(store.nodes.map((node, at) => node.ask({ stop: kind, file: files[at] ?? '' } satisfies Question)))
    summaries += `${prefix}-*.${kind}\n${summaryOf(files, { top: PROFILE_LINES, operations })}`
  }
  return summaries
}

type MeasuredRound = RunResult & Readonly<Record<'cpuSeconds' | 'heapBytes' | 'clientBytes' | 'peerBytes', number>>

/** The readings are nested so that none includes the cost of taking another. */
async function roundOf(store: Store, run: () => Promise<RunResult>): Promise<MeasuredRound> {
  const [peer, heap, client] = [await store.peerBytes(), await heapBytesOf(store), store.clientBytes()]
  const cpu = cpuSeconds(store.pids)
  return {
    ...(await run()),
    cpuSeconds: cpuSeconds(store.pids) - cpu,
    clientBytes: store.clientBytes() - client,
    heapBytes: (await heapBytesOf(store)) - heap,
    peerBytes: (await store.peerBytes()) - peer,
  }
}

async function heapBytesOf({ nodes }: Store): Promise<number> {
  const allocated = await Promise.all(nodes.map(async (node) => Number(await node.ask({}))))
  return nodes.length === 0 ? Number.NaN : allocated.reduce((sum, bytes) => sum + bytes)
}

async function untilQuiet({ pids }: Store): Promise<void> {
  for (let poll = 0; poll < QUIET_POLLS_MAX; poll++) {
    const before = cpuSeconds(pids)
    await delay(QUIET_POLL_MS)
    if ((cpuSeconds(pids) - before) * 1000 < QUIET_SHARE * QUIET_POLL_MS) return
  }
}

function sumOf(runs: readonly RunResult[], field: 'operations' | 'failed' | 'seconds'): number {
  return runs.reduce((sum, run) => sum + run[field], 0)
}

function rateOf(runs: readonly RunResult[]): number {
  return sumOf(runs, 'operations') / sumOf(runs, 'seconds')
}
