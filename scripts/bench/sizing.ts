// The sizing benchmark: measures the storage and rebuild costs of `quorate plan-capacity` and prints them beside the
// built-in values. It measures CPU time instead of elapsed time, so that other work on the machine affects it
// less.

import { tmpdir } from 'node:os'
import { type Cost, MEASURED } from '../../src/tools/capacity/measured.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { figure } from './parts/figures.ts'
import { machineLine, markdown, megabytes } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'
import { costOf, type Total } from './sizing/costs.ts'
import { keptOf, memoryOf } from './sizing/holding.ts'
import { estimatedRebuild, rebuildOf } from './sizing/rebuild.ts'

const PARTS = 'holding,refill'
const USAGE = `npm run bench -- sizing [--scale 1] [--rounds 3] [--only ${PARTS}] [--dir DIRECTORY]`
const { values: flags } = readArguments(
  {
    options: {
      /** A multiplier for the numbers of records. */
      scale: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '3' },
      only: { type: 'string', default: PARTS },
      dir: { type: 'string', default: tmpdir() },
    },
  },
  USAGE,
)
const SMALL = { valueBytes: 100, inMemory: 300_000, onDisk: 60_000 }
const LARGE = { valueBytes: 8192, inMemory: 20_000, onDisk: 10_000 }
const SIZES = [SMALL, LARGE] as const

const scale = wholeNumber('scale', flags.scale, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const parts = flags.only.split(',')

await inSession(async (session) => {
  process.stdout.write(`${machineLine()}\nValues of ${SMALL.valueBytes} and ${LARGE.valueBytes} bytes.\n`)
  if (parts.includes('holding')) await holding(session)
  if (parts.includes('refill')) await refill(session)
})

async function holding(session: Session): Promise<void> {
  const memory = costOf(
    await memoryOf(SMALL.inMemory * scale, SMALL.valueBytes),
    await memoryOf(LARGE.inMemory * scale, LARGE.valueBytes),
  )
  const small = await keptOf(session.folder(flags.dir), SMALL.onDisk * scale, SMALL.valueBytes, rounds)
  const large = await keptOf(session.folder(flags.dir), LARGE.onDisk * scale, LARGE.valueBytes, rounds)
  // Take the disk factors from the large values only. With few small values the WAL is larger than the data, so the
  // ratios would be meaningless.
  printCosts([
    rowOf('Memory per record, bytes', MEASURED.memory.each, [memory.each]),
    rowOf('Memory per byte', MEASURED.memory.perByte, [memory.perByte]),
    rowOf('Peak size of the data directory per byte', MEASURED.diskFactor, [large.diskFactor]),
    rowOf('Disk writes per byte', MEASURED.diskWriteFactor, [large.diskWriteFactor]),
    ...cpuRowsOf('Startup', MEASURED.restart, small.restarts, large.restarts),
  ])
}

async function refill(session: Session): Promise<void> {
  const sizes = SIZES.map(({ onDisk, valueBytes }) => ({ keys: onDisk * scale, valueBytes }))
  const rebuild = await rebuildOf(session, sizes, rounds)
  const [small = [], large = []] = rebuild.totals
  printCosts(cpuRowsOf('Rebuild', MEASURED.rebuild, small, large))
  const { bytes, seconds, writesPerSecond } = rebuild
  const { calm, busy } = estimatedRebuild(rebuild, MEASURED)
  const lines = [
    `A wiped node rebuilt ${megabytes(bytes)} MB in ${figure(seconds)} s, under ${writesPerSecond} writes per second.`,
    `The planner estimates ${calm.toFixed(0)} s, and up to ${busy.toFixed(0)} s on busy machines.`,
  ]
  process.stdout.write(`\n${lines.join('\n')}\n`)
}

function cpuRowsOf(work: string, builtIn: Cost, small: readonly Total[], large: readonly Total[]): string[][] {
  const costs = small.map((total, round) => costOf(total, large[round] as Total))
  const microseconds = costs.map(({ each }) => 1e6 * each)
  const nanoseconds = costs.map(({ perByte }) => 1e9 * perByte)
  return [
    rowOf(`${work}, CPU µs per record`, 1e6 * builtIn.each, microseconds),
    rowOf(`${work}, CPU ns per byte`, 1e9 * builtIn.perByte, nanoseconds),
  ]
}

function rowOf(name: string, builtIn: number, measured: readonly number[]): string[] {
  return [name, figure([builtIn]), figure(measured), figure(measured.map((value) => value / builtIn))]
}

function printCosts(rows: readonly string[][]): void {
  process.stdout.write(`\n${markdown(['Cost', 'Built in', 'Measured', 'Ratio'], rows)}\n`)
}
