// The entry point of `npm run torture`. Runs the chosen scenarios against real processes and prints their results. The
// exit status is 0 only if no guarantee was violated.

import { randomInt } from 'node:crypto'
import { counted } from '../../src/tools/command/text.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { type Row, sloppyRate, tableOf } from './report.ts'
import type { Scenario } from './scenario.ts'
import { atomic } from './scenarios/atomic.ts'
import { checkpoints } from './scenarios/checkpoints.ts'
import { disk } from './scenarios/disk.ts'
import { elastic } from './scenarios/elastic.ts'
import { hostile } from './scenarios/hostile.ts'
import { identity } from './scenarios/identity.ts'
import { kill } from './scenarios/kill.ts'
import { listing } from './scenarios/listing.ts'
import { members } from './scenarios/members.ts'
import { overload } from './scenarios/overload.ts'
import { partition } from './scenarios/partition.ts'
import { pause } from './scenarios/pause.ts'
import { power, powerWithoutFsync } from './scenarios/power.ts'
import { reachability } from './scenarios/reachability.ts'
import { steps } from './scenarios/steps.ts'
import { transactions } from './scenarios/transactions.ts'
import { upgrade, upgradeNoSecret } from './scenarios/upgrade.ts'
import { wipe } from './scenarios/wipe.ts'
import { Verdict } from './verdict.ts'

interface Entry {
  readonly scenario: Scenario
  readonly seconds: number
  /** The default number of faults of each kind, or 0 if the scenario does not count faults. */
  readonly cycles: number
  readonly shortCycles?: number
}

const SCENARIOS: ReadonlyMap<string, Entry> = new Map([
  ['kill', { scenario: kill, seconds: 0, cycles: 200, shortCycles: 5 }],
  ['partition', { scenario: partition, seconds: 0, cycles: 60, shortCycles: 3 }],
  ['pause', { scenario: pause, seconds: 0, cycles: 40, shortCycles: 3 }],
  ['reachability', { scenario: reachability, seconds: 0, cycles: 10, shortCycles: 2 }],
  ['disk', { scenario: disk, seconds: 0, cycles: 10 }],
  ['identity', { scenario: identity, seconds: 0, cycles: 5 }],
  ['members', { scenario: members, seconds: 0, cycles: 10, shortCycles: 1 }],
  ['elastic', { scenario: elastic, seconds: 0, cycles: 0 }],
  ['steps', { scenario: steps, seconds: 0, cycles: 1, shortCycles: 4 }],
  ['checkpoints', { scenario: checkpoints, seconds: 0, cycles: 30, shortCycles: 4 }],
  ['wipe', { scenario: wipe, seconds: 30, cycles: 0 }],
  ['atomic', { scenario: atomic, seconds: 0, cycles: 30, shortCycles: 2 }],
  ['transactions', { scenario: transactions, seconds: 0, cycles: 20 }],
  ['listing', { scenario: listing, seconds: 0, cycles: 0 }],
  ['hostile', { scenario: hostile, seconds: 0, cycles: 0 }],
  ['overload', { scenario: overload, seconds: 60, cycles: 0 }],
  ['upgrade', { scenario: upgrade, seconds: 60, cycles: 0 }],
  ['upgrade-no-secret', { scenario: upgradeNoSecret, seconds: 60, cycles: 0 }],
  ['power', { scenario: power, seconds: 0, cycles: 50 }],
])

const describeCounts = (): string =>
  [...SCENARIOS].flatMap(([name, { cycles }]) => (cycles > 0 ? [`${name} ${cycles}`] : [])).join(', ')

const USAGE = `torture [scenario…] [--cycles N] [--seconds N] [--short] [--seed N] [--without-fsync] [--from VERSION]

  scenario         ${[...SCENARIOS.keys()].join(', ')}, or all (the default)
  --cycles N       faults of each kind, for scenarios that count faults (defaults: ${describeCounts()})
  --seconds N      duration of timed scenarios; those that count faults use it instead of their default count
  --short          run each scenario for a few seconds
  --without-fsync  in the power scenario, only check that a build without fsync is caught
  --from VERSION   in the upgrade scenarios, the recorded release to start from (default: the latest)
  --seed N         repeat the random choices of the run that printed this seed
`

const { values, positionals } = readArguments(
  {
    allowPositionals: true,
    options: {
      cycles: { type: 'string' },
      seconds: { type: 'string' },
      short: { type: 'boolean', default: false },
      'without-fsync': { type: 'boolean', default: false },
      from: { type: 'string' },
      seed: { type: 'string' },
    },
  },
  USAGE,
)
const wantedCycles = values.cycles === undefined ? null : wholeNumber('cycles', values.cycles, 1, USAGE)
const wanted = values.seconds === undefined ? null : wholeNumber('seconds', values.seconds, 0, USAGE)
const seed = values.seed === undefined ? randomInt(2 ** 31) : wholeNumber('seed', values.seed, 0, USAGE)

const names = positionals.length === 0 || positionals[0] === 'all' ? [...SCENARIOS.keys()] : positionals
const unknown = names.filter((name) => !SCENARIOS.has(name))
if (unknown.length > 0) {
  console.error(`unknown scenario ${unknown.join(', ')}; choose from: ${[...SCENARIOS.keys()].join(', ')}, all`)
  process.exit(2)
}
// Exiting closes the IPC channels, which makes the nodes exit too.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

let violated = 0
const rows: Row[] = []
for (const name of names) {
  const entry = SCENARIOS.get(name)
  if (entry === undefined) continue
  const startedAt = performance.now()
  const secondsSoFar = (): number => (performance.now() - startedAt) / 1000
  const printStatus = (line: string): void => console.log(`${secondsSoFar().toFixed(1).padStart(6)} s  ${line}`)
  console.log(`── ${name}, --seed ${seed}`)
  try {
    const seconds = wanted ?? (values.short ? 0 : entry.seconds)
    const usual = wanted !== null ? 0 : values.short ? (entry.shortCycles ?? 1) : entry.cycles
    const cycles = entry.cycles === 0 ? 0 : (wantedCycles ?? usual)
    const random = new SeededRandom(seed).fork(name)
    const scenario = values['without-fsync'] && name === 'power' ? powerWithoutFsync : entry.scenario
    const verdict = new Verdict()
    await scenario({ seconds, cycles, short: values.short, from: values.from, random, verdict, printStatus })
    for (const [metric, value] of Object.entries(verdict.metrics)) console.log(`  ${metric}: ${value}`)
    if (verdict.sloppy.sent > 0)
      console.log(`  sloppy puts on coordinators that could reach W nodes: ${sloppyRate(verdict)}`)
    for (const [what, why] of Object.entries(verdict.skipped)) console.log(`  skipped ${what}: ${why}`)
    for (const violation of verdict.violations) console.log(`  VIOLATED ${violation}`)
    violated += verdict.violated
    rows.push({ name, verdict, seconds: secondsSoFar() })
    printStatus(
      verdict.violated === 0 ? `${name}: nothing violated` : `${name}: ${counted(verdict.violated, 'violation')}`,
    )
  } catch (error) {
    violated++
    rows.push({ name, verdict: error instanceof Error ? error.message : String(error), seconds: secondsSoFar() })
    printStatus(`${name}: aborted: ${error instanceof Error ? error.stack : String(error)}`)
  }
}
console.log(tableOf(rows))
// Exit explicitly, because an aborted scenario may have left clients running.
process.exit(violated === 0 ? 0 : 1)
