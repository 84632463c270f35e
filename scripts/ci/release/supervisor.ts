// Runs one step of the release check in a process group of its own: `supervisor.ts MARKER ATTEMPT COMMAND…`.
//
// A runner that gets SIGKILL cannot end its steps, so this process does. Its standard input is a pipe from the runner,
// which closes when the runner wants the step to end, and also when the runner dies. It exits with the step's status
// once none of the step's processes is left.

import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { endFamily } from './descendants.ts'

/** As in a shell. */
const NOT_STARTED = 127
const SIGNALED = 128

const [marker = '', attempt = '', program = '', ...args] = process.argv.slice(2)
const ended = Promise.withResolvers<number>()
const stop = (): void => ended.resolve(SIGNALED + constants.signals.SIGTERM)
process.on('SIGINT', stop).on('SIGTERM', stop)
process.stdin.on('close', stop).resume()

const step = spawn(program === 'node' ? process.execPath : program, args, {
  detached: true,
  env: { ...process.env, [marker]: attempt },
  stdio: ['ignore', 'inherit', 'inherit'],
})
step.on('error', (error) => {
  console.error(`${program} could not be started: ${error.message}`)
  ended.resolve(NOT_STARTED)
})
step.on('exit', (status, signal) => ended.resolve(status ?? SIGNALED + constants.signals[signal ?? 'SIGKILL']))

const status = await ended.promise
await endFamily({ marker, attempt, group: step.pid })
process.exit(status)
