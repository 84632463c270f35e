// Runs a test of `chance.test.ts` with the fixed seed, with a fresh one, and with the fresh one again.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'

test('a run with a fresh seed draws other values, and prints what repeats them', { timeout: 300_000 }, async () => {
  const run = async (seed: string): Promise<{ draws: string[]; advice: string | undefined }> => {
    const vitest = [join(PROJECT, 'node_modules/vitest/vitest.mjs'), 'run', '--config', 'test/vitest.config.ts']
    const args = [...vitest, 'test/tooling/ci/chance.test.ts', '-t', '^fast-check follows']
    const env = { QUORATE_TEST_SEED: seed, QUORATE_TEST_PRINT_DRAWS: '1', NO_COLOR: '1' }
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: PROJECT, env })
    const draws = /draws: (.*)/.exec(stdout)?.[1]?.split(' ') ?? []
    return { draws, advice: /QUORATE_TEST_SEED=(\d+) repeats/.exec(stdout)?.[1] }
  }
  const fixed = await run('')
  const fresh = await run('fresh')
  expect(fixed.advice).toBeUndefined()
  expect(new Set([...fixed.draws, ...fresh.draws]).size).toBe(8)
  expect(await run(fresh.advice ?? 'missing')).toEqual(fresh)
})
