// Runs a script of the repository as a child of this command. Scripts are not part of the installed package.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Socket } from 'node:net'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { PROJECT_FOLDER } from './clone.ts'
import { type CommandIo, printRaw } from './terminal/command-io.ts'
import { environmentForScripts } from './processes/signals.ts'

/** Resolves when the script succeeds. Otherwise its exit status becomes this command's. */
export async function runCloneScript(path: string, args: readonly string[], io: CommandIo): Promise<void> {
  const file = `${PROJECT_FOLDER}${path}`
  // Node ignores a short write to a file on stdout, so output for a file is relayed through this process, which checks
  // it.
  const isFile = io.stdout.fd !== undefined && !(io.stdout instanceof Socket)
  const flags = ['--disable-sigusr1']
  const child = spawn(process.execPath, [...flags, file, ...args], {
    env: environmentForScripts(),
    stdio: ['inherit', isFile ? 'pipe' : 'inherit', 'inherit'],
  })
  const forward = (signal: NodeJS.Signals): void => void child.kill(signal)
  process.on('SIGINT', forward).on('SIGTERM', forward)
  const exited = once(child, 'exit').finally(() => process.off('SIGINT', forward).off('SIGTERM', forward))
  const relay = async (): Promise<void> => {
    try {
      for await (const chunk of child.stdout ?? []) await printRaw(io, chunk as Buffer)
    } catch (error) {
      child.kill()
      throw error
    }
  }
  await Promise.all([exited, relay()])
  if (child.exitCode !== 0) throw new CommandError('', child.exitCode ?? EXIT.failed)
}
