// `npm run test:partitions`: checks the properties in the simulator, and stops at the first that fails.

import { readArguments, refuse, wholeNumber } from '../../scripts/support/command-line.ts'
import { applyMutant } from '../../scripts/mutants/mutant.ts'
import { mutantNamed } from '../../scripts/mutants/selection.ts'
import { useCompileCache } from '../../src/tools/cli/startup/runtime.ts'
import { PROPERTIES, type Property } from './properties.ts'
import { DEFAULT_RUNS } from './schedule.ts'

const USAGE = `npm run test:partitions [-- [--property NAME] [--seed N] [--runs N] [--path PATH] [--mutant NAME]]

  --property NAME  check only this property
  --seed N         the seed that determines the schedules (default 1)
  --runs N         the number of schedules for each property (default ${DEFAULT_RUNS})
  --path PATH      with --seed: replay one shrunk schedule, by the path that a failure prints; without --property, it
                   is a schedule of "guarantees"
  --mutant NAME    run with this deliberate bug (npm run mutants -- --help lists them)

properties:
${PROPERTIES.map(({ name, statement }) => `  ${name.padEnd(17)}${statement}`).join('\n')}`

const { values } = readArguments(
  {
    options: {
      property: { type: 'string' },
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
const runs = wholeNumber('runs', values.runs ?? String(DEFAULT_RUNS), 1, USAGE)
if (path !== undefined) {
  if (!/^\d{1,7}(:\d{1,7})*$/.test(path)) refuse(`--path takes a path like 3:0:12 (got "${path}")`, USAGE)
  if (values.seed === undefined) refuse('--path needs --seed', USAGE)
  if (values.runs !== undefined) refuse('--runs does not go with --path', USAGE)
}
const chosen = values.property ?? (path === undefined ? undefined : 'guarantees')
const properties = PROPERTIES.filter(({ name }) => chosen === undefined || name === chosen)
if (properties.length === 0) refuse(`there is no property "${chosen}"`, USAGE)
// npm keeps the options that come before `--` for itself, and the run would silently use the defaults.
for (const name of ['property', 'seed', 'runs'])
  if (process.env[`npm_config_${name}`]) refuse(`npm took --${name} for itself; put -- before the options`, USAGE)

useCompileCache()
// A mutant applies only to modules that load after it.
if (values.mutant !== undefined) applyMutant(mutantNamed(values.mutant, USAGE))
const { checkProperty, replay, scheduleAt } = await import('./check.ts')

for (const property of properties) {
  print(`${property.name}: ${property.statement}`)
  const { passed, report } = await verdictOn(property)
  print(`${report}\n`)
  if (passed) continue
  process.exitCode = 1
  break
}
if (!process.exitCode) print(`seed ${seed}: passed`)

async function verdictOn(property: Property): ReturnType<typeof replay> {
  if (path !== undefined) {
    const schedule =
      (await scheduleAt(property, seed, path)) ?? refuse(`seed ${seed} has no schedule at --path ${path}`, USAGE)
    return replay(property, schedule, seed, path)
  }
  return checkProperty(property, {
    seed,
    runs,
    onShrinking: ({ steps }) => print(`shrinking a schedule of ${steps.length} steps`),
  })
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
