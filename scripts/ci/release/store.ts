// The seed, results and logs of the release check for one revision. Each result is a file of its own that is replaced
// by a rename, so a runner that is killed at any moment leaves either the old result or the new one.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Result } from './step.ts'

export class Store {
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
  }

  /** Undefined if no run has begun. */
  get seed(): number | undefined {
    return this.#read<{ readonly seed: number }>('run.json')?.seed
  }

  /** Begins a run without results. The run before it is set aside, because it may have taken hours. */
  begin(seed: number): void {
    if (existsSync(this.folder)) {
      rmSync(`${this.folder}.previous`, { recursive: true, force: true })
      renameSync(this.folder, `${this.folder}.previous`)
    }
    mkdirSync(this.folder, { recursive: true })
    this.#write('run.json', { seed })
  }

  /** A result that cannot be read counts as none, so its step runs again. */
  resultOf(step: string): Result | undefined {
    return this.#read<Result>(`${step}.result.json`)
  }

  save(step: string, result: Result): void {
    this.#write(`${step}.result.json`, result)
  }

  /** The log of a failed attempt is never overwritten, because the next attempt has a higher number. */
  logOf(step: string, earlierFailures: number): string {
    return join(this.folder, `${step}.${earlierFailures + 1}.log`)
  }

  /** The same revision of this file wrote the JSON, so its shape is known. */
  #read<T>(name: string): T | undefined {
    const file = join(this.folder, name)
    if (!existsSync(file)) return undefined
    try {
      return JSON.parse(readFileSync(file, 'utf8')) as T
    } catch (error) {
      if (error instanceof SyntaxError) return undefined
      throw error
    }
  }

  #write(name: string, value: object): void {
    const file = join(this.folder, name)
    writeFileSync(`${file}.tmp`, `${JSON.stringify(value, null, 2)}\n`, { flush: true })
    renameSync(`${file}.tmp`, file)
  }
}
