// What a user is told when git cannot supply a release.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { whyUnavailable } from '../../../scripts/release/checkout.ts'

test('a missing commit is explained, and a shallow clone is told how to get it', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-checkout-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const settings = ['user.name=Test', 'user.email=test@example.invalid', 'commit.gpgsign=false'].flatMap((one) => [
    '-c',
    one,
  ])
  const git = (...args: string[]): string =>
    execFileSync('git', [...settings, ...args], { cwd: folder, encoding: 'utf8' })
  git('init', '-q', 'full')
  for (const subject of ['Release', 'Later']) git('-C', 'full', 'commit', '-q', '--allow-empty', '-m', subject)
  git('clone', '-q', '--depth', '1', pathToFileURL(join(folder, 'full')).href, 'shallow')
  const release = git('-C', 'full', 'rev-parse', 'HEAD~').trim()

  expect(whyUnavailable(release, join(folder, 'full'))).toBeNull()
  expect(whyUnavailable('v9', join(folder, 'full'))).toContain('no such commit')
  expect(whyUnavailable(release, join(folder, 'shallow'))).toContain('shallow clone; run "git fetch --unshallow"')
})
