// Each rule of retries and conditional writes is needed: a history that passes with the rule fails without it.

import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { CALL_NAMES } from '../../../scripts/explore/one-key/calls.ts'
import { HISTORIES } from '../../../scripts/explore/one-key/histories.ts'
import { titleOf } from '../../../scripts/explore/one-key/setup.ts'
import { OneKeyStepper } from '../../../scripts/explore/one-key/stepper.ts'
import { ONE_KEY_MUTANTS } from '../../../scripts/mutants/one-key.ts'
import { type Ended, runScript } from '../../simulator/run-script.ts'
import { IS_RELEASE } from '../../suites.ts'

/** The search for a longer history takes minutes. */
const SEARCHED_STEPS_MAX = 4

function explore(...args: readonly (string | number)[]): Promise<Ended> {
  return runScript('scripts/explore/run.ts', 'one-key', '--walks', '0', ...args.map(String))
}

describe.for(Object.entries(HISTORIES))('the history of %s', ([name, { setup, rule, steps }]) => {
  const mutant = ['--mutant', name, ...titleOf(setup).split(' ')]

  test('breaks no rule', async () => {
    // A step that the rule makes impossible is skipped, such as the next call of a client that still waits.
    const end = await new OneKeyStepper(setup, { calls: [], callsMax: 0, faultsMax: 0 }).replay(steps)
    expect(end).not.toHaveProperty('rule')
    expect(end.steps.length).toBeGreaterThanOrEqual(steps.length - 1)
  })

  test(`breaks rule ${rule} with the mutant`, async () => {
    const { status, stdout, stderr } = await explore(
      ...mutant,
      '--steps',
      0,
      ...steps.flatMap((step) => ['--first', step]),
    )
    expect({ status, stderr }).toEqual({ status: 1, stderr: '' })
    expect(stdout).toContain(`${steps.length}. ${steps.at(-1)}\nrule ${rule} is broken`)
  })

  if (IS_RELEASE && steps.length <= SEARCHED_STEPS_MAX)
    test('is as short as the one that the search finds with its calls', async () => {
      const kinds = CALL_NAMES.filter((call) => steps.some((step) => step.includes(` calls ${call} `)))
      const { stdout } = await explore(...mutant, '--kinds', kinds.join(), '--steps', steps.length, '--faults', 2)
      expect(stdout).toMatch(new RegExp(`\n  ${steps.length}\\. .+\nrule \\d is broken`))
    })
})

test('the README gives a reason for each rule that has no history', () => {
  const [, reasons = ''] = readFileSync('scripts/explore/one-key/README.md', 'utf8').split('## Rules without a history')
  const explained = [...reasons.matchAll(/^\| `([a-z-]+)` \|/gm)].map(([, name]) => name)
  expect(new Set(explained)).toEqual(
    new Set(ONE_KEY_MUTANTS.map(({ name }) => name)).difference(new Set(Object.keys(HISTORIES))),
  )
})

test('--trace shows what the clients get and the replicas hold', async () => {
  const first = ['A calls create through a', 'the answer of a is lost'].flatMap((step) => ['--first', step])
  const { stdout } = await explore(
    '--mode',
    'lww',
    '--n',
    3,
    '--start',
    'absent',
    '--addresses',
    'one',
    '--trace',
    ...first,
  )
  expect(stdout).toMatch(/call 1 gets connection-failed \(unknown\)\n.+ hold v1 \/ v1 \/ v1\n[^]+call 1 ends as strict/)
})

test.for([
  [['--n', '4'], '--n takes 3, 2'],
  [['--first', 'A retries through a'], '"A retries through a" is not a step'],
] as const)('%s is a usage error', async ([args, message]) => {
  expect(await explore(...args)).toMatchObject({ status: 2, stderr: expect.stringContaining(message) as unknown })
})
