// `npm run test:partitions`: runs random schedules of operations, partitions, crashes and restarts under random
// settings. If a checker finds a violation, fast-check shrinks the schedule, which is printed with its replay command.

import fc from 'fast-check'
import { readArguments, refuse, wholeNumber } from '../../scripts/command-line.ts'
import { applyMutant, MUTANT_FLAGS } from '../../scripts/mutants/mutant.ts'
import { mutantNamed } from '../../scripts/mutants/selection.ts'
import { useCompileCache } from '../../src/tools/cli/runtime.ts'
import type { Schedule } from './schedules.ts'

const USAGE = `npm run test:partitions [-- [--seed N] [--runs N] [--path PATH] [--mutant NAME]]

  --seed N       the seed that determines the schedules (default 1)
  --runs N       the number of schedules (default 250)
  --path PATH    with --seed: replay one shrunk schedule, by the path that a failure prints
  --mutant NAME  run with this deliberate bug (npm run mutants -- --help lists them)`

const { values } = readArguments(
  {
    options: {
      seed: { type: 'string' },
      runs: { type: 'string' },
      path: { type: 'string' },
      mutant: { type: 'string' },
    },
  },
  USAGE,
)
const { path } = values
const seed = wholeNumber('seed', values.seed ?? '1', 0, USAGE)
const runs = wholeNumber('runs', values.runs ?? '250', 1, USAGE)
if (path !== undefined) {
  if (!/^\d{1,7}(:\d{1,7})*$/.test(path)) refuse(`--path takes a path like 3:0:12 (got "${path}")`, USAGE)
  if (values.seed === undefined) refuse('--path needs --seed', USAGE)
  if (values.runs !== undefined) refuse('--runs does not go with --path', USAGE)
}
// npm keeps the options that come before `--` for itself, and the run would silently use the defaults.
for (const name of ['seed', 'runs'])
  if (process.env[`npm_config_${name}`]) refuse(`npm took --${name} for itself; put -- before the options`, USAGE)

useCompileCache()
// A mutant applies only to modules that load after it.
if (values.mutant !== undefined) applyMutant(mutantNamed(values.mutant, USAGE))
const { run, scenarioOf, schedule } = await import('./schedules.ts')

let isShrinking = false
const keepsGuarantees = fc.asyncProperty(schedule, async (given) => {
  const [violation] = (await run(given)).violations
  if (violation && !isShrinking && path === undefined) {
    isShrinking = true
    print(`a schedule of ${given.steps.length} steps violates ${violation.guarantee}; shrinking it`)
  }
  return violation === undefined
})

print(`seed ${seed}: ${path === undefined ? `running ${runs} schedules` : `replaying ${path}`}`)
const { counterexample, counterexamplePath, numRuns } = await fc.check(
  keepsGuarantees,
  path === undefined ? { seed, numRuns: runs } : replayOf(path),
)
if (counterexample === null) print(`seed ${seed}: ${numRuns} schedules passed, no violation`)
else {
  const options = [...MUTANT_FLAGS, '--seed', seed, '--path', path ?? counterexamplePath]
  print(`FAILED; the shrunk schedule:\n\n${await scenarioOf(counterexample[0])}\n`)
  print(`replay: npm run test:partitions -- ${options.join(' ')}`)
  process.exitCode = 1
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

/** Parameters that run only the schedule at this path. */
function replayOf(path: string): fc.Parameters<[Schedule]> {
  try {
    // A property that always fails yields the schedule without running it.
    const failing = fc.property(schedule, () => false)
    const { counterexample } = fc.check(failing, { seed, path, endOnFailure: true })
    if (counterexample) return { examples: [counterexample], numRuns: 1, endOnFailure: true }
  } catch {
    // fast-check throws if the path ends before its last step.
  }
  return refuse(`seed ${seed} has no schedule at --path ${path}`, USAGE)
}
