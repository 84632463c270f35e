// `npm run explore -- one-key`: tries every short history of one key, and then long random ones. It prints one that breaks
// a rule. README.md has the rules.
//
// The search is imported only after the options are read, because a mutant applies only to modules that load later.

import { testSeed } from '../../ci/seed.ts'
import { applyMutant } from '../../mutants/mutant.ts'
import { ONE_KEY_MUTANTS } from '../../mutants/one-key.ts'
import { readArguments, refuse, wholeNumber } from '../../support/command-line.ts'
import { CALL_NAMES, USUAL_CALLS } from './calls.ts'

const USAGE = `npm run explore -- one-key [OPTIONS]

  --mode LIST       the bucket's mode (default siblings,lww)
  --n LIST          its number of replicas, among three nodes (default 3,2)
  --start LIST      whether the key begins with a value (default absent,present)
  --addresses LIST  whether the clients have the address of a load balancer, or those of the nodes (default one,several)
  --steps N         the depth of the exhaustive search (default 4)
  --calls N         how many of its steps may begin a call (default 2)
  --faults N        how many may be faults (default 1)
  --kinds LIST      the calls of the search and the walks; by default the walks have all, and the search has the first ${USUAL_CALLS.length}:
                    ${CALL_NAMES.join(', ')}
  --walks N         how many random walks follow that search (default 50)
  --walk-steps N    the length of a walk, with any number of calls and faults (default 14)
  --seed N          the seed of the first walk (default 1)
  --share N         take the last step from one N-th of the states, and one N-th of the walks; QUORATE_TEST_SEED chooses which
  --first STEP      begin every history with this step, as it is printed; repeat it for several
  --trace           only play the steps of --first, and show what the clients get and the replicas hold
  --mutant NAME     run without this rule of the code: ${ONE_KEY_MUTANTS.map(({ name }) => name).join(', ')}`

const { values: flags } = readArguments(
  {
    args: process.argv.slice(3),
    options: {
      mode: { type: 'string', default: 'siblings,lww' },
      n: { type: 'string', default: '3,2' },
      start: { type: 'string', default: 'absent,present' },
      addresses: { type: 'string', default: 'one,several' },
      steps: { type: 'string', default: '4' },
      calls: { type: 'string', default: '2' },
      faults: { type: 'string', default: '1' },
      kinds: { type: 'string' },
      walks: { type: 'string', default: '50' },
      'walk-steps': { type: 'string', default: '14' },
      seed: { type: 'string', default: '1' },
      share: { type: 'string', default: '1' },
      first: { type: 'string', multiple: true, default: [] },
      trace: { type: 'boolean' },
      mutant: { type: 'string' },
    },
  },
  USAGE,
)
if (flags.mutant !== undefined)
  applyMutant(
    ONE_KEY_MUTANTS.find(({ name }) => name === flags.mutant) ?? refuse(`there is no mutant "${flags.mutant}"`, USAGE),
  )
const { explore } = await import('../report.ts')
const { titleOf } = await import('./setup.ts')
const { OneKeyStepper } = await import('./stepper.ts')

const setups = listOf('mode', flags.mode, ['siblings', 'lww']).flatMap((mode) =>
  listOf('n', flags.n, [3, 2]).flatMap((n) =>
    listOf('start', flags.start, ['absent', 'present']).flatMap((start) =>
      listOf('addresses', flags.addresses, ['one', 'several']).map((addresses) => ({ mode, n, start, addresses })),
    ),
  ),
)
const kinds = flags.kinds === undefined ? undefined : listOf('kinds', flags.kinds, CALL_NAMES)
const limits = {
  calls: kinds ?? USUAL_CALLS,
  callsMax: wholeNumber('calls', flags.calls, 0, USAGE),
  faultsMax: wholeNumber('faults', flags.faults, 0, USAGE),
}
const shares = wholeNumber('share', flags.share, 1, USAGE)
const share = testSeed() % shares
const search = {
  isInShare: (index: number) => index % shares === share,
  first: flags.first,
  stepsMax: wholeNumber('steps', flags.steps, 0, USAGE),
}
const walks = {
  ...search,
  stepsMax: wholeNumber('walk-steps', flags['walk-steps'], 1, USAGE),
  walks: wholeNumber('walks', flags.walks, 0, USAGE),
  seed: wholeNumber('seed', flags.seed, 0, USAGE),
}
const explorations = setups.map((setup) => ({
  title: titleOf(setup),
  searching: new OneKeyStepper(setup, limits),
  walking: new OneKeyStepper(setup, { calls: kinds ?? CALL_NAMES, callsMax: Infinity, faultsMax: Infinity }),
}))

if (flags.trace) {
  for (const { title, searching } of explorations) {
    console.log(title)
    await searching.explain(flags.first, console.log)
  }
} else process.exitCode = await explore(explorations, { search, walks }, USAGE)

function listOf<const T extends string | number>(flag: string, list: string, choices: readonly T[]): T[] {
  const chosen = (text: string): T =>
    choices.find((choice) => String(choice) === text) ?? refuse(`--${flag} takes ${choices.join(', ')}`, USAGE)
  return list.split(',').map(chosen)
}
