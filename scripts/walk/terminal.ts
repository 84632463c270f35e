// One shell that stays open, so that a page's variables, functions and background jobs last from step to step.
// Invariant: the shell leads a process group of its own, which ends with `close` or with this process.

import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable, Writable } from 'node:stream'
import { until } from '../harness/waiting.ts'

/** The shells read no start-up file, and run background jobs at the usual priority. */
const FLAGS = { bash: ['--norc'], zsh: ['--no-rcs', '--no-bg-nice'] }
const END = '<end of step>'
const STEP_WITHIN_MS = 180_000

export type Shell = keyof typeof FLAGS

export class Terminal {
  readonly #shell: ChildProcessByStdio<Writable, Readable, null>
  #output = ''

  constructor(shell: Shell, cwd: string, env: NodeJS.ProcessEnv) {
    this.#shell = spawn(shell, FLAGS[shell], { cwd, env, detached: true, stdio: ['pipe', 'pipe', 'ignore'] })
    this.#shell.stdout.setEncoding('utf8').on('data', (text: string) => (this.#output += text))
    this.#shell.stdin.write(`exec 2>&1; trap 'kill -9 -$$' EXIT\n`)
  }

  /** Resolves with all that the command prints, errors included. */
  run(command: string): Promise<string> {
    return this.type(`${command}\nprintf '${END}'`, END)
  }

  /** Resolves with the output that precedes `awaited`. */
  async type(input: string, awaited: string): Promise<string> {
    this.#output = ''
    this.#shell.stdin.write(`${input}\n`)
    const progress = (): string => `${input}\nIts output:\n${this.#output}`
    await until(
      () => `this step ends:\n${progress()}`,
      () => this.#output.includes(awaited) || this.#hasExited,
      STEP_WITHIN_MS,
    )
    if (this.#hasExited) throw new Error(`the shell exited in this step:\n${progress()}`)
    return this.#output.slice(0, this.#output.indexOf(awaited))
  }

  async close(): Promise<void> {
    if (this.#hasExited || this.#shell.pid === undefined) return
    process.kill(-this.#shell.pid, 'SIGKILL')
    await once(this.#shell, 'close')
  }

  get #hasExited(): boolean {
    return this.#shell.exitCode !== null || this.#shell.signalCode !== null
  }
}
