// `npm run explore` finds each of its mutants, and compares the tables with the code of the latest release.

import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { MEMBERSHIP_MUTANTS } from '../../../scripts/mutants/membership.ts'
import { whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { withCompileCache } from '../../simulator/run-script.ts'
import { IS_RELEASE } from '../../suites.ts'

const TIMEOUT_MS = 240_000
const hasRelease = whyUnavailable(releaseOf().commit) === null

function explore(...args: string[]) {
  const command = ['scripts/explore/run.ts', ...args]
  return spawnSync(process.execPath, command, { env: withCompileCache(), encoding: 'utf8', timeout: TIMEOUT_MS })
}

test.for(MEMBERSHIP_MUTANTS.slice(0, IS_RELEASE ? undefined : 1))(
  '$name breaks rule $rule',
  ({ name, rule, search }, { skip }) => {
    skip(rule === 6 && !hasRelease, 'the latest release is not in git')
    const narrow = ['--rules', String(rule), '--walks', '0', '--disks', '0']
    const { status, stdout, stderr } = explore('--mutant', name, ...narrow, ...search)
    expect({ status, stderr }).toEqual({ status: 1, stderr: '' })
    expect(stdout).toMatch(new RegExp(`\n  1\\. [^]*\nrule ${rule} is broken: .+\n$`))
  },
)

if (IS_RELEASE)
  test('a random walk finds a mutant beyond the exhaustive depth, and its steps can be replayed', () => {
    const setup = ['--members', '4', '--w', 'one', '--rules', '1', '--steps', '1', '--commands', '24']
    const mutant = ['--mutant', 'cutover-needs-no-handover']
    const found = explore(...setup, ...mutant, '--walks', '2000')
    expect(found.stdout).toMatch(/steps at random\n[^]*rule 1 is broken/)
    const steps = [...found.stdout.matchAll(/^ +\d+\. (.+)$/gm)].flatMap(([, step]) => ['--first', step!])
    expect(explore(...setup, ...mutant, '--walks', '0', ...steps).stdout).toContain('rule 1 is broken')
  })

if (IS_RELEASE)
  test.skipIf(!hasRelease)('the latest release derives the same ring from every table', () => {
    const { status, stdout } = explore(
      '--members',
      '3',
      '--w',
      'quorum',
      '--steps',
      '3',
      '--commands',
      '3',
      '--walks',
      '10',
    )
    expect({ status, last: stdout.trim().split('\n').at(-1) }).toEqual({ status: 0, last: 'no rule is broken' })
  })

test.for([
  [['--members', '7'], '--members takes numbers from 3 to 6'],
  [['--members', '3', '--rules', '1', '--first', 'z dies'], '"z dies" is not a step'],
] as const)('%s is a usage error', ([args, message]) => {
  const { status, stderr } = explore(...args)
  expect({ status, stderr }).toEqual({ status: 2, stderr: expect.stringContaining(message) as unknown })
})
