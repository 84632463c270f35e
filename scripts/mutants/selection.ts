// Selects mutants for a command: by name, or a share of them.

import { crc32 } from 'node:zlib'
import { refuse } from '../command-line.ts'
import { MUTANTS } from './list.ts'
import type { Mutant } from './mutant.ts'

export function mutantNamed(name: string, usage: string): Mutant {
  const names = MUTANTS.map((one) => one.name)
  return MUTANTS[names.indexOf(name)] ?? refuse(`there is no mutant "${name}"; choose from ${names.join(', ')}`, usage)
}

/** A mutant's name decides its share, so adding or removing one moves no other. Consecutive seeds take all shares in turn. */
export function shareOf(mutants: readonly Mutant[], shares: number, seed: number): Mutant[] {
  return mutants.filter(({ name }) => crc32(name) % shares === seed % shares)
}
