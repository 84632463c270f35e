// Pastes the commands of a Markdown page into one shell beside a fresh cluster, and compares their output with the page.
// Invariant: each step runs once. A page that has to wait for something says so in its own commands.

import { OutputMatcher } from './output-matcher.ts'
import { Stage } from './stage.ts'
import type { Shell } from './terminal.ts'
import { linesOf, type Step, stepsOf } from './transcript.ts'

export interface PlayOptions {
  readonly shell?: Shell
  /** Runs before each step, with the address of the cluster. */
  readonly before?: (step: Step, url: string) => Promise<void>
}

/** Resolves with the number of steps. Rejects at the first whose output differs. */
export async function play(markdown: string, { shell = 'bash', before }: PlayOptions = {}): Promise<number> {
  const steps = stepsOf(markdown)
  const matcher = new OutputMatcher()
  const stage = await Stage.open(shell)
  try {
    if (steps.some(({ command }) => command.includes('curl '))) await stage.startCluster()
    for (const step of steps) {
      await before?.(step, stage.url)
      const output = await stage.run(step.command)
      const difference = matcher.difference(step.expected, linesOf(output))
      if (difference !== null) throw new Error(`${difference}\n\nThe step:\n${step.command}\n\nIts output:\n${output}`)
    }
    return steps.length
  } finally {
    await stage.clear()
  }
}
