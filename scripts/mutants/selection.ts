// Selects mutants for a command: by name, or a share that depends on the commit.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { refuse } from '../command-line.ts'
import { MUTANTS } from './list.ts'
import type { Mutant } from './mutant.ts'

export function mutantNamed(name: string, usage: string): Mutant {
  const names = MUTANTS.map((one) => one.name)
  return MUTANTS[names.indexOf(name)] ?? refuse(`there is no mutant "${name}"; choose from ${names.join(', ')}`, usage)
}

/** Identifies the sources in this folder by their commit or, outside Git, by their changelog. */
export function revisionOf(root: string): string {
  const { status, stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : readFileSync(join(root, 'CHANGELOG.md'), 'utf8')
}

/** Neighbours in the list are alike, so a share takes every N-th mutant. */
export function shareOf(mutants: readonly Mutant[], shares: number, revision: string): Mutant[] {
  return mutants.filter((_, index) => index % shares === crc32(revision) % shares)
}
