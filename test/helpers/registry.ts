// For the tests that install packages from npm's registry without a lock file. A version that is published after a
// commit must not change that commit's verdict, so they install only what existed when the lock file last changed.

import { spawnSync } from 'node:child_process'
import { PROJECT } from '../../scripts/check/process.ts'
import { IS_RELEASE } from '../suites.ts'

/**
 * The variable for npm's `before` setting. There is none while the lock file has uncommitted changes, without git, and
 * in the release check, which takes the latest versions as users do.
 */
export function registryEnvironment() {
  const aboutLockFile = (...args: string[]) =>
    spawnSync('git', [...args, '--', 'package-lock.json'], { cwd: PROJECT, encoding: 'utf8' }).stdout?.trim()
  if (IS_RELEASE || aboutLockFile('status', '--porcelain')) return {}
  const committedAt = aboutLockFile('log', '-1', '--format=%cI')
  return committedAt ? { npm_config_before: committedAt } : {}
}
