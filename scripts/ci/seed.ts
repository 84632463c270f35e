// The seed behind the random choices of a test run. It is fixed unless QUORATE_TEST_SEED says otherwise, so that a
// commit gets the same verdict in every run, and is not rejected for a bug that it did not bring.

import { randomInt } from 'node:crypto'

export const SEED_VARIABLE = 'QUORATE_TEST_SEED'
const FIXED_SEED = 1
/** fast-check takes a signed 32-bit seed. */
const SEED_MAX = 2 ** 31 - 1

/** Replaces `fresh` in the environment by the seed that it draws, so that later calls and child processes agree. */
export function testSeed(env: NodeJS.ProcessEnv = process.env): number {
  if (env[SEED_VARIABLE] === 'fresh') env[SEED_VARIABLE] = String(randomInt(SEED_MAX))
  const text = env[SEED_VARIABLE] ?? ''
  if (text === '') return FIXED_SEED
  if (!/^\d+$/.test(text) || Number(text) > SEED_MAX)
    throw new Error(`${SEED_VARIABLE} must be "fresh" or a whole number up to ${SEED_MAX} (got "${text}")`)
  return Number(text)
}

/** Says how to repeat this run. It is empty for the fixed seed, which needs no variable. */
export function replayAdvice(): string {
  const seed = testSeed()
  return seed === FIXED_SEED ? '' : `${SEED_VARIABLE}=${seed} repeats the random choices of this run\n`
}
