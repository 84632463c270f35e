// Shows the progress of a long command: a bar on a terminal, otherwise a plain line every few seconds if it
// has changed.

import { escapeText } from '../../command/text.ts'
import { NO_PROGRESS, type Progress } from '../../transfer/environment.ts'
import { printStatus, type CommandIo } from './command-io.ts'

const LINE_INTERVAL_MS = 2_000
const BAR_INTERVAL_MS = 100

/** Starts showing progress. `hasEnd` is false if the total is unknown; a terminal then shows the text without a bar. */
export async function startProgress(io: CommandIo, quiet: boolean, hasEnd = true): Promise<Progress> {
  if (quiet) return NO_PROGRESS
  if (!io.stderr.isTTY) return plainLines(io)
  const { default: progress } = await import('cli-progress')
  const format = hasEnd ? '{bar} {percent} {text}' : '{text}'
  const bar = new progress.SingleBar({
    format,
    stream: io.stderr,
    hideCursor: true,
    clearOnComplete: true,
    barsize: 30,
  })
  bar.start(1, 0, { text: '', percent: '' })
  const due = every(BAR_INTERVAL_MS)
  return {
    update(fraction, text) {
      if (due()) bar.update(fraction ?? 0, { text: escapeText(text), percent: percentOf(fraction) })
    },
    stop: () => bar.stop(),
    [Symbol.dispose]: () => bar.stop(),
  }
}

function plainLines(io: CommandIo): Progress {
  const due = every(LINE_INTERVAL_MS)
  due()
  let last = ''
  return {
    ...NO_PROGRESS,
    update(fraction, text) {
      if (!due()) return
      const line = `${percentOf(fraction)} ${text}`.trimStart()
      if (line !== last) printStatus(io, line)
      last = line
    },
  }
}

/** Returns a function that is true on its first call and then at most once per interval. */
export function every(intervalMs: number): () => boolean {
  let next = 0
  return () => {
    const now = performance.now()
    if (now < next) return false
    next = now + intervalMs
    return true
  }
}

function percentOf(fraction: number | null): string {
  return fraction === null ? '' : `${Math.floor(fraction * 100)} %`
}
