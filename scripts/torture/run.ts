// The entry point of `npm run torture`. Runs the chosen scenarios against real processes and prints their results. The
// exit status is 0 only if no guarantee was violated. A missed latency is printed, but does not change it.

import { randomInt } from 'node:crypto'
import { counted } from '../../src/tools/command/text.ts'
import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import { startNodesFromBundle } from '../harness/bundled-command.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { latencySectionOf, type Row, sloppyRate, tableOf } from './report.ts'
import { powerWithoutFsync } from './scenarios/power.ts'
import { SCENARIOS } from './scenarios.ts'
import { Verdict } from './verdict.ts'

const describeCounts = (): string =>
  [...SCENARIOS].flatMap(([name, { cycles }]) => (cycles > 0 ? [`${name} ${cycles}`] : [])).join(', ')

const USAGE = `torture [scenario…] [--cycles N] [--seconds N] [--short] [--seed N] [--without-fsync]
        [--share N] [--bundle] [--no-skips] [--memory-bytes-max SIZE]

  scenario         ${[...SCENARIOS.keys()].join(', ')}, or all (the default)
  --cycles N       faults of each kind, for scenarios that count faults (defaults: ${describeCounts()})
  --seconds N      duration of timed scenarios; those that count faults use it instead of their default count
  --short          run each scenario for a few seconds
  --share N        inject one N-th of the default number of faults, and try one N-th of the crash points
  --without-fsync  in the power scenario, only check that a build without fsync is caught
  --seed N         repeat the random choices of the run that printed this seed
  --bundle         start the nodes from a bundle of the sources, which takes a third of the CPU time
  --no-skips       fail a scenario that skips a part because this machine lacks something
  --memory-bytes-max SIZE
                   in the ageing scenario, the memory budget of each node, such as 300MB
`

const { values, positionals } = readArguments(
  {
    allowPositionals: true,
    options: {
      cycles: { type: 'string' },
      seconds: { type: 'string' },
      short: { type: 'boolean', default: false },
      'without-fsync': { type: 'boolean', default: false },
      share: { type: 'string', default: '1' },
      'memory-bytes-max': { type: 'string' },
      seed: { type: 'string' },
      bundle: { type: 'boolean', default: false },
      'no-skips': { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const wantedCycles = values.cycles === undefined ? null : wholeNumber('cycles', values.cycles, 1, USAGE)
const wanted = values.seconds === undefined ? null : wholeNumber('seconds', values.seconds, 0, USAGE)
const share = wholeNumber('share', values.share, 1, USAGE)
const seed = values.seed === undefined ? randomInt(2 ** 31) : wholeNumber('seed', values.seed, 0, USAGE)

const names = positionals.length === 0 || positionals[0] === 'all' ? [...SCENARIOS.keys()] : positionals
const unknown = names.filter((name) => !SCENARIOS.has(name))
if (unknown.length > 0) {
  console.error(`unknown scenario ${unknown.join(', ')}; choose from: ${[...SCENARIOS.keys()].join(', ')}, all`)
  process.exit(2)
}
// Exiting closes the IPC channels, which makes the nodes exit too.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
if (values.bundle) process.once('exit', await startNodesFromBundle())

let violated = 0
const rows: Row[] = []
for (const name of names) {
  const entry = SCENARIOS.get(name)
  if (entry === undefined) continue
  const startedAt = performance.now()
  const secondsSoFar = (): number => (performance.now() - startedAt) / 1000
  const printStatus = (line: string): void => console.log(`${secondsSoFar().toFixed(1).padStart(6)} s  ${line}`)
  console.log(`── ${name}, --seed ${seed}`)
  const verdict = new Verdict()
  try {
    const seconds = wanted ?? (values.short ? 0 : entry.seconds)
    const planned = values.short ? (entry.shortCycles ?? 1) : Math.ceil(entry.cycles / share)
    const usual = wanted === null ? planned : 0
    const cycles = entry.cycles === 0 ? 0 : (wantedCycles ?? usual)
    const random = new SeededRandom(seed).fork(name)
    const scenario = values['without-fsync'] && name === 'power' ? powerWithoutFsync : entry.scenario
    const { short, 'memory-bytes-max': memoryBytesMax } = values
    await scenario({ seconds, cycles, share, short, memoryBytesMax, random, verdict, printStatus })
    if (values['no-skips']) {
      for (const what of Object.keys(verdict.skipped)) verdict.violate(`this run may not skip ${what}`)
    }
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
    const abortedBy = error instanceof Error ? error.message : String(error)
    rows.push({ name, verdict, abortedBy, seconds: secondsSoFar() })
    for (const violation of verdict.violations) console.log(`  VIOLATED ${violation}`)
    printStatus(`${name}: aborted: ${error instanceof Error ? error.stack : String(error)}`)
  }
}
console.log(tableOf(rows))
console.log(latencySectionOf(rows))
// Exit explicitly, because an aborted scenario may have left clients running.
process.exit(violated === 0 ? 0 : 1)
