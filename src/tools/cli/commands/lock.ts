// `quorate lock`: runs a command while it holds a lock in an atomic bucket.

import { convertProcessSignalToExitCode } from 'node:util'
import { type Command, InvalidArgumentError } from 'commander'
import { lockTtlWarning } from '../../../clients/client/arguments.ts'
import { messageOf } from '../../../clients/client/errors/message-of.ts'
import { InvalidRequestError, type Lock, QuorateError } from '../../../clients/client/index.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { parseDuration } from '../../../support/config/units.ts'
import { type CommandIo, printStatus, warn } from '../terminal/command-io.ts'
import { secondsUpTo } from '../arguments/flag-values.ts'
import { GuardedCommand, onSignals } from '../processes/guarded-command.ts'
import { addNodeFlags, clientFor, nodeFlags, type NodeFlags } from '../connection/node-command.ts'

interface LockFlags {
  readonly ttl?: string
  readonly timeout?: number
  readonly killAfter?: number
}

interface Job extends LockFlags {
  readonly bucket: string
  readonly key: string
  readonly words: readonly string[]
}

const TTL_SECONDS_MAX = 7 * 86_400
const KILL_AFTER_SECONDS = { usual: 5, max: 3600 }

const HELP_AFTER = `
The command runs without a shell and keeps stdin, stdout and stderr. The lock
is renewed until the command ends. If the lock is lost, the command gets
SIGTERM, and SIGKILL after --kill-after.

The exit status is the command's, or 128 plus its signal. It is 1 after the
timeout (lock-held), after a lost lock, or in a bucket that is not atomic. It is
126 if the command cannot be run, and 127 if it is not found.

SIGHUP, SIGINT, SIGQUIT, SIGTERM and SIGUSR2 go to the command's process group.
If stdin is a terminal, which delivers Ctrl-C itself, they go only to the first
process. If "quorate lock" itself gets SIGKILL, the command keeps running and
the lock expires.`

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .usage('[options] <bucket> <key> -- <command...>')
    .argument('<bucket>', 'a bucket with conflict=atomic')
    .argument('<key>')
    .argument('<command...>', 'the program and its arguments; QUORATE_FENCING_TOKEN is set for it')
    .option(
      '--ttl <duration>',
      'how long the lock outlasts a holder that dies, such as 30s; a number is seconds (default: 30s)',
      (text) => {
        const seconds = secondsUpTo(TTL_SECONDS_MAX)(text)
        const warning = lockTtlWarning(text)
        if (warning !== null) warn(io, warning)
        return `${Math.round(seconds * 1000)}ms`
      },
    )
    .option(
      '--timeout <duration>',
      'how long to wait for the lock; a number is milliseconds, and 0 tries once (default: no limit)',
      waitMs,
    )
    .option(
      '--kill-after <duration>',
      `the time from SIGTERM to SIGKILL once the lock is lost (default: ${KILL_AFTER_SECONDS.usual}s)`,
      secondsUpTo(KILL_AFTER_SECONDS.max),
    )
    .addHelpText('after', HELP_AFTER)
    .action((bucket: string, key: string, words: string[], flags: LockFlags) =>
      runLocked({ ...flags, bucket, key, words }, nodeFlags(command), io),
    )
}

function waitMs(text: string): number {
  const ms = parseDuration(text)
  if (ms !== null) return ms
  throw new InvalidArgumentError('Expected a duration such as 500ms or 5m, or 0; a number is milliseconds.')
}

async function runLocked(job: Job, flags: NodeFlags, io: CommandIo): Promise<void> {
  await using cluster = await clientFor(job.bucket, flags, io)
  const { client } = cluster
  const interrupted = new AbortController()
  let child: GuardedCommand | null = null
  const stopListening = onSignals(io, (signal) => (child === null ? interrupted.abort(signal) : child.forward(signal)))
  try {
    const { ttl, timeout, killAfter = KILL_AFTER_SECONDS.usual } = job
    const lock = await client.bucket(job.bucket).lock(job.key, { ttl, timeout, signal: interrupted.signal })
    child = new GuardedCommand(job.words, { QUORATE_FENCING_TOKEN: String(lock.fencingToken) }, io)
    await guard(child, lock, killAfter * 1000, io)
  } catch (error) {
    if (interrupted.signal.aborted)
      throw new CommandError('', convertProcessSignalToExitCode(interrupted.signal.reason as NodeJS.Signals))
    throw error instanceof QuorateError ? failureOf(error, flags.json === true) : error
  } finally {
    await client.close()
    stopListening()
  }
}

async function guard(child: GuardedCommand, lock: Lock, killAfterMs: number, io: CommandIo): Promise<void> {
  let stopped = Promise.resolve()
  const onLost = (): void => {
    printStatus(io, `${escapeText(messageOf(lock.signal.reason))}; stopping the command`)
    stopped = child.stop(killAfterMs)
  }
  lock.signal.addEventListener('abort', onLost)
  const status = await child.ended
  const { signal } = lock
  if (signal.aborted) {
    await stopped
    throw new CommandError('')
  }
  signal.removeEventListener('abort', onLost)
  const wasHeld = await lock.release().catch((error: unknown) => {
    warn(io, `the lock stays until its TTL has passed: ${escapeText(messageOf(error))}`)
    return true
  })
  if (!wasHeld) throw new CommandError('the lock was lost before the command ended')
  if (status !== EXIT.done) throw new CommandError('', status)
}

function failureOf(error: QuorateError, json: boolean): CommandError {
  const { code, message } = error
  const status =
    error instanceof InvalidRequestError ? EXIT.usage : code === 'quorum-not-met' ? EXIT.quorumNotMet : EXIT.failed
  const problem = json ? (error.problem ?? { code, detail: message }) : undefined
  return new CommandError(`${code}: ${message}\nthe command was not run`, status, problem)
}
