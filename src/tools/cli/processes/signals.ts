// Corrects what signals do by default: under nohup, and in a command that runs as PID 1, as in a container.
//
// The kernel never ends PID 1 for a signal that it does not handle. So a listener takes the place of the default
// action: it ends the process unless the command is listening too. Commands therefore need not know their process id.

import { readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { isatty } from 'node:tty'
import { convertProcessSignalToExitCode } from 'node:util'

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const

function ignore(): void {}

/**
 * Ignores SIGHUP unless stdout is a terminal. Node resets the signal that nohup has set to be ignored, so only stdout
 * shows whether this process belongs to a terminal.
 */
export function ignoreHangUpUnlessOnTerminal(): void {
  if (!isatty(1)) process.on('SIGHUP', ignore)
}

export function ignoresHangUp(): boolean {
  return process.listeners('SIGHUP').includes(ignore)
}

/** The environment in which a script, and every Node process that it starts, treats SIGHUP as this process does. */
export function environmentForScripts(): NodeJS.ProcessEnv {
  const { env } = process
  if (!ignoresHangUp()) return env
  const preload = "--import=data:text/javascript,process.on('SIGHUP',()=>{})"
  return { ...env, NODE_OPTIONS: `${env['NODE_OPTIONS'] ?? ''} ${preload}` }
}

/**
 * Makes PID 1 exit on a SIGINT or SIGTERM that the command does not listen for. Call it before the command adds its
 * listeners, so that one that is added with `once` is still counted.
 */
export function exitOnUnhandledStop(): void {
  if (process.pid !== 1) return
  exitIfStopWasMissed()
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) exitAtOnce(convertProcessSignalToExitCode(signal))
    })
  }
}

/**
 * Exits if PID 1 received SIGINT or SIGTERM before it had any listener. Node starts with a one-shot handler for each of
 * the two, so a signal that is no longer caught has been delivered. If neither is caught, the handlers may never have
 * been installed, and the process keeps running.
 */
export function exitIfStopWasMissed(): void {
  if (process.pid !== 1) return
  const caught = caughtSignals()
  const [missed, other] = STOP_SIGNALS.filter((signal) => (caught & (1 << (constants.signals[signal] - 1))) === 0)
  if (missed !== undefined && other === undefined) exitAtOnce(convertProcessSignalToExitCode(missed))
}

/** A bit mask of the signals from 1 to 16 that this process has handlers for, or 0 on a system without `/proc`. */
function caughtSignals(): number {
  try {
    const mask = /^SigCgt:.*(\w{4})$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]
    return Number.parseInt(mask ?? '0', 16)
  } catch {
    return 0
  }
}

/**
 * Exits even if a thread is blocked. `process.exit` waits for the thread pool, where a pipe or a hung disk can block
 * for ever. An exec ends all threads, so this process replaces itself with one that only exits.
 */
export function exitAtOnce(status: number): void {
  const { execPath, env } = process
  try {
    process.execve?.(execPath, [execPath, '--eval', `process.exit(${status})`], { ...env, NODE_OPTIONS: '' })
  } finally {
    process.exit(status)
  }
}
