// `npm run simulate -- --seed N`: runs one seed in this process. `--trace` prints its events, `--shrink` prints the
// shortest scenario found that still violates the guarantee, and `--html FILE` draws that scenario or the whole seed.

import { writeFileSync } from 'node:fs'
import { counted } from '../../src/tools/command/text.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { drawPicture, type HistoryEvent } from '../simulator/reports/picture.ts'
import { Report } from '../simulator/reports/report.ts'
import type { SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import { type RunOptions, runSeed, type SeedResult } from '../../src/simulator/run.ts'
import { type Ending, Shrinker, type Scenario } from '../simulator/shrink.ts'
import { type Message, Wiretap } from '../simulator/reports/wiretap.ts'
import { type Workload, WORKLOADS } from '../simulator/workloads.ts'
import type { Actions, World } from '../../src/simulator/world.ts'
import { commandOf } from './many-seeds.ts'

/** The maximum length of a printed line. */
const WIDTH = 160

/**
 * The events to print: client requests and responses, faults, starts and crashes, violations, and nodes' warnings and
 * errors.
 */
const REPORTED =
  /^(c\d+|fault|VIOLATION|all faults|enlarge|crash|fatal|start|serving|net cut|net heal|\S+ warn|\S+ error) /

/** Resolves with the exit status. */
export async function traceSeed(seed: number, trace: boolean, all: boolean, workload: Workload): Promise<number> {
  const print = (at: number, what: string): void => void process.stdout.write(`${at.toFixed(2).padStart(10)} ${what}\n`)
  const wiretap = new Wiretap(({ from, to, sentAt, cameAt, kind, text }) => {
    if (kind !== 'other') print(cameAt, `${from} → ${to} ${text} (sent ${(cameAt - sentAt).toFixed(1)} ms ago)`)
  })
  const runOptions: RunOptions = {
    onEvent: (at, event) => {
      if (all || !isDetail(event)) print(at, event)
    },
    onWorld: ({ cluster }) => (cluster.network.onDelivered = (delivery) => wiretap.capture(delivery)),
  }
  const result = await WORKLOADS[workload](seed, trace || all ? runOptions : {})
  process.stdout.write(new Report([result], commandOf(workload)).text)
  process.stdout.write(`seed ${seed}: ${result.hash}\n`)
  return result.violations.length > 0 ? 1 : 0
}

export interface ShrinkParams {
  /** Null selects the first guarantee that is violated. */
  readonly guarantee: string | null
  readonly triesMax: number
  /** The file for the diagram, or null. */
  readonly html: string | null
}

/** Resolves with the exit status: 1 if there was a violation, and otherwise 0. */
export async function shrinkSeed(seed: number, { guarantee, triesMax, html }: ShrinkParams): Promise<number> {
  const plan = planOf(seed)
  const whole = await runSeed(seed, { plan })
  const first = whole.violations.find((violation) => guarantee === null || violation.guarantee === guarantee)
  if (!first) {
    process.stdout.write(`seed ${seed}: ${guarantee === null ? 'no violation' : `${guarantee} is not violated`}\n`)
    return 0
  }
  const name = first.guarantee
  process.stdout.write(`seed ${seed}: ${name} violated at ${first.at.toFixed(1)} ms: ${first.what}\n`)
  const scenario: Scenario = {
    plan,
    leftOut: { faults: new Set(), operations: new Set() },
    activeUntilMs: whole.activeMs,
  }
  const ending = await endingOf(scenario, name)
  if (ending.violation === null) {
    process.stdout.write('cannot shrink: the violation does not recur when the run is stopped at a fixed time\n')
    return 1
  }
  const shrinker = new Shrinker(scenario, ending, {
    play: (shorter) => endingOf(shorter, name),
    triesMax,
    onProgress: (tries, { faults, operations }) => {
      if (!process.stderr.isTTY) return
      process.stderr.write(
        `\r\x1b[K${counted(tries, 'scenario')} tried; ${counted(faults.size, 'fault')}, ${counted(operations.size, 'operation')} left `,
      )
    },
  })
  const shortest = await shrinker.shrink()
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K')
  const { plan: left, leftOut, activeUntilMs } = shortest
  const reported = await report(seed, { plan: left, leftOut, activeUntilMs, stopAt: name })
  const { faults, operations } = reported.done
  const violation = reported.result.violations.find((one) => one.guarantee === name)
  const summary = [
    `after ${shrinker.tries} ${shrinker.tries === 1 ? 'try' : 'tries'}: ${counted(left.nodes, 'node')}, ${counted(left.partitions, 'partition')}, ${counted(faults.size, 'fault')}, ${counted(operations.size, 'operation')}`,
    ...settingsOf(left),
  ]
  const end = `${violation?.guarantee ?? 'nothing'}: ${violation?.what ?? ''}`
  process.stdout.write(`${[...summary, '', ...reported.events.map(lineOf), '', end].join('\n')}\n`)
  if (html !== null) draw(html, `Seed ${seed}: ${end}`, summary, reported)
  return 1
}

/** Draws the whole seed. Resolves with the exit status. */
export async function drawSeed(seed: number, html: string): Promise<number> {
  const plan = planOf(seed)
  const reported = await report(seed, { plan })
  const { violations, hash } = reported.result
  const found = violations.map(({ guarantee, at, what }) => `${guarantee} violated at ${at.toFixed(1)} ms: ${what}`)
  process.stdout.write(`seed ${seed}: ${hash}\n${found.length === 0 ? 'no violation' : found.join('\n')}\n`)
  draw(html, `Seed ${seed}`, [...settingsOf(plan), ...found], reported)
  return found.length > 0 ? 1 : 0
}

export interface SeedReport {
  readonly result: SeedResult
  readonly done: Actions
  /** Nodes in the order of their first start, including joining nodes and clones. */
  readonly nodes: readonly string[]
  readonly events: readonly HistoryEvent[]
  readonly messages: readonly Message[]
}

export async function report(seed: number, options: RunOptions): Promise<SeedReport> {
  const nodes: string[] = []
  const events: HistoryEvent[] = []
  const messages: Message[] = []
  const wiretap = new Wiretap((message) => messages.push(message))
  /** The events of cluster formation, which are omitted because every scenario begins with them. */
  const formation = new Set<string>()
  const worlds: World[] = []
  const result = await runSeed(seed, {
    ...options,
    onEvent: (at, text) => {
      const [, joiningNode] = /^start (\S+)#1$/.exec(text) ?? []
      if (joiningNode !== undefined) nodes.push(joiningNode)
      if (REPORTED.test(text) && !formation.has(text)) events.push({ at, text })
    },
    onWorld: (world) => {
      const { hosts, network } = world.cluster
      for (const { name } of hosts) formation.add(`start ${name}#1`).add(`serving ${name}#1`)
      network.onDelivered = (delivery) => wiretap.capture(delivery)
      worlds.push(world)
    },
  })
  return { result, done: (worlds[0] as World).begun, nodes, events, messages }
}

async function endingOf({ plan, leftOut, activeUntilMs }: Scenario, guarantee: string): Promise<Ending> {
  const worlds: World[] = []
  const onWorld = (world: World): void => void worlds.push(world)
  const result = await runSeed(plan.seed, { plan, leftOut, activeUntilMs, stopAt: guarantee, onWorld })
  const violation = result.violations.find((one) => one.guarantee === guarantee) ?? null
  return { violation, done: (worlds[0] as World).begun }
}

function settingsOf({ buckets }: SeedPlan): string[] {
  return buckets.map(
    ({ name, settings: { n, r, w, conflict, durability } }) =>
      `bucket ${name}: n=${n} r=${r} w=${w} ${conflict} ${durability}`,
  )
}

/** Whether the event is low-level network or disk I/O. */
export function isDetail(event: string): boolean {
  return /^(net (?!cut|heal)|\S+ disk )/.test(event)
}

function lineOf({ at, text }: HistoryEvent): string {
  const line = `${at.toFixed(1).padStart(9)} ${text}`
  return line.length > WIDTH ? `${line.slice(0, WIDTH - 1)}…` : line
}

function draw(file: string, title: string, summary: readonly string[], { nodes, events, messages }: SeedReport): void {
  writeFileSync(file, drawPicture({ title, summary, nodes, events, messages }))
  process.stdout.write(`drawn: ${file}\n`)
}
