// A commit gets the same verdict in every run: all random choices follow one seed, which is fixed by default.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'
import { parseSource, report } from '../../../scripts/check/source.ts'
import { chanceViolations } from '../../../scripts/ci/chance.ts'
import { testSeed } from '../../../scripts/ci/seed.ts'
import { runDetailsOf } from '../../run-details.ts'

test('fast-check follows the seed of the run', async () => {
  const { seed } = await runDetailsOf(fc.property(fc.nat(), () => true))
  expect(seed).toBe(testSeed())
})

test('the seed is fixed without the variable, and a fresh one is drawn only once', () => {
  expect([testSeed({}), testSeed({ QUORATE_TEST_SEED: '' }), testSeed({ QUORATE_TEST_SEED: '7' })]).toEqual([1, 1, 7])
  const env = { QUORATE_TEST_SEED: 'fresh' }
  expect(String(testSeed(env))).toBe(env.QUORATE_TEST_SEED)
})

test.for(['random', '-1', '1.5', '2147483648'])('the seed %s is refused', (text) => {
  expect(() => testSeed({ QUORATE_TEST_SEED: text })).toThrow('must be "fresh" or a whole number')
})

test('no test or tool makes a choice that the seed does not reach', () => {
  const violations = globSync('{test,scripts}/**/*.ts', { cwd: PROJECT }).flatMap((path) =>
    chanceViolations(parseSource(path, readFileSync(join(PROJECT, path), 'utf8'))),
  )
  expect(report(violations)).toBe('')
})

test.for([
  ['test/a.ts', "import { randomBytes as bytes } from 'node:crypto'", 1],
  ['test/a.ts', 'const key = crypto.randomUUID()', 1],
  ['test/a.ts', 'fc.configureGlobal({ numRuns: 5 })', 1],
  ['test/a.ts', 'fc.assert(property, { seed: Date.now() })', 1],
  ['test/a.ts', 'const SEED = process.pid', 1],
  ['test/a.ts', 'new SeededRandom(performance.now())', 1],
  ['scripts/a.ts', 'const share = Math.random()', 1],
  ['test/a.ts', 'const share = Math.random()', 0],
  ['test/a.ts', "const seed = 7, text = 'randomBytes', at = Date.now()", 0],
  ['scripts/bench/a.ts', 'const share = Math.random()', 0],
] as const)('in %s, the line %j has %i violations', ([path, text, count]) => {
  expect(chanceViolations(parseSource(path, text))).toHaveLength(count)
})

test('CI does not set the seed', () => {
  for (const file of ['.ci/run', '.github/workflows/ci.yml', '.github/workflows/tests.yml', 'package.json'])
    expect(readFileSync(join(PROJECT, file), 'utf8'), file).not.toContain('QUORATE_TEST_SEED')
})
