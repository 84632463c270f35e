// `npm run mutants`: searches for a seed that catches each mutant, or runs the test that is named for it. The run
// fails if a mutant is not caught, or if a seed fails without its mutant.

import { DEFAULT_RUNS } from '../../test/partitions/schedule.ts'
import { testSeed } from '../ci/seed.ts'
import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { inParallel } from '../support/worker-pool.ts'
import { type Attempt, attemptPool } from './attempt.ts'
import { MUTANTS } from './list.ts'
import type { Mutant } from './mutant.ts'
import { NAMED_TESTS, runNamedTest } from './named-tests.ts'
import { PARTITION_MUTANTS, propertyFor } from './partitions.ts'
import { Search, type Verdict } from './search.ts'
import { mutantNamed, NAMED_MUTANTS, shareOf } from './selection.ts'

/** With `--from`, limits on the simulated time until a mutant is caught: for each, and for the median of all. */
const MINUTES_MAX = 30
const MEDIAN_MINUTES_MAX = 5
const USAGE = `npm run mutants [-- [--partitions] [--share N] [--from SEED] [--seeds COUNT] [--jobs N] NAME…]

  --partitions   use the partition properties, by default on the mutants that they must catch; a seed is then the
                 number of a schedule of npm run test:partitions
  --share N      run about one N-th of the mutants: always the same, unless QUORATE_TEST_SEED chooses others
  --from SEED    search from this seed, also for mutants that have a named test; a catch must then take at most
                 ${MINUTES_MAX} simulated minutes, and the median of all mutants at most ${MEDIAN_MINUTES_MAX}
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
      from: { type: 'string' },
      seeds: { type: 'string' },
      jobs: { type: 'string', default: '2' },
    },
  },
  USAGE,
)
const from = wholeNumber('from', flags.from ?? '1', flags.partitions ? 1 : 0, USAGE)
const count = wholeNumber('seeds', flags.seeds ?? String(flags.partitions ? DEFAULT_RUNS : 300), 1, USAGE)
const seeds = Array.from({ length: count }, (_, index) => from + index)
const jobs = wholeNumber('jobs', flags.jobs, 1, USAGE)
const shares = wholeNumber('share', flags.share, 1, USAGE)
const all = flags.partitions ? PARTITION_MUTANTS.map((name) => mutantNamed(name, USAGE)) : MUTANTS
const named = names.length === 0 ? all : names.map((name) => mutantNamed(name, USAGE))
if (shares > named.length) refuse(`--share takes at most the number of mutants, ${named.length}`, USAGE)
const mutants = shareOf(named, shares, testSeed())
if (mutants.length === 0) refuse(`no mutant falls into this share; give --share a number below ${shares}`, USAGE)

await using unmutated = attemptPool({ jobs })
/** Whether each seed passes without a mutant. Many mutants are caught by the same seed. */
const controls = new Map<string, Promise<boolean>>()
const verdicts: Verdict[] = []
const jobsOfMutants = mutants.map(jobFor)
// Each mutant gets one job, because most are caught before a second worker would have warmed up. Jobs that run out of
// mutants go through the list again, and so join the searches that are still open.
const rounds = Array.from({ length: jobs }, () => jobsOfMutants)
await inParallel(jobs, rounds.flat().values(), (job) => job())
const controlsPass = (await Promise.all(controls.values())).every(Boolean)
if (!controlsPass) console.log('a seed fails without its mutant')
process.exitCode = summarize() && controlsPass ? 0 : 1

function jobFor(mutant: Mutant): () => Promise<void> {
  const onVerdict = (verdict: Verdict): void => {
    verdicts.push(verdict)
    console.log(`${verdicts.length}/${mutants.length} ${mutant.name} (${mutant.guarantee}): ${verdict.text}`)
  }
  const file = flags.partitions || flags.from !== undefined ? undefined : NAMED_TESTS[mutant.name]
  if (file !== undefined) {
    let hasRun = false
    return async () => {
      if (hasRun) return
      hasRun = true
      onVerdict(await runNamedTest(mutant, file))
    }
  }
  const property = flags.partitions ? propertyFor(mutant.name) : undefined
  const search = new Search(mutant, { seeds, property, passesUnmutated, onVerdict })
  return () => search.work()
}

function passesUnmutated(task: Attempt): Promise<boolean> {
  const key = `${task.property ?? task.workload} ${task.seed}`
  const passes = controls.get(key) ?? unmutated.run(task).then(({ violations }) => violations.length === 0)
  controls.set(key, passes)
  return passes
}

/** Prints the totals, and returns whether all mutants were caught in time. */
function summarize(): boolean {
  const caught = verdicts.filter(({ isCaught }) => isCaught)
  const minutes = caught.map(({ simulatedMinutes }) => simulatedMinutes).sort((a, b) => a - b)
  const median = minutes[minutes.length >> 1] ?? 0
  const catcher = flags.partitions ? 'its property' : 'a guarantee that it breaks or by its named test'
  const longest = minutes.at(-1) ?? 0
  console.log(
    `${caught.length} of ${mutants.length} caught, each by ${catcher}; simulated minutes: median ${median.toFixed(1)}, maximum ${longest.toFixed(1)}`,
  )
  const isMedianLate = mutants.length === MUTANTS.length && median > MEDIAN_MINUTES_MAX
  const isLate = flags.from !== undefined && (longest > MINUTES_MAX || isMedianLate)
  if (isLate) console.log(`caught too late: the limits are ${MEDIAN_MINUTES_MAX} and ${MINUTES_MAX} minutes`)
  return caught.length === mutants.length && !isLate
}
