// `simulate --merge FILE`: loads and validates the user's merge module, runs it under the faults of several
// seeds and prints a report. The exit status is 0 only if the merge converged, every edit is known to be kept and
// the store violated no guarantee.

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createContext, Script } from 'node:vm'
import { EXIT } from '../command/exit-status.ts'
import { escapeDocument } from '../command/text.ts'
import {
  addToList,
  isTimeout,
  type Json,
  type Limit,
  MergeFailed,
  MergeFunction,
  type MergeModule,
} from '../../simulator/merge/merge-function.ts'
import { MergeLaws } from '../../simulator/merge/merge-laws.ts'
import { isGoodMerge, mergeReportOf } from '../../simulator/merge/merge-report.ts'
import { type MergeResult, runMergeSeed } from '../../simulator/merge/merge-run.ts'
import { type ProcessIo, print } from './terminal/command-io.ts'
import type { Seeds } from './arguments/seed-range.ts'

const TIME_LIMIT_MS = 2000

export const MERGE_CONTRACT: string = `A merge is a module like this one (JavaScript or TypeScript, an ES module or CommonJS):

  export default function merge(siblings) {   // JSON values, two or more; returns the value that replaces them
    return [...new Set(siblings.flat())].sort()
  }

If the values are not lists, it may also export:

  initial                     the value before the first write (default [])
  change(value, edit, random) returns the value after a client's edit (default: appends edit.id)
  lost(edits, value)          ids of the edits that the value does not show (default: those whose id is nowhere in it)

An edit is { id, client, number }, and random() returns a number from 0 to below 1. docs/guides/testing.md has an example.`

type Exports = Readonly<Record<string, unknown>>

/** The exports of an ES or CommonJS module. `import` presents all of `module.exports` as the default export. */
function exportsOf(namespace: Exports): Exports {
  const { default: exported } = namespace
  if (typeof exported === 'function') return { ...Object.fromEntries(Object.entries(exported)), ...namespace }
  const isCompiled = typeof exported === 'object' && exported !== null && 'default' in exported
  return isCompiled ? exported : namespace
}

/** If the module is unusable, prints the reason to stderr and returns null. */
async function loadMerge(file: string, io: ProcessIo): Promise<MergeModule | null> {
  const path = resolve(file)
  const refuse = (why: string): null => {
    io.stderr.write(`--merge: ${escapeDocument(why)}\n\n${MERGE_CONTRACT}\n`)
    return null
  }
  if (!existsSync(path)) return refuse(`there is no ${path}`)
  let module: Exports
  try {
    module = exportsOf((await import(pathToFileURL(path).href)) as Exports)
  } catch (error) {
    return refuse(`${path} cannot be loaded: ${String(error)}`)
  }
  const { default: merge, change = addToList, initial = [], lost = null } = module
  if (typeof merge !== 'function') return refuse(`${path} has no function as its default export`)
  if (typeof change !== 'function') return refuse(`${path}: change is not a function`)
  if (lost !== null && typeof lost !== 'function') return refuse(`${path}: lost is not a function`)
  if (JSON.stringify(initial) === undefined) return refuse(`${path}: initial is not JSON`)
  return {
    merge: merge as MergeModule['merge'],
    change: change as MergeModule['change'],
    lost: lost as MergeModule['lost'],
    initial: initial as Json,
  }
}

/**
 * Returns a function that runs code under a time limit. A `vm` timeout is the only way to interrupt an infinite loop
 * without ending the process.
 */
function limitOf(milliseconds: number): Limit {
  const box: { call: () => void } = { call: () => {} }
  const context = createContext(box)
  const script = new Script('call()')
  return <T>(code: () => T): T => {
    let result: { readonly value: T } | null = null
    box.call = () => void (result = { value: code() })
    try {
      script.runInContext(context, { timeout: milliseconds })
    } catch (error) {
      if (isTimeout(error))
        throw new MergeFailed(`the module's code did not return within ${milliseconds / 1000} s`, [])
      throw error
    }
    return (result as unknown as { readonly value: T }).value
  }
}

/** Resolves with the exit status. */
export async function simulateMerge(file: string, { from, count }: Seeds, io: ProcessIo): Promise<number> {
  const module = await loadMerge(file, io)
  if (module === null) return EXIT.usage
  const merging = new MergeFunction(module, limitOf(TIME_LIMIT_MS))
  const laws = new MergeLaws()
  const results: MergeResult[] = []
  for (let seed = from; seed < from + count; seed++) {
    const result = await runMergeSeed(seed, merging, laws)
    results.push(result)
    if (result.failure !== null) break
  }
  await print(io, mergeReportOf(results, laws))
  return isGoodMerge(results, laws) ? EXIT.done : EXIT.failed
}
