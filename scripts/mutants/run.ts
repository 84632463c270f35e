// `npm run mutants [-- --from SEED] [name…]`: applies one mutant at a time to a copy of the sources and runs the
// simulator's ordinary seeds until a checker reports a violation. Then it runs the unmodified sources on the same
// seeds.
//
// The run fails if a mutant survives, is caught too late or only by an unrelated guarantee, or if the unmodified
// sources violate one.

import { resolve } from 'node:path'
import Table from 'cli-table3'
import type { SeedResult } from '../../src/simulator/run.ts'
import { planOf } from '../../src/simulator/full-plan.ts'
import type { Violation } from '../../src/simulator/violation.ts'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { inMutant, NoLongerFits, type RunScript } from './copy.ts'
import { type Mutant, MUTANTS } from './list.ts'
import { flagsOf, type Workload } from '../../src/simulator/workloads.ts'

const USAGE = `npm run mutants [-- [--from SEED] [--seeds COUNT] [--jobs N] [--no-clean] NAME…]

  --from SEED    the first seed that is run (default 1)
  --seeds COUNT  the most seeds for each mutant (default 300)
  --jobs N       parallel processes (default 2)
  --no-clean     do not run the unmodified sources on the same seeds

mutants: ${MUTANTS.map(({ name }) => name).join(', ')}`
/** Limits on the simulated time until a mutant is caught: for each mutant, and for the median of a full run. */
const MINUTES_MAX = 30
const MEDIAN_MINUTES_MAX = 5
const root = resolve(import.meta.dirname, '../..')

interface Verdict {
  readonly mutant: Mutant
  /** The guarantees violated in the first failing seed; empty if the mutant survived. */
  readonly caught: readonly string[]
  readonly seed: number | null
  /** Simulated time from the start of the first seed to the violation. */
  readonly simulatedMinutes: number
  /** Why it could not be run. */
  readonly problem: string | null
}

/** Some seeds did not run, so the results prove nothing. */
class NotAllRan extends Error {}

const { values: flags, positionals: names } = readArguments(
  {
    allowPositionals: true,
    options: {
      from: { type: 'string', default: '1' },
      seeds: { type: 'string', default: '300' },
      jobs: { type: 'string', default: '2' },
      'no-clean': { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const from = wholeNumber('from', flags.from, 0, USAGE)
const last = from + wholeNumber('seeds', flags.seeds, 1, USAGE) - 1
const jobs = wholeNumber('jobs', flags.jobs, 1, USAGE)
const unknown = names.filter((name) => !MUTANTS.some((mutant) => mutant.name === name))
if (unknown.length > 0) refuse(`no such mutant: ${unknown.join(', ')}`, USAGE)
process.exitCode = await main(MUTANTS.filter(({ name }) => names.length === 0 || names.includes(name)))

async function main(mutants: readonly Mutant[]): Promise<number> {
  const verdicts = await judgeAll(mutants)
  const table = new Table({
    head: ['mutant', 'breaks', 'caught by', 'simulated min', 'seed'],
    style: { head: [], border: [], compact: true },
  })
  for (const { mutant, caught, simulatedMinutes, seed, problem } of verdicts)
    table.push([
      mutant.name,
      mutant.guarantee,
      problem ?? (caught.join(', ') || 'NOT CAUGHT'),
      simulatedMinutes.toFixed(1),
      seed ?? '',
    ])
  const good = verdicts.filter(isGood)
  const minutes = good.map(({ simulatedMinutes }) => simulatedMinutes).sort((a, b) => a - b)
  const median = minutes[minutes.length >> 1] ?? Number.NaN
  process.stdout.write(
    `${table.toString()}\n${good.length} of ${verdicts.length} caught within ${MINUTES_MAX} minutes, each by a guarantee that it breaks; simulated minutes: median ${median.toFixed(1)}, maximum ${(minutes.at(-1) ?? Number.NaN).toFixed(1)}\n`,
  )
  const isSoon = names.length > 0 || median <= MEDIAN_MINUTES_MAX
  if (!isSoon) process.stdout.write(`the median is above ${MEDIAN_MINUTES_MAX} minutes\n`)
  let isClean = true
  for (const workload of flags['no-clean'] ? [] : new Set(mutants.map(workloadOf))) {
    const seeds = verdicts.filter(({ mutant }) => workloadOf(mutant) === workload).map(({ seed }) => seed ?? from)
    if (!(await unmodifiedSourcesPass(Math.max(...seeds), workload))) isClean = false
  }
  return good.length === verdicts.length && isSoon && isClean ? 0 : 1
}

/** Runs mutants in parallel, one process each: most are caught before a second worker would have warmed up. */
async function judgeAll(mutants: readonly Mutant[]): Promise<Verdict[]> {
  const verdicts: Verdict[] = []
  const waiting = mutants.entries()
  let judged = 0
  const work = async (): Promise<void> => {
    for (const [place, mutant] of waiting) {
      const verdict = await judge(mutant, Math.ceil(jobs / mutants.length))
      verdicts[place] = verdict
      process.stderr.write(`${++judged}/${mutants.length} ${mutant.name}: ${outcomeOf(verdict)}\n`)
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  return verdicts
}

function guaranteesOf(mutant: Mutant): string[] {
  return mutant.guarantee.split(', ')
}

/** G19 and G20 are checked by workloads of their own. */
function workloadOf(mutant: Mutant): Workload {
  const broken = guaranteesOf(mutant)
  return broken.includes('G19') ? 'atomic' : broken.includes('G20') ? 'data-types' : 'ordinary'
}

function isGood({ mutant, caught, problem, simulatedMinutes }: Verdict): boolean {
  const isRight = caught.some((guarantee) => guaranteesOf(mutant).includes(guarantee))
  return problem === null && isRight && simulatedMinutes <= MINUTES_MAX
}

function outcomeOf({ seed, caught, problem }: Verdict): string {
  return problem ?? (seed === null ? 'NOT CAUGHT' : `${caught.join(', ')} in seed ${seed}`)
}

async function judge(mutant: Mutant, workers: number): Promise<Verdict> {
  const none = { mutant, caught: [], seed: null, simulatedMinutes: 0, problem: null }
  try {
    const broken = guaranteesOf(mutant)
    const results = await inMutant(root, mutant, (run) => resultsOf(run, last, broken, workers, workloadOf(mutant)))
    const first = (result: SeedResult): Violation | undefined =>
      result.violations.find(({ guarantee }) => broken.includes(guarantee))
    const bad = results.find(first)
    const before = results.filter(({ seed }) => bad === undefined || seed < bad.seed)
    const simulatedMs = before.reduce((sum, result) => sum + result.simulatedMs, (bad && first(bad)?.at) ?? 0)
    const caught = [...new Set(bad?.violations.map(({ guarantee }) => guarantee))]
    return { ...none, caught, seed: bad?.seed ?? null, simulatedMinutes: simulatedMs / 60_000 }
  } catch (error) {
    if (error instanceof NoLongerFits || error instanceof NotAllRan) return { ...none, problem: error.message }
    throw error
  }
}

/**
 * Runs seeds in order until one violates one of `guarantees`. Rejects with `NotAllRan` if an earlier seed has no
 * result.
 */
async function resultsOf(
  run: RunScript,
  through: number,
  guarantees: readonly string[],
  workers: number,
  workload: Workload,
): Promise<SeedResult[]> {
  const stop = guarantees.length === 0 ? [] : ['--stop-at', guarantees.join(',')]
  // Only seeds with followers check G22 and G23.
  const needsFollowers = guarantees.includes('G22') || guarantees.includes('G23')
  const seeds = Array.from({ length: through - from + 1 }, (_, at) => from + at)
  const count = seeds.filter((seed) => !needsFollowers || planOf(seed).followers !== null).length
  const selection = [...flagsOf(workload), ...(needsFollowers ? ['--followers'] : [])]
  const args = ['--seeds', `${from}..${through}`, '--jobs', String(workers), ...stop, '--json', ...selection]
  const { child, status } = run('scripts/simulate.ts', args, 'pipe')
  let output = ''
  child.stdout?.on('data', (bytes: Buffer) => (output += bytes.toString()))
  const ended = await status
  const lines = output.split('\n').filter((text) => text.startsWith('{'))
  // The output comes from our own simulator, so it needs no validation.
  const results = lines.map((text) => JSON.parse(text) as SeedResult).sort((a, b) => a.seed - b.seed)
  const isStopped = results.some(({ violations }) => violations.some(({ guarantee }) => guarantees.includes(guarantee)))
  if (!isStopped && results.length < count)
    throw new NotAllRan(`${results.length} of ${count} seeds ran; it ended with status ${ended}`)
  return results
}

async function unmodifiedSourcesPass(through: number, workload: Workload): Promise<boolean> {
  const results = await inMutant(root, null, (run) => resultsOf(run, through, [], jobs, workload))
  const bad = results.filter(({ violations }) => violations.length > 0)
  process.stdout.write(
    `the unmodified sources on ${workload} seeds ${from}..${through}: ${bad.length === 0 ? 'no violation' : `VIOLATIONS in seed ${bad.map(({ seed }) => seed).join(', ')}`}\n`,
  )
  return bad.length === 0
}
