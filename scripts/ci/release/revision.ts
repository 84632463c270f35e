// Names the contents of the working tree, so that a stored result is only ever used for the code that produced it.

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { lstatSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'

/** The commit's id. If there are uncommitted changes or untracked files, a hash of them follows. */
export function revisionOf(root: string): string {
  const git = (...args: string[]): string =>
    execFileSync('git', ['--no-optional-locks', ...args], { cwd: root, encoding: 'utf8', stdio: 'pipe' })
  const commit = git('rev-parse', 'HEAD').trim()
  const status = git('status', '--porcelain', '-z', '--no-renames', '--untracked-files=all')
  if (status === '') return commit
  // An entry is two letters of status, a space and the path. The letters are left out, so that staging changes nothing.
  const paths = status.split('\0').flatMap((entry) => (entry === '' ? [] : [entry.slice(3)]))
  const hash = createHash('sha256')
  for (const path of paths.sort()) hash.update(`${path}\0${fingerprintOf(join(root, path))}\0`)
  return `${commit}-changed-${hash.digest('hex').slice(0, 12)}`
}

export function hasUncommittedChanges(revision: string): boolean {
  return revision.includes('-changed-')
}

function fingerprintOf(file: string): string {
  const stats = lstatSync(file, { throwIfNoEntry: false })
  if (stats === undefined) return 'deleted'
  if (stats.isSymbolicLink()) return `link to ${readlinkSync(file)}`
  if (!stats.isFile()) return 'not a file'
  return `${stats.mode} ${createHash('sha256').update(readFileSync(file)).digest('hex')}`
}
