// Runs a step once, under its supervisor and its deadline, and reads the result from its exit status and its log.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { latencyNotesIn } from '../../torture/latency-notes.ts'
import { endFamily } from './descendants.ts'
import { duration } from './report.ts'
import type { Result, Step } from './step.ts'

const SUPERVISOR = join(import.meta.dirname, './supervisor.ts')
const TEST_COUNT = /^\d+ passed, \d+ failed$/

export interface AttemptOptions {
  readonly root: string
  readonly marker: string
  readonly log: string
  readonly interruption: AbortSignal
}

export async function attempt(step: Step, options: AttemptOptions): Promise<Omit<Result, 'earlierFailures'>> {
  const startedAt = performance.now()
  const ending = await supervise(step, options)
  const output = readFileSync(options.log, 'utf8')
  const measured = { seconds: (performance.now() - startedAt) / 1000, latencyNotes: latencyNotesIn(output) }
  if (ending === 'interrupted') return { outcome: 'interrupted', detail: '', ...measured }
  if (ending === 'overdue') {
    return { outcome: 'failed', detail: `killed at its deadline of ${duration(step.deadlineMs / 1000)}`, ...measured }
  }
  const lastLine = output.trimEnd().split('\n').at(-1) ?? ''
  const tests = TEST_COUNT.test(lastLine) ? `tests: ${lastLine}` : null
  if (ending.status === 0) return { outcome: 'passed', detail: tests ?? '', ...measured }
  return { outcome: 'failed', detail: tests ?? `exited with ${ending.status ?? 'a signal'}`, ...measured }
}

type Ending = 'interrupted' | 'overdue' | { readonly status: number | null }

async function supervise(step: Step, { root, marker, log, interruption }: AttemptOptions): Promise<Ending> {
  const id = `${step.name}.${process.pid}`
  const PATH = `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`
  const logFile = openSync(log, 'w')
  // The supervisor is detached, so that it survives a signal to the runner's process group.
  const supervisor = spawn(process.execPath, [SUPERVISOR, marker, id, ...step.command], {
    cwd: root,
    detached: true,
    env: { ...process.env, PATH, NO_COLOR: '1', ...step.env },
    stdio: ['pipe', logFile, logFile],
  })
  closeSync(logFile)

  let cutShort: Ending | undefined
  const stop = (why: Ending): void => {
    cutShort ??= why
    supervisor.stdin?.destroy()
  }
  const onInterruption = (): void => stop('interrupted')
  const deadline = setTimeout(() => stop('overdue'), step.deadlineMs)
  interruption.addEventListener('abort', onInterruption)
  try {
    await once(supervisor, 'exit')
  } finally {
    clearTimeout(deadline)
    interruption.removeEventListener('abort', onInterruption)
  }
  // Something is left only if the supervisor itself was killed.
  await endFamily({ marker, attempt: id })
  return cutShort ?? { status: supervisor.exitCode }
}
