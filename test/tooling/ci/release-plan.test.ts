// The steps of the release check leave nothing out, and those that would disturb each other never run at once.

import { globSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'
import { releaseSteps } from '../../../scripts/ci/release/plan.ts'
import { nextStep } from '../../../scripts/ci/release/schedule.ts'
import type { Step } from '../../../scripts/ci/release/step.ts'
import { MUTANTS } from '../../../scripts/mutants/list.ts'
import { SCENARIOS } from '../../../scripts/torture/scenarios.ts'
import { SHORT_TORTURE_SUITES } from '../../suites.ts'

const STEPS = releaseSteps(7)
const TWO_CORES = 3

const stepsOf = (kind: string): Step[] => STEPS.filter(({ name }) => name.startsWith(`${kind}-`))
const named = (wanted: string): Step => STEPS.find(({ name }) => name === wanted) as Step

test('each test file runs once, except for the short forms of the scenarios', () => {
  const files = stepsOf('suites').flatMap(({ command }) => command.slice(command.indexOf('files') + 1))
  const all = globSync('test/**/*.test.ts', { cwd: PROJECT, exclude: SHORT_TORTURE_SUITES })
  expect(files.sort()).toEqual(all.sort())
})

test('each mutant runs once', () => {
  const names = stepsOf('mutants').flatMap(({ command }) => command.slice(command.indexOf('--jobs') + 2))
  expect(names.sort()).toEqual(MUTANTS.map(({ name }) => name).sort())
})

test('each scenario runs in its long form with the seed of the run, and may skip nothing', () => {
  const commands = stepsOf('torture').map(({ command }) => command.slice(3).join(' '))
  expect(commands.sort()).toEqual([...SCENARIOS.keys()].map((name) => `${name} --seed 7 --bundle --no-skips`).sort())
})

test('the names of steps differ and can name files', () => {
  expect(new Set(STEPS.map(({ name }) => name)).size).toBe(STEPS.length)
  for (const { name } of STEPS) expect(name).toMatch(/^[a-z\d-]+$/)
})

test.for([
  ['torture-elastic', [], true],
  ['torture-elastic', ['torture-hostile'], false],
  ['torture-hostile', ['torture-overload'], false],
  ['torture-reachability', ['torture-kill', 'torture-members'], true],
  ['torture-steps', ['torture-kill', 'torture-members'], false],
  ['torture-pause', ['torture-kill', 'torture-members'], false],
  ['torture-power', ['torture-reachability'], false],
  ['torture-kill', ['suites-seeds'], false],
  ['mutants-1', ['suites-seeds', 'checks'], true],
] as const)('on two cores, whether %s may start beside %j is %s', ([name, running, mayStart]) => {
  expect(nextStep([named(name)], running.map(named), TWO_CORES) !== undefined).toBe(mayStart)
})
