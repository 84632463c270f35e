// A doubt is a warning about a setting that is valid but can hardly be meant. It never changes how the value is read,
// because a node that runs with that value must restart in the same way.
//
// Invariant: no doubt shows a secret, and no doubt about a secret is a finding, which every token can read.

import type { Settings } from '../settings.ts'
import type { Candidate, ConfigInput } from '../sources.ts'

export interface Doubt {
  /** How the setting was read, in full sentences. */
  readonly message: string
  /** What to write instead, in full sentences. */
  readonly advice: string
  /** Whether data or members are at stake. The cluster then lists the doubt among its findings. */
  readonly isFinding: boolean
}

/** A valid configuration, as the rules of this folder see it. */
export interface Reading {
  readonly settings: Settings
  /** What all sources say, in order of precedence. */
  readonly candidates: readonly Candidate[]
  /** For each setting that a source gives, the candidate with the highest precedence. */
  readonly winners: readonly Candidate[]
  readonly env: ConfigInput['env']
  /** The directory at which relative paths start. */
  readonly workingDirectory: string
}

export const ROTATE_SECRET =
  'Changing the secret on one node cuts that node off, so follow docs/operations/security.md#changing-the-secret.'

export function warningOf({ message, advice }: Doubt): string {
  return `${message} ${advice}`
}
