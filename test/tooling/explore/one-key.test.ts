// A shallow search of the histories of one key. `npm run test:release` runs a deep one.

import { expect, test } from 'vitest'
import { CALL_NAMES, type CallName, USUAL_CALLS } from '../../../scripts/explore/one-key/calls.ts'
import type { Setup } from '../../../scripts/explore/one-key/setup.ts'
import { OneKeyStepper } from '../../../scripts/explore/one-key/stepper.ts'
import { search } from '../../../scripts/explore/search.ts'
import { walkAtRandom } from '../../../scripts/explore/walks.ts'

const BUCKETS = (['siblings', 'lww'] as const).flatMap((mode) => ([3, 2] as const).map((n) => ({ mode, n })))

async function expectNoneBroken(setup: Setup, calls: readonly CallName[], stepsMax: number): Promise<void> {
  const stepper = new OneKeyStepper(setup, { calls, callsMax: 2, faultsMax: 1 })
  const { states, counterexample } = await search(stepper, { first: [], stepsMax })
  expect(counterexample).toBeNull()
  expect(states).toBeGreaterThan(400)
}

test.for(BUCKETS)('no history of three steps breaks a rule in $mode with n=$n', async (bucket) => {
  await expectNoneBroken({ ...bucket, start: 'present', addresses: 'several' }, USUAL_CALLS, 3)
})

// Four steps are a write, its fault, its retry and the next write.
test.for(BUCKETS)('no four steps of plain writes break a rule in $mode with n=$n', async (bucket) => {
  await expectNoneBroken({ ...bucket, start: 'absent', addresses: 'one' }, ['set', 'delete'], 4)
})

test.for(['siblings', 'lww'] as const)('no four steps of creates and deletes break a rule in %s', async (mode) => {
  await expectNoneBroken({ mode, n: 3, start: 'absent', addresses: 'one' }, ['create', 'delete'], 4)
})

test.for(BUCKETS)('no random walk breaks a rule in $mode with n=$n', async (bucket) => {
  for (const addresses of ['one', 'several'] as const) {
    const limits = { calls: CALL_NAMES, callsMax: Infinity, faultsMax: Infinity }
    const stepper = new OneKeyStepper({ ...bucket, start: 'present', addresses }, limits)
    const { states, counterexample } = await walkAtRandom(stepper, { first: [], stepsMax: 12, walks: 40, seed: 1 })
    expect(counterexample).toBeNull()
    expect(states).toBeGreaterThan(300)
  }
})
