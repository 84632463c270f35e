// Runs vitest on a file that skips tests in each possible way.

import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, test } from 'vitest'

const ROOT = resolve(import.meta.dirname, '../../..')
const FILE = `
  test('passes', () => {})
  test('late', ({ skip }) => skip('no Redis'))
  describe.skipIf(true)('suite', () => test('early', () => {}))`

test.for([
  { CI: '', status: 0, prefix: 'skipped:' },
  { CI: 'true', status: 1, prefix: 'failed: this run may not skip' },
])('with CI=$CI, a run that skips tests names them and exits with $status', ({ CI, status, prefix }) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-skips-'))
  writeFileSync(join(folder.path, 'a.test.mjs'), FILE)
  const reporter = join(ROOT, 'scripts/ci/skip-reporter.ts')
  const args = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '--globals', '--reporter', reporter]
  const ran = spawnSync(process.execPath, args, { cwd: folder.path, env: { CI, NO_COLOR: '1' }, encoding: 'utf8' })
  expect(ran.stdout, ran.stderr).toBe(`${prefix} late (no Redis)\n${prefix} suite > early\n`)
  expect(ran.status).toBe(status)
})
