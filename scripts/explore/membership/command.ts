// `npm run explore` without a subject: tries every short sequence of membership commands and failures, and then long
// random ones. It prints one that breaks a rule. README.md has the rules.
//
// The search is imported only after the options are read, because a mutant applies only to modules that load later.

import { testSeed } from '../../ci/seed.ts'
import { readArguments, refuse, wholeNumber } from '../../support/command-line.ts'
import { MEMBERSHIP_MUTANTS } from '../../mutants/membership.ts'
import { applyMutant } from '../../mutants/mutant.ts'
import { releaseOf } from '../../release/releases.ts'

const USAGE = `npm run explore [-- OPTIONS]

Explores membership. For retries and conditional writes, see npm run explore -- one-key --help

  --members LIST  the sizes of the cluster, from 3 to 6 (default 3,4,5,6)
  --steps N       the depth of the exhaustive search (default 4)
  --commands N    how many of its steps may be commands (default 2)
  --walks N       how many random walks follow that search (default 50)
  --walk-steps N  the length of a walk, with any number of commands (default 24)
  --seed N        the seed of the first walk (default 1)
  --share N       take the last step from one N-th of the states, and one N-th of the walks; QUORATE_TEST_SEED chooses which
  --disks N       how many disks a sequence may lose, one after another (default 1)
  --w LIST        the bucket's w at the start (default quorum,one)
  --first STEP    begin every sequence with this step, as it is printed; repeat it for several
  --rules LIST    the rules to check (default 1,2,3,4,5,6,7); rule 6 takes the latest release from git
  --mutant NAME   run with this deliberate bug: ${MEMBERSHIP_MUTANTS.map(({ name }) => name).join(', ')}`

const { values: flags } = readArguments(
  {
    options: {
      members: { type: 'string', default: '3,4,5,6' },
      steps: { type: 'string', default: '4' },
      commands: { type: 'string', default: '2' },
      walks: { type: 'string', default: '50' },
      'walk-steps': { type: 'string', default: '24' },
      seed: { type: 'string', default: '1' },
      share: { type: 'string', default: '1' },
      disks: { type: 'string', default: '1' },
      w: { type: 'string', default: 'quorum,one' },
      first: { type: 'string', multiple: true, default: [] },
      rules: { type: 'string', default: '1,2,3,4,5,6,7' },
      mutant: { type: 'string' },
    },
  },
  USAGE,
)
if (flags.mutant !== undefined)
  applyMutant(
    MEMBERSHIP_MUTANTS.find(({ name }) => name === flags.mutant) ??
      refuse(`there is no mutant "${flags.mutant}"`, USAGE),
  )
const { comparisonWith } = await import('./released.ts')
const { MembershipStepper } = await import('./stepper.ts')
const { explore } = await import('../report.ts')

const sizes = numbersIn('members', flags.members, 3, 6)
const rules = numbersIn('rules', flags.rules, 1, 7)
const quorums = flags.w
  .split(',')
  .map((w) => (w === 'quorum' || w === 'one' ? w : refuse('--w takes quorum and one', USAGE)))
const shares = wholeNumber('share', flags.share, 1, USAGE)
const share = testSeed() % shares
const search = {
  isInShare: (index: number) => index % shares === share,
  first: flags.first,
  stepsMax: wholeNumber('steps', flags.steps, 1, USAGE),
}
const walks = {
  ...search,
  stepsMax: wholeNumber('walk-steps', flags['walk-steps'], 1, USAGE),
  walks: wholeNumber('walks', flags.walks, 0, USAGE),
  seed: wholeNumber('seed', flags.seed, 0, USAGE),
}
const options = {
  commandsMax: wholeNumber('commands', flags.commands, 0, USAGE),
  rules,
  checkTable: rules.includes(6) ? await comparisonWith(releaseOf().commit) : () => {},
}
const disks = wholeNumber('disks', flags.disks, 0, USAGE)
const setups = sizes.flatMap((members) => quorums.map((w) => ({ members, w, disks }) as const))
const explorations = setups.values().map((setup) => ({
  title: `${setup.members} members, w=${setup.w}`,
  searching: new MembershipStepper(setup, options),
  walking: new MembershipStepper(setup, { ...options, commandsMax: Infinity }),
}))
process.exitCode = await explore(explorations, { search, walks }, USAGE)

function numbersIn(flag: string, list: string, least: number, most: number): number[] {
  const numbers = list.split(',').map((text) => wholeNumber(flag, text, least, USAGE))
  if (numbers.some((number) => number > most)) refuse(`--${flag} takes numbers from ${least} to ${most}`, USAGE)
  return numbers
}
