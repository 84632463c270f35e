// Corrects what signals do by default: under nohup, and in a command that runs as process 1, as in a container.
//
// The kernel never ends process 1 for a signal that it does not handle. So a listener takes the place of the default
// action: it ends the process unless the command is listening too, and commands need not know their process id.

import { readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { isatty } from 'node:tty'

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const

function ignore(): void {}

/** Node undoes what nohup has set, so only the output shows whether this process belongs to a terminal. */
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

/** Call this before the command listens, so that a listener that it adds with `once` is still counted. */
export function exitOnUnhandledStop(): void {
  if (process.pid !== 1) return
  exitIfStopWasMissed()
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) exitAtOnce(statusOfSignal(signal))
    })
  }
}

/**
 * Acts on a signal that arrived before any listener. Node starts with a handler for each of the two that runs only
 * once, so a signal that is no longer caught has been delivered. If neither is caught, there may have been no handlers.
 */
export function exitIfStopWasMissed(): void {
  if (process.pid !== 1) return
  const caught = caughtSignals()
  const [missed, other] = STOP_SIGNALS.filter((signal) => (caught & (1 << (constants.signals[signal] - 1))) === 0)
  if (missed !== undefined && other === undefined) exitAtOnce(statusOfSignal(missed))
}

/** A mask of the first 16 signals, or 0 on a system that does not tell. */
function caughtSignals(): number {
  try {
    const mask = /^SigCgt:.*(\w{4})$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]
    return Number.parseInt(mask ?? '0', 16)
  } catch {
    return 0
  }
}

/** The exit status that a shell reports. */
export function statusOfSignal(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal]
}

/** `process.exit` waits for the thread pool, where a pipe or a hung disk can block for ever. An exec ends all threads. */
export function exitAtOnce(status: number): void {
  const { execPath, env } = process
  try {
    process.execve?.(execPath, [execPath, '--eval', `process.exit(${status})`], { ...env, NODE_OPTIONS: '' })
  } finally {
    process.exit(status)
  }
}
