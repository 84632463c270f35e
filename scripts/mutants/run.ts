// `npm run mutants`: searches for a seed that catches each mutant, beginning with the one that caught it last. The run
// fails if a mutant is not caught, or if a seed fails without its mutant.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DEFAULT_RUNS } from '../../test/partitions/schedule.ts'
import { testSeed } from '../ci/seed.ts'
import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { inParallel } from '../support/worker-pool.ts'
import { type Attempt, attemptPool } from './attempt.ts'
import { MUTANTS } from './list.ts'
import type { Mutant } from './mutant.ts'
import { PARTITION_MUTANTS, propertyFor } from './partitions.ts'
import { Search, type Verdict } from './search.ts'
import { mutantNamed, NAMED_MUTANTS, shareOf } from './selection.ts'

/** With `--from`, limits on the simulated time until a mutant is caught: for each, and for the median of all. */
const MINUTES_MAX = 30
const MEDIAN_MINUTES_MAX = 5
const USAGE = `npm run mutants [-- [--partitions] [--share N] [--record] [--from SEED] [--seeds COUNT] [--jobs N] NAME…]

  --partitions   use the partition properties, by default on the mutants that they must catch; a seed is then the
                 number of a schedule of npm run test:partitions
  --share N      run about one N-th of the mutants: always the same, unless QUORATE_TEST_SEED chooses others
  --record       save each catching seed in scripts/mutants, so that later runs try it first
  --from SEED    ignore the saved seeds and search from this one; a catch must then take at most ${MINUTES_MAX} simulated
                 minutes, and the median of all mutants at most ${MEDIAN_MINUTES_MAX}
  --seeds COUNT  the most seeds to search for each mutant (default 300; with --partitions ${DEFAULT_RUNS}, as many as
                 npm run test:partitions plays)
  --jobs N       parallel processes (default 2)

mutants: ${NAMED_MUTANTS.map(({ name }) => name).join(', ')}`

const { values: flags, positionals: names } = readArguments(
  {
    allowPositionals: true,
    options: {
      partitions: { type: 'boolean' },
      share: { type: 'string', default: '1' },
      record: { type: 'boolean' },
      from: { type: 'string' },
      seeds: { type: 'string' },
      jobs: { type: 'string', default: '2' },
    },
  },
  USAGE,
)
const from = wholeNumber('from', flags.from ?? '1', flags.partitions ? 1 : 0, USAGE)
const count = wholeNumber('seeds', flags.seeds ?? String(flags.partitions ? DEFAULT_RUNS : 300), 1, USAGE)
const range = Array.from({ length: count }, (_, index) => from + index)
const jobs = wholeNumber('jobs', flags.jobs, 1, USAGE)
const shares = wholeNumber('share', flags.share, 1, USAGE)
const seedsFile = join(import.meta.dirname, flags.partitions ? 'partition-seeds.json' : 'seeds.json')
const all = flags.partitions ? PARTITION_MUTANTS.map((name) => mutantNamed(name, USAGE)) : MUTANTS
const named = names.length === 0 ? all : names.map((name) => mutantNamed(name, USAGE))
if (shares > named.length) refuse(`--share takes at most the number of mutants, ${named.length}`, USAGE)
const mutants = shareOf(named, shares, testSeed())
if (mutants.length === 0) refuse(`no mutant falls into this share; give --share a number below ${shares}`, USAGE)

await using unmutated = attemptPool({ jobs })
/** Whether each seed passes without a mutant. Many mutants are caught by the same seed. */
const controls = new Map<string, Promise<boolean>>()
const verdicts: Verdict[] = []
/** The mutants that were caught only by another seed than their saved one. */
const stale: string[] = []
const searches = mutants.map(searchFor)
// Each mutant gets one job, because most are caught before a second worker would have warmed up. Jobs that run out of
// mutants go through the list again, and so join the searches that are still open.
const rounds = Array.from({ length: jobs }, () => searches)
await inParallel(jobs, rounds.flat().values(), (search) => search.work())
const controlsPass = (await Promise.all(controls.values())).every(Boolean)
if (!controlsPass) console.log('a seed fails without its mutant')
if (stale.length > 0 && !flags.record && flags.from === undefined)
  console.log(`--record would save later runs the search for: ${stale.join(' ')}`)
process.exitCode = summarize() && controlsPass ? 0 : 1

function searchFor(mutant: Mutant): Search {
  const saved = flags.from === undefined ? savedSeeds()[mutant.name] : undefined
  return new Search(mutant, {
    seeds: saved === undefined ? range : [...new Set([saved, ...range])],
    property: flags.partitions ? propertyFor(mutant.name) : undefined,
    passesUnmutated,
    onVerdict: (verdict) => {
      verdicts.push(verdict)
      console.log(`${verdicts.length}/${mutants.length} ${mutant.name} (${mutant.guarantee}): ${verdict.text}`)
      if (verdict.seed !== null && verdict.seed !== saved) stale.push(mutant.name)
      if (flags.record && verdict.seed !== null) saveSeed(mutant, verdict.seed)
    },
  })
}

function passesUnmutated(task: Attempt): Promise<boolean> {
  const key = `${task.property ?? task.workload} ${task.seed}`
  const passes = controls.get(key) ?? unmutated.run(task).then(({ violations }) => violations.length === 0)
  controls.set(key, passes)
  return passes
}

function savedSeeds(): Readonly<Record<string, number>> {
  return JSON.parse(readFileSync(seedsFile, 'utf8')) as Record<string, number>
}

/** Writes the names in the order of the list, and drops those that have left it. */
function saveSeed(mutant: Mutant, seed: number): void {
  const listed = NAMED_MUTANTS.map(({ name }) => name)
  writeFileSync(seedsFile, `${JSON.stringify({ ...savedSeeds(), [mutant.name]: seed }, listed, 2)}\n`)
}

/** Prints the totals, and returns whether all mutants were caught in time. */
function summarize(): boolean {
  const caught = verdicts.filter(({ seed }) => seed !== null)
  const minutes = caught.map(({ simulatedMinutes }) => simulatedMinutes).sort((a, b) => a - b)
  const median = minutes[minutes.length >> 1] ?? 0
  const catcher = flags.partitions ? 'its property' : 'a guarantee that it breaks'
  const longest = minutes.at(-1) ?? 0
  console.log(
    `${caught.length} of ${mutants.length} caught, each by ${catcher}; simulated minutes: median ${median.toFixed(1)}, maximum ${longest.toFixed(1)}`,
  )
  const isMedianLate = mutants.length === MUTANTS.length && median > MEDIAN_MINUTES_MAX
  const isLate = flags.from !== undefined && (longest > MINUTES_MAX || isMedianLate)
  if (isLate) console.log(`caught too late: the limits are ${MEDIAN_MINUTES_MAX} and ${MINUTES_MAX} minutes`)
  return caught.length === mutants.length && !isLate
}
