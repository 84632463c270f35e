// The command that `quorate lock` runs, with its signals and its exit status.
//
// The command gets a process group of its own, so that a signal also reaches the processes that it started. On a
// terminal it stays in this process's group instead, because only that group may use the terminal and gets Ctrl-C and
// Ctrl-Z.

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { convertProcessSignalToExitCode } from 'node:util'
import { escapeText, quote } from '../../command/text.ts'
import { type CommandIo, printStatus } from '../terminal/command-io.ts'
import { onNpmGone } from './npm-parent.ts'
import { ignoresHangUp } from './signals.ts'

const FORWARDED: readonly NodeJS.Signals[] = ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGUSR2']
const FROM_TERMINAL: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT']
/** The exit statuses that shells use. */
const STATUS = { cannotRun: 126, notFound: 127 }
const POLL_MS = 20

/** Calls `listener` for the signals that would end this process. Returns a function that stops listening. */
export function onSignals(io: CommandIo, listener: (signal: NodeJS.Signals) => void): () => void {
  const signals = ignoresHangUp() ? FORWARDED.filter((signal) => signal !== 'SIGHUP') : FORWARDED
  for (const signal of signals) process.on(signal, listener)
  const stopWatching = onNpmGone(io.env, () => listener('SIGTERM'))
  return () => {
    stopWatching()
    for (const signal of signals) process.off(signal, listener)
  }
}

export class GuardedCommand {
  /** Resolves with the exit status, as a shell would report it. */
  readonly ended: Promise<number>
  readonly #hasGroup: boolean
  #child: ChildProcess | null = null

  constructor([program = '', ...args]: readonly string[], env: Readonly<Record<string, string>>, io: CommandIo) {
    this.#hasGroup = io.stdin.isTTY !== true && process.platform !== 'win32'
    this.ended = new Promise<number>((resolve, reject) => {
      this.#child = spawn(program, args, { stdio: 'inherit', env: { ...io.env, ...env }, detached: this.#hasGroup })
      this.#child.on('error', reject)
      this.#child.once('exit', (code, signal) =>
        resolve(signal === null ? (code ?? 0) : convertProcessSignalToExitCode(signal)),
      )
    }).catch((error: NodeJS.ErrnoException) => {
      const isMissing = error.code === 'ENOENT'
      const why = isMissing ? 'no such program; for a shell command, use sh -c' : escapeText(error.message)
      printStatus(io, `cannot run ${quote(program)}: ${why}`)
      return isMissing ? STATUS.notFound : STATUS.cannotRun
    })
  }

  forward(signal: NodeJS.Signals): void {
    if (this.#hasGroup || !FROM_TERMINAL.includes(signal)) this.#send(signal)
  }

  /**
   * Sends SIGTERM, and SIGKILL to whatever is left after `killAfterMs`. Resolves when it has done all that it can, which
   * may be after the command's first process has ended.
   */
  async stop(killAfterMs: number): Promise<void> {
    const killAt = performance.now() + killAfterMs
    this.#send('SIGTERM')
    while (this.#send(0) && performance.now() < killAt) await delay(POLL_MS)
    this.#send('SIGKILL')
  }

  /** Sends a signal to the command, or to its process group. Returns whether any process was left to receive it. */
  #send(signal: NodeJS.Signals | 0): boolean {
    const child = this.#child
    if (child?.pid === undefined) return false
    if (!this.#hasGroup) return child.kill(signal)
    try {
      return process.kill(-child.pid, signal)
    } catch {
      return false
    }
  }
}
