// Runs a script of the repository as a child of this command. Scripts are not part of the installed package.

import { spawn } from 'node:child_process'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { PROJECT_FOLDER } from './clone.ts'

/** Resolves when the script succeeds. Otherwise its exit status becomes this command's. */
export async function runCloneScript(path: string, args: readonly string[]): Promise<void> {
  const file = `${PROJECT_FOLDER}${path}`
  const child = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', file, ...args], { stdio: 'inherit' })
  const forward = (signal: NodeJS.Signals): void => void child.kill(signal)
  process.on('SIGINT', forward).on('SIGTERM', forward)
  const status = await new Promise<number>((resolve, reject) => {
    child.once('error', reject)
    child.once('exit', (code) => resolve(code ?? EXIT.failed))
  }).finally(() => process.off('SIGINT', forward).off('SIGTERM', forward))
  if (status !== 0) throw new CommandError('', status)
}
