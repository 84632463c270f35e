// Makes a git repository and a tarball of the working tree, including its uncommitted changes.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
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
  symlinkSync(join(PROJECT, 'node_modules'), join(copy.folder, 'node_modules'))
  copy.run('npm pack')
  return {
    tarball: join(copy.folder, `quorate-${manifest.version}.tgz`),
    gitUrl: `git+${pathToFileURL(copy.folder).href}`,
  }
}
