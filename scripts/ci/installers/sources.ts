// Makes a git repository and a tarball of the working tree, including its uncommitted changes.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import lock from '../../../package-lock.json' with { type: 'json' }
import manifest from '../../../package.json' with { type: 'json' }
import { PROJECT } from '../../check/process.ts'
import type { Project } from './project.ts'

export interface Sources {
  readonly tarball: string
  readonly gitUrl: string
}

export function makeSources(copy: Project): Sources {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', '--', ':!test']
  const files = execFileSync('git', args, { cwd: PROJECT, encoding: 'utf8' }).split('\0')
  for (const file of files)
    if (file !== '' && existsSync(join(PROJECT, file))) cpSync(join(PROJECT, file), join(copy.folder, file))
  copy.run('git init && git add --all')
  copy.run('git -c user.name=test -c user.email=test@example.invalid commit --no-gpg-sign --message "Working tree"')
  lendDependencies(copy.folder)
  copy.run('npm pack')
  return {
    tarball: join(copy.folder, `quorate-${manifest.version}.tgz`),
    gitUrl: `git+${pathToFileURL(copy.folder).href}`,
  }
}

/** Links this checkout's packages into `folder`. Those for the tarball are copied, because npm packs nothing that a link needs. */
export function lendDependencies(folder: string): void {
  for (const [path, locked] of Object.entries(lock.packages))
    if ('inBundle' in locked && existsSync(join(PROJECT, path)))
      cpSync(join(PROJECT, path), join(folder, path), { recursive: true })
  for (const name of readdirSync(join(PROJECT, 'node_modules'))) {
    const link = join(folder, 'node_modules', name)
    if (!existsSync(link)) symlinkSync(join(PROJECT, 'node_modules', name), link)
  }
}
