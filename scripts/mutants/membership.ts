import type { Mutant } from './mutant.ts'
export const MEMBERSHIP_MUTANTS: readonly Mutant[] = []
