// Compares the production rules with the full-history model on random schedules whose writes have tokens.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { TokenTombstone } from '../../../src/core/at-most-once/tokens.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import { runDetailsOf } from '../../run-details.ts'
import { IS_RELEASE } from '../../suites.ts'
import { RULES, type Rules } from './model-replica.ts'
import { World } from './naive-model.ts'
import { steps, TOKENS } from './schedules.ts'

const numRuns = Number(process.env.CAUSALITY_RUNS ?? (IS_RELEASE ? 600 : 100))

test.each([
  ['siblings', TOKENS],
  ['lww', { ...TOKENS, purge: 0 }],
] as const)(
  '%s: replicas show each write once, remove the attempts that the model removes, and recognize retries',
  { timeout: 3_600_000 },
  async (conflict, weights) => {
    await fc.assert(
      fc.property(steps(weights, 1), (schedule) => new World(RULES, conflict).run(schedule)),
      { numRuns },
    )
  },
)

function receiving(change: (keyState: KeyState) => Partial<KeyState>): Rules {
  return {
    ...RULES,
    merge: (record, clock, keyState, ...rest) =>
      RULES.merge(record, clock, { ...keyState, ...change(keyState) }, ...rest),
  }
}

function ignoring(ignored: TokenTombstone['kind']): Rules {
  return receiving(({ tokenTombstones }) => ({
    tokenTombstones: tokenTombstones.filter(({ kind }) => kind !== ignored),
  }))
}

const withoutProvisionalTokens = receiving(({ versions }) => ({
  versions: versions.map((version) =>
    version.token?.isProvisional
      ? { ...version, token: { ...version.token, isProvisional: false, contextTimestamp: 0 } }
      : version,
  ),
}))

test.each([
  ['ignores the token tombstones of keyed tokens', ignoring('keyed')],
  ['ignores those of fenced tokens', ignoring('fenced')],
  ['ignores those of brief tokens', ignoring('brief')],
  ['ignores cancellations', ignoring('cancellation')],
  ['remembers every first attempt', withoutProvisionalTokens],
])('the model detects a replica that %s', async (_name, rules) => {
  const result = await runDetailsOf(
    fc.property(steps(TOKENS, 1), (schedule) => new World(rules).run(schedule)),
    { numRuns: 2000, endOnFailure: true, seed: 1 },
  )
  expect(result.failed).toBe(true)
})
