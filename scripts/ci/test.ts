// Runs `npm test` (`quick`), `npm run test:long` (`long`), or the test files of a step of the release check (`files`).
// `npm test -- --all` adds the long suites, and names the slowest files. Further arguments go to vitest. The last line is
// `N passed, N failed`, and the exit status is 0 only if nothing failed.

import { existsSync, mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runTool } from '../check/process.ts'
import { replayAdvice } from './seed.ts'
import { slowestFiles, tally, type Tally } from './tally.ts'

/** vitest's `minimal` reporter prints the failed tests with their output, and a summary. */
const REPORTERS = ['./scripts/ci/progress-reporter.ts', 'minimal', 'json', './scripts/ci/skip-reporter.ts']

const SLOWEST_FILES = 15

const [mode = 'quick', ...given] = process.argv.slice(2)
const runsAll = given.includes('--all')
const filters = given.filter((argument) => argument !== '--all')
// A run may be interrupted, so the advice comes both first and last.
process.stdout.write(replayAdvice())

const projects = (runsAll ? ['quick', 'long'] : [mode]).map((name) => `--project=${name}*`)
const suites = await runSuites(mode === 'files' ? filters : [...projects, ...filters])

for (const failure of suites.remarks) process.stdout.write(`failed: ${failure}\n`)
process.stdout.write(replayAdvice())
process.exitCode = suites.failed === 0 ? 0 : 1
process.stdout.write(`${suites.passed} passed, ${suites.failed} failed\n`)

async function runSuites(args: readonly string[]): Promise<Tally> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-test-'))
  const file = join(folder.path, 'report.json')
  const reporters = REPORTERS.map((name) => `--reporter=${name}`)
  const { status, output } = await runTool(
    ['vitest', 'run', '--config', 'test/vitest.config.ts', ...reporters, `--outputFile.json=${file}`, ...args],
    'stream',
  )
  process.stdout.write(output)
  const report = existsSync(file) ? readFileSync(file, 'utf8') : null
  if (runsAll) process.stdout.write(`The slowest files:\n${slowestFiles(report, SLOWEST_FILES).join('\n')}\n`)
  return tally(report, status)
}
