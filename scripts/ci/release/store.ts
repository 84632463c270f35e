// The seed, results and logs of the release check. Each step has a folder, with a result for each digest of its inputs.
// A result is replaced by a rename, so a runner that is killed at any moment leaves either the old one or the new one.

import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Result, Step } from './step.ts'

export class Store {
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
  }

  /** That of the latest run, or undefined if none has begun. */
  seed(): number | undefined {
    return this.#read<{ readonly seed: number }>('run.json')?.seed
  }

  saveSeed(seed: number): void {
    this.#write('run.json', { seed })
  }

  /** Whether the step has ever started, with any inputs. */
  hasRun({ name }: Step): boolean {
    return existsSync(join(this.#folder, name))
  }

  /** A result that cannot be read counts as none, so its step runs again. */
  resultOf({ name }: Step, digest: string): Result | undefined {
    return this.#read<Result>(`${name}/${digest}.json`)
  }

  save({ name }: Step, digest: string, result: Result): void {
    this.#write(`${name}/${digest}.json`, result)
  }

  /** The log of a failed attempt is never overwritten, because the next attempt has a higher number. */
  logOf({ name }: Step, digest: string, earlierFailures: number): string {
    return join(this.#folder, name, `${digest}.${earlierFailures + 1}.log`)
  }

  /** The runner is an input of every step, so the same code wrote a result, and its shape is known. */
  #read<T>(name: string): T | undefined {
    const file = join(this.#folder, name)
    if (!existsSync(file)) return undefined
    try {
      return JSON.parse(readFileSync(file, 'utf8')) as T
    } catch (error) {
      if (error instanceof SyntaxError) return undefined
      throw error
    }
  }

  #write(name: string, value: object): void {
    const file = join(this.#folder, name)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(`${file}.tmp`, `${JSON.stringify(value, null, 2)}\n`, { flush: true })
    renameSync(`${file}.tmp`, file)
  }
}
