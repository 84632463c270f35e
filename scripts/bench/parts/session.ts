// Runs a benchmark with cleanup: its processes are stopped and its directories removed when it finishes, fails or is
// interrupted.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

type Stop = () => Promise<unknown> | void

export interface Session {
  /** Registers a cleanup, which must tolerate an already released resource. Cleanups run in reverse order. */
  onEnd(stop: Stop): void
  /** Creates a directory in `place`, by default the temporary one, that is removed when the benchmark ends. */
  folder(place?: string): string
  /** Runs `work` in a session of its own, whose cleanups run as soon as it ends. */
  scoped<T>(work: (session: Session) => Promise<T>): Promise<T>
}

/** Runs `main` and sets the exit status to 1 if it throws. */
export async function inSession(main: (session: Session) => Promise<void>): Promise<void> {
  const stops: Stop[] = []
  let ending: Promise<void> | null = null
  const end = (): Promise<void> => (ending ??= endAll(stops))
  let interrupted = false
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      if (interrupted) return
      interrupted = true
      void end().then(() => process.exit(signal === 'SIGINT' ? 130 : 143))
    })
  }
  try {
    await main(sessionOf(stops))
  } catch (error) {
    if (!interrupted) {
      process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
      process.exitCode = 1
    }
  }
  await end()
}

function sessionOf(stops: Stop[]): Session {
  return {
    onEnd: (stop) => void stops.push(stop),
    folder(place = tmpdir()) {
      const made = mkdtempSync(join(place, 'quorate-bench-'))
      stops.push(() => rmSync(made, { recursive: true, force: true }))
      return made
    },
    async scoped(work) {
      const own: Stop[] = []
      let ending: Promise<void> | null = null
      const end = (): Promise<void> => (ending ??= endAll(own))
      stops.push(end)
      try {
        return await work(sessionOf(own))
      } finally {
        await end()
      }
    },
  }
}

async function endAll(stops: Stop[]): Promise<void> {
  // Pop one at a time, so that cleanups registered in the meantime run too.
  for (let stop = stops.pop(); stop !== undefined; stop = stops.pop()) {
    try {
      await stop()
    } catch (error) {
      process.stderr.write(`cleanup failed: ${error instanceof Error ? error.message : String(error)}\n`)
    }
  }
}
