// Runs the transcript of a Markdown page against a fresh cluster and compares each command's output with the page.
//
// A busy machine may need longer than a page's `sleep` allows, so the command after a `sleep` or `kill` is
// retried until its output matches. Invariant: a command that writes runs only once.

import { setTimeout as pause } from 'node:timers/promises'
import { OutputMatcher } from './output-matcher.ts'
import { Stage, START } from './stage.ts'
import { type Step, stepsOf, trimmed } from './transcript.ts'

export interface Played {
  readonly step: Step
  /** The command with the values of this run substituted. */
  readonly command: string
  /** What to write into the page: its own lines with the values of this run if they match, or else the whole output. */
  readonly recorded: readonly string[]
  /** Null if the output matches the page. */
  readonly difference: string | null
}

const RETRY_FOR_MS = 20_000
const WAITS = /^(?:sleep|kill) /
const WRITES = /-X (?:PUT|POST|DELETE)/

export interface PlayOptions {
  readonly isRecording?: boolean
  /** Runs on the cluster that the page has left behind, if the page's output matched. */
  readonly afterwards?: (url: string) => Promise<void>
}

/** Stops at the first difference, unless the output is being recorded. */
export async function play(markdown: string, options: PlayOptions = {}): Promise<readonly Played[]> {
  const { isRecording = false, afterwards } = options
  const played: Played[] = []
  const matcher = new OutputMatcher()
  const stage = await Stage.open()
  try {
    const steps = stepsOf(markdown)
    // A page may send requests to a cluster that it starts outside its transcript.
    if (steps[0]?.command.startsWith('curl ')) await stage.run(START)
    let mayRetry = false
    for (const step of steps) {
      const outcome = await once(stage, matcher, step, mayRetry && !WRITES.test(step.command), isRecording)
      played.push(outcome)
      if (outcome.difference !== null && !isRecording) return played
      mayRetry = WAITS.test(step.command)
    }
    await afterwards?.(stage.url)
    return played
  } finally {
    await stage.clear()
  }
}

async function once(
  stage: Stage,
  matcher: OutputMatcher,
  step: Step,
  mayRetry: boolean,
  learn: boolean,
): Promise<Played> {
  const command = matcher.inThisRun(step.command)
  // When recording, wait about as long as a reader would take to type the command.
  if (learn && mayRetry) await pause(3000)
  const giveUpAt = performance.now() + RETRY_FOR_MS
  for (;;) {
    const printed = trimmed(await stage.run(command))
    const difference = matcher.difference(step.expected, printed)
    if (learn && difference !== null) matcher.adopt(step.expected, printed)
    if (difference === null || learn || !mayRetry || performance.now() > giveUpAt) {
      const recorded = difference === null ? step.expected.map((line) => matcher.inThisRun(line)) : printed
      return { step, command, recorded, difference }
    }
    await pause(100)
  }
}
