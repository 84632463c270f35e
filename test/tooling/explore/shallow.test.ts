// A shallow search of the explorer of membership. `npm run test:release` runs a deep one.

import { expect, test } from 'vitest'
import type { Setup } from '../../../scripts/explore/membership/state.ts'
import { type MembershipOptions, MembershipStepper } from '../../../scripts/explore/membership/stepper.ts'
import { search } from '../../../scripts/explore/search.ts'
import { walkAtRandom } from '../../../scripts/explore/walks.ts'

function stepperOf(setup: Setup, options: Partial<MembershipOptions>): MembershipStepper {
  return new MembershipStepper(setup, { commandsMax: 2, rules: [1, 2, 3, 4, 5, 7], checkTable: () => {}, ...options })
}

test.for([
  [3, 'quorum', 3],
  [3, 'one', 3],
  [5, 'one', 3],
] as const)(
  'no sequence breaks a rule with %i members and w=%s in %i steps',
  { timeout: 180_000 },
  async ([members, w, stepsMax]) => {
    const { states, counterexample } = await search(stepperOf({ members, w, disks: 1 }, {}), { first: [], stepsMax })
    expect(counterexample).toBeNull()
    expect(states).toBeGreaterThan(500)
  },
)

test.for([
  [3, 'one'],
  [5, 'quorum'],
] as const)('no random walk breaks a rule with %i members and w=%s', { timeout: 180_000 }, async ([members, w]) => {
  const stepper = stepperOf({ members, w, disks: 1 }, { commandsMax: Infinity })
  const { states, counterexample } = await walkAtRandom(stepper, { first: [], stepsMax: 24, walks: 15, seed: 1 })
  expect(counterexample).toBeNull()
  expect(states).toBeGreaterThan(300)
})

test('a member counts as asked to go if only one that is being removed has stored the request', async () => {
  const first = [
    'x asks to join, through c, which dies before it tells the others',
    'c returns',
    'replace a --with x, through c, which dies before it tells the others',
    'replace c --with x --force, through b',
    'c returns',
  ]
  const stepper = stepperOf({ members: 3, w: 'quorum', disks: 0 }, { commandsMax: 3 })
  const { counterexample } = await search(stepper, { first, stepsMax: 1 })
  expect(counterexample).toBeNull()
})

test('the shares of a search and of its walks together reach the tables of the whole', async () => {
  const setup = { members: 3, w: 'quorum', disks: 0 } as const
  const tablesOf = async (isInShare: (index: number) => boolean): Promise<Set<string>> => {
    const tables = new Set<string>()
    const checkTable = ({ revision }: { revision: string }): void => void tables.add(revision)
    const options = { first: [], stepsMax: 2, isInShare }
    await search(stepperOf(setup, { rules: [1], checkTable }), options)
    await walkAtRandom(stepperOf(setup, { rules: [1], checkTable }), { ...options, stepsMax: 8, walks: 4, seed: 1 })
    return tables
  }
  const whole = await tablesOf(() => true)
  const even = await tablesOf((index) => index % 2 === 0)
  const odd = await tablesOf((index) => index % 2 === 1)
  expect(Math.max(even.size, odd.size)).toBeLessThan(whole.size)
  expect(even.union(odd)).toEqual(whole)
})
