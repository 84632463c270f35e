// Runs `quorate import`, `export`, `backup` or `restore` as a process, and reads its summary and its resource usage.

import { type ChildProcess, execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { NodeProcess } from './node-process.ts'

const REPORT_USAGE = 'process.on("exit", () => process.stdout.write(JSON.stringify(process.resourceUsage())))'
const RUNTIME = [`--import=data:text/javascript,${encodeURIComponent(REPORT_USAGE)}`]

export interface CommandResult {
  /** The counters that the command prints, and its `seconds`, which exclude the start of its process. */
  readonly summary: Readonly<Record<string, number>>
  /** When a backup or an export began, and the instant of its snapshot, in Unix milliseconds. Null if there is none. */
  readonly startedAt: number | null
  readonly snapshotAt: number | null
  /** Its notes and warnings. */
  readonly stderr: string
  readonly peakBytes: number
  /** The CPU time of its process, including the start. */
  readonly cpuMicros: number
}

export interface RunningCommand {
  readonly child: ChildProcess
  /** Rejects if the command fails. */
  readonly result: Promise<CommandResult>
}

/** Starts the command of the node's own build against the node. It does not outlive this process, even if it is paused. */
export function startCommand({ main, url }: NodeProcess, ...words: string[]): RunningCommand {
  const args = [...RUNTIME, main, ...words, '--url', url, '--json', '--quiet']
  const output = promisify(execFile)(process.execPath, args)
  const { child } = output
  const onExit = (): void => void child.kill('SIGKILL')
  process.once('exit', onExit)
  child.once('close', () => process.off('exit', onExit))
  const result = output.then(resultOf)
  // The caller may do other work before it waits for the result.
  result.catch(() => {})
  return { child, result }
}

export function runCommand(node: NodeProcess, ...words: string[]): Promise<CommandResult> {
  return startCommand(node, ...words).result
}

function resultOf({ stdout, stderr }: { readonly stdout: string; readonly stderr: string }): CommandResult {
  const [line = '', usage = ''] = stdout.split('\n')
  const { maxRSS, userCPUTime, systemCPUTime } = JSON.parse(usage) as NodeJS.ResourceUsage
  const summary = JSON.parse(line) as CommandResult['summary']
  const timeOf = (field: string): number | null => (field in summary ? Date.parse(String(summary[field])) : null)
  return {
    summary,
    startedAt: timeOf('startedAt'),
    snapshotAt: timeOf('snapshotAt'),
    stderr,
    peakBytes: 1024 * maxRSS,
    cpuMicros: userCPUTime + systemCPUTime,
  }
}
