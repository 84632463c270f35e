// Runs `npm test` (quick), `test:long` and `test:release`. Further arguments go to vitest. Every step runs even
// if an earlier one fails. The last line is `N passed, N failed`, and the exit status is 0 only if nothing failed.

import { existsSync, mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runTool } from '../check/process.ts'
import { check } from '../check/run.ts'
import { replayAdvice, SEED_VARIABLE, testSeed } from './seed.ts'
import { tally, type Tally } from './tally.ts'

const [mode = 'quick', ...filters] = process.argv.slice(2)
if (mode === 'release') {
  process.env['QUORATE_TEST_RELEASE'] = '1'
  process.env[SEED_VARIABLE] ||= 'fresh'
}
const seed = testSeed()
// A run may be interrupted, so the advice comes both first and last.
process.stdout.write(replayAdvice())

const failedSteps = mode === 'long' ? [] : (await check()).map((name) => `check ${name}`)
const suites = await runSuites(mode === 'release' ? filters : ['--project', `${mode}*`, ...filters])
for (const script of mode === 'release' ? [['mutants'], ['torture', '--', '--seed', String(seed)]] : []) {
  const { status } = await runTool(['npm', 'run', ...script], 'stream')
  if (status !== 0) failedSteps.push(`npm run ${script.join(' ')}`)
}

for (const failure of [...suites.remarks, ...failedSteps]) process.stdout.write(`failed: ${failure}\n`)
process.stdout.write(replayAdvice())
// A failed step counts as one failure, so that the last line never looks green beside a red exit status.
const failed = suites.failed + failedSteps.length
process.exitCode = failed === 0 ? 0 : 1
process.stdout.write(`${suites.passed} passed, ${failed} failed\n`)

async function runSuites(args: readonly string[]): Promise<Tally> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-test-'))
  const file = join(folder.path, 'report.json')
  const reporters = ['default', 'json', './scripts/ci/skip-reporter.ts'].map((name) => `--reporter=${name}`)
  const { status, output } = await runTool(
    ['vitest', 'run', '--config', 'test/vitest.config.ts', ...reporters, `--outputFile.json=${file}`, ...args],
    'stream',
  )
  process.stdout.write(output)
  return tally(existsSync(file) ? readFileSync(file, 'utf8') : null, status)
}
