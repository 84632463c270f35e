// A mutant is a set of text replacements that a module hook makes while Node loads the sources, so no file changes.
// The mutant travels in the environment, and so reaches workers and other child processes too.

import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import type { FaultKind, SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import type { Workload } from '../simulator/workloads.ts'

export interface Edit {
  readonly file: string
  /** This text must occur exactly once in the file. */
  readonly find: string
  readonly replace: string
}

export interface Mutant {
  readonly name: string
  /** The guarantees that it breaks, separated by commas. */
  readonly guarantee: string
  /** The workload that catches it, if that does not follow from the guarantee. */
  readonly workload?: Workload
  /** Saves the search from seeds that can hardly catch the mutant. */
  readonly needs?: (plan: SeedPlan) => boolean
  readonly edits: readonly Edit[]
}

/** What it takes to apply a mutant. */
export type Edited = Pick<Mutant, 'name' | 'edits'>

const VARIABLE = 'SIMULATED_MUTANT'
/** The guarantees that are checked by workloads of their own. */
const WORKLOADS: Readonly<Record<string, Workload>> = {
  G19: 'atomic',
  G20: 'data-types',
  G24: 'buckets',
  G25: 'transactions',
  G26: 'transactions',
}

/** The options that give a replay command the mutant of this process, if it has one. */
export const MUTANT_FLAGS: string[] = []

/** The text of each file that the mutant of this process changes, by its URL. */
export const MUTATED_SOURCES: Map<string, string> = new Map()

const inherited = process.env[VARIABLE]
if (inherited) registerMutant(JSON.parse(inherited) as Edited)

export function edit(file: string, find: string, replace: string): Edit {
  return { file: `src/${file}`, find, replace }
}

export function workloadOf({ workload, guarantee }: Mutant): Workload {
  const own = guarantee.split(', ').map((one) => WORKLOADS[one])
  return workload ?? own.find(Boolean) ?? 'ordinary'
}

export function fault(...anyOf: readonly FaultKind[]): (plan: SeedPlan) => boolean {
  return ({ faults }) => anyOf.some((kind) => faults.includes(kind))
}

/** The seeds that end with a held-up write. */
export function heldUpWrite({ seed }: SeedPlan): boolean {
  return seed % 4 === 1
}

/** The variables that apply the mutant to a new process. Throws if the mutant does not fit the sources. */
export function mutantEnvironment(mutant: Edited): Record<string, string> {
  mutatedSources(mutant)
  return {
    [VARIABLE]: JSON.stringify(mutant),
    NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=${import.meta.url}`,
  }
}

/** Applies the mutant to the modules that this process has not loaded yet, and to its children. */
export function applyMutant(mutant: Edited): void {
  Object.assign(process.env, mutantEnvironment(mutant))
  registerMutant(mutant)
}

function registerMutant(mutant: Edited): void {
  for (const [url, source] of mutatedSources(mutant)) MUTATED_SOURCES.set(url, source)
  MUTANT_FLAGS.push('--mutant', mutant.name)
  registerHooks({
    load: (url, context, nextLoad) => {
      const source = MUTATED_SOURCES.get(url)
      return source === undefined ? nextLoad(url, context) : { ...nextLoad(url, context), source }
    },
  })
}

/** The text of each changed file, by its URL. */
function mutatedSources({ name, edits }: Edited): Map<string, string> {
  const sources = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const url = new URL(`../../${file}`, import.meta.url)
    const parts = (sources.get(url.href) ?? readFileSync(url, 'utf8')).split(find)
    if (parts.length !== 2) throw new Error(`the mutant ${name} no longer fits ${file}; update its text`)
    sources.set(url.href, parts.join(replace))
  }
  return sources
}
