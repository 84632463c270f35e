// Runs `quorate import`, `export`, `backup` or `restore` as a process, and reads its summary and its peak memory.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import type { NodeProcess } from './node-process.ts'

const REPORT_PEAK = 'process.on("exit", () => process.stdout.write(String(process.resourceUsage().maxRSS * 1024)))'
const RUNTIME = [
  '--disable-warning=ExperimentalWarning',
  `--import=data:text/javascript,${encodeURIComponent(REPORT_PEAK)}`,
]

export interface CommandResult {
  /** The counters that the command prints, and its `seconds`, which exclude the start of its process. */
  readonly summary: Readonly<Record<string, number>>
  readonly peakBytes: number
}

/** Runs the command of the node's own build against the node. Rejects if the command fails. */
export async function runCommand({ main, url }: NodeProcess, ...words: string[]): Promise<CommandResult> {
  const args = [...RUNTIME, main, ...words, '--url', url, '--json', '--quiet']
  const [summary = '', peak] = (await promisify(execFile)(process.execPath, args)).stdout.split('\n')
  return { summary: JSON.parse(summary) as CommandResult['summary'], peakBytes: Number(peak) }
}

/** Writes a file for `quorate import`, with records of about 100 bytes that are numbered from `first`. */
export function writeRecords(file: string, first: number, count: number): void {
  const line = (at: number): string =>
    `{"key":"user:${at}","value":{"name":"User ${at}","email":"user${at}@example.com","visits":${at % 1000}}}\n`
  writeFileSync(file, Array.from({ length: count }, (_, at) => line(first + at)).join(''))
}
