// Selects mutants for a command: by name, or a share of them.

import { crc32 } from 'node:zlib'
import { refuse } from '../support/command-line.ts'
import { MUTANTS } from './list.ts'
import type { Mutant } from './mutant.ts'
import { PARTITION_ONLY_MUTANTS } from './partitions.ts'

/** The mutants that a command accepts by name. */
export const NAMED_MUTANTS: readonly Mutant[] = [...MUTANTS, ...PARTITION_ONLY_MUTANTS]

export function mutantNamed(name: string, usage: string): Mutant {
  const names = NAMED_MUTANTS.map((one) => one.name)
  return (
    NAMED_MUTANTS[names.indexOf(name)] ?? refuse(`there is no mutant "${name}"; choose from ${names.join(', ')}`, usage)
  )
}

/** A mutant's name decides its share, so adding or removing one moves no other. Consecutive seeds take all shares in turn. */
export function shareOf(mutants: readonly Mutant[], shares: number, seed: number): Mutant[] {
  return mutants.filter(({ name }) => crc32(name) % shares === seed % shares)
}
