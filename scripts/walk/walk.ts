// Pastes the commands of a Markdown page into one shell beside a fresh cluster, and compares their output with the page.
// Invariant: a step runs once, unless the page tells its reader to repeat it.

import { setTimeout as pause } from 'node:timers/promises'
import { OutputMatcher, withoutHistory } from './output-matcher.ts'
import { Stage } from './stage.ts'
import type { Shell } from './terminal.ts'
import { linesOf, type Step, stepsOf } from './transcript.ts'

/** A busy test machine needs more time than a reader's. */
const REPEAT_FOR_MS = 150_000
const REPEAT_EVERY_MS = 200

export interface PlayOptions {
  readonly shell?: Shell
  /** Runs before each step, with the address of the cluster. */
  readonly before?: (step: Step, url: string) => Promise<void>
}

/** A page, or a part of one, that is pasted after others. */
export interface Pass {
  readonly markdown: string
  /** Whether earlier writes have raised the counters that the page shows. */
  readonly isClusterUsed?: boolean
}

/** Resolves with the number of steps. Rejects at the first whose output differs. */
export async function play(
  pages: string | readonly Pass[],
  { shell = 'bash', before }: PlayOptions = {},
): Promise<number> {
  const passes = typeof pages === 'string' ? [{ markdown: pages }] : pages
  const steps = passes.flatMap(({ markdown }) => stepsOf(markdown))
  const stage = await Stage.open(shell)
  try {
    const startsItsNodes = steps.some(({ starts }) => starts !== undefined)
    if (!startsItsNodes && steps.some(({ command }) => command.includes('curl '))) await stage.startCluster('npm start')
    for (const pass of passes) await playPass(stage, pass, before)
    return steps.length
  } finally {
    await stage.clear()
  }
}

async function playPass(stage: Stage, { markdown, isClusterUsed }: Pass, before: PlayOptions['before']): Promise<void> {
  const matcher = new OutputMatcher()
  const compared = (lines: readonly string[]): readonly string[] => (isClusterUsed ? lines.map(withoutHistory) : lines)
  for (const step of stepsOf(markdown)) {
    await before?.(step, stage.url)
    if (step.starts === 'cluster') await stage.startCluster(step.command)
    else if (step.starts === 'node') await stage.startNode(step.command)
    else await playStep(stage, step, (output) => matcher.difference(compared(step.expected), compared(linesOf(output))))
  }
}

async function playStep(stage: Stage, step: Step, differenceOf: (output: string) => string | null): Promise<void> {
  const giveUpAt = performance.now() + (step.isRepeated ? REPEAT_FOR_MS : 0)
  for (;;) {
    const output = await stage.run(step.command)
    const difference = differenceOf(output)
    if (difference === null) return
    if (performance.now() >= giveUpAt)
      throw new Error(`${difference}\n\nThe step:\n${step.command}\n\nIts output:\n${output}`)
    await pause(REPEAT_EVERY_MS)
  }
}
