// Runs a benchmark with cleanup: its processes are stopped and its directories removed when it finishes, fails or is
// interrupted.

import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'

export interface Session {
  /** Registers a cleanup, which must tolerate an already released resource. Cleanups run in reverse order. */
  onEnd(stop: () => Promise<unknown> | void): void
  /** Creates a directory in `place` that is removed when the benchmark ends. */
  folder(place: string): string
}

/** Runs `main` and sets the exit status to 1 if it throws. A missed target is not a failure. */
export async function inSession(main: (session: Session) => Promise<void>): Promise<void> {
  const stops: (() => Promise<unknown> | void)[] = []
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
  const session: Session = {
    onEnd: (stop) => void stops.push(stop),
    folder(place) {
      const made = mkdtempSync(join(place, 'quorate-bench-'))
      stops.push(() => rmSync(made, { recursive: true, force: true }))
      return made
    },
  }
  try {
    await main(session)
  } catch (error) {
    if (!interrupted) {
      process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
      process.exitCode = 1
    }
  }
  await end()
}

async function endAll(stops: (() => Promise<unknown> | void)[]): Promise<void> {
  // Pop one at a time, so that cleanups registered in the meantime run too.
  for (let stop = stops.pop(); stop !== undefined; stop = stops.pop()) {
    try {
      await stop()
    } catch (error) {
      process.stderr.write(`cleanup failed: ${error instanceof Error ? error.message : String(error)}\n`)
    }
  }
}
