// Measures one operation on several stores, which take turns, so that a slow period of the machine affects them alike.
//
// A write causes work after its reply: the third replica, rewrites, checkpoints and anti-entropy. A store's CPU time is
// therefore counted without gaps, from its first round until it is quiet after its last, also while the others run.

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { RunResult } from '../parts/driver.ts'
import { median } from '../parts/metrics.ts'
import { cpuSeconds } from '../parts/proc.ts'
import { summaryOf } from '../parts/profiles.ts'
import type { Question } from './probe.ts'
import type { Operation } from './rows.ts'
import type { Store } from './store.ts'

export interface Schedule {
  readonly rounds: number
  /** The length of a round. */
  readonly seconds: number
  readonly warmUpSeconds: number
}

/** Costs are those of all server processes for one operation that succeeded. NaN stands for a cost that is not known. */
export interface Figures {
  readonly cpuMicroseconds: number
  readonly heapBytes: number
  readonly clientBytes: number
  readonly peerBytes: number
  readonly perSecond: number
  /** The median over the rounds. */
  readonly p99Ms: number
  /** Includes the warm-up. */
  readonly failed: number
  readonly firstFailure: string | null
}

/** A store is quiet once it uses less than this share of a core during one poll. */
const QUIET_SHARE = 0.15
const QUIET_POLL_MS = 250
const QUIET_POLLS_MAX = 20
const PROFILE_LINES = 40

export async function measure(
  stores: readonly Store[],
  operation: Operation,
  isPaced: boolean,
  { rounds, seconds, warmUpSeconds }: Schedule,
): Promise<Figures[]> {
  const entries = []
  for (const store of stores) {
    const warmUp = [await store.run(operation, warmUpSeconds)]
    if (isPaced) warmUp.push(await store.run(operation, seconds))
    entries.push({ store, warmUp, rate: isPaced ? rateOf(warmUp.slice(1)) / 2 : undefined, runs: [] as RunResult[] })
  }
  await Promise.all(stores.map(untilQuiet))
  const before = await Promise.all(stores.map(countersOf))
  for (let round = 0; round < rounds; round++)
    for (const { store, rate, runs } of entries) runs.push(await store.run(operation, seconds, rate))
  await Promise.all(stores.map(untilQuiet))
  const after = await Promise.all(stores.map(countersOf))

  return entries.map(({ warmUp, runs }, at) => {
    const each = (counter: keyof Counters): number =>
      ((after[at] as Counters)[counter] - (before[at] as Counters)[counter]) / sumOf(runs, 'operations')
    const all = [...warmUp, ...runs]
    return {
      cpuMicroseconds: each('cpuSeconds') * 1e6,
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

type Counters = Readonly<Record<'cpuSeconds' | 'heapBytes' | 'clientBytes' | 'peerBytes', number>>

async function countersOf(store: Store): Promise<Counters> {
  const peerBytes = await store.peerBytes()
  const heaps = await Promise.all(store.nodes.map(async (node) => Number(await node.ask({}))))
  const heapBytes = heaps.length === 0 ? Number.NaN : heaps.reduce((sum, bytes) => sum + bytes)
  return { cpuSeconds: cpuSeconds(store.pids), heapBytes, clientBytes: store.clientBytes(), peerBytes }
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
