// Makes a temporary copy of the sources with one mutant applied, runs scripts in it, and removes it afterwards.

import { type ChildProcess, spawn } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { SIMULATE } from '../../src/simulator/describe.ts'
import type { Mutant } from './list.ts'

/** The environment variable that names the mutant of a copy. */
const MUTANT = 'SIMULATED_MUTANT'

/** The command that runs these sources again, with the mutant if this is a copy. */
export const SIMULATE_THESE: string = process.env[MUTANT] ? `${SIMULATE} --mutant ${process.env[MUTANT]}` : SIMULATE

/** A mutant's `find` text does not occur exactly once in its file. */
export class NoLongerFits extends Error {
  constructor(file: string) {
    super(`no longer fits ${file}`)
  }
}

export interface Running {
  readonly child: ChildProcess
  /** Resolves with the exit status, or -1 if a signal ended the process. */
  readonly status: Promise<number>
}

/** Runs a script of the copy in the current directory. With `inherit`, its output goes to this process's. */
export type RunScript = (script: string, args: readonly string[], output: 'inherit' | 'pipe') => Running

export async function inMutant<T>(
  root: string,
  mutant: Mutant | null,
  work: (run: RunScript) => Promise<T>,
): Promise<T> {
  const copy = mkdtempSync(join(tmpdir(), 'quorate-mutant-'))
  const children = new Set<ChildProcess>()
  // A signal skips every `finally` block, so the cleanup also runs on exit.
  const clean = (): void => {
    for (const child of children) child.kill()
    rmSync(copy, { recursive: true, force: true })
  }
  const stop = (signal: NodeJS.Signals): void => process.exit(128 + constants.signals[signal])
  process.on('SIGINT', stop).on('SIGTERM', stop).on('exit', clean)
  try {
    for (const part of ['src', 'scripts', 'package.json'])
      cpSync(join(root, part), join(copy, part), { recursive: true })
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'))
    for (const { file, find, replace } of mutant?.edits ?? []) {
      const path = join(copy, file)
      const text = readFileSync(path, 'utf8')
      if (text.split(find).length !== 2) throw new NoLongerFits(file)
      writeFileSync(
        path,
        text.replace(find, () => replace),
      )
    }
    return await work((script, args, output) => {
      const stderr = output === 'inherit' ? 'inherit' : 'ignore'
      // The copy gets its own compile cache, or its entries would pile up in the project's node_modules.
      const env = { ...process.env, NODE_COMPILE_CACHE: join(copy, 'compiled'), [MUTANT]: mutant?.name }
      const child = spawn(process.execPath, [join(copy, script), ...args], { stdio: ['ignore', output, stderr], env })
      children.add(child)
      const status = new Promise<number>((resolve, reject) => {
        child.once('error', reject)
        child.once('close', (code) => {
          children.delete(child)
          resolve(code ?? -1)
        })
      })
      return { child, status }
    })
  } finally {
    process.off('SIGINT', stop).off('SIGTERM', stop).off('exit', clean)
    clean()
  }
}
