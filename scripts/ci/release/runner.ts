// Runs steps of the release check, several at a time where they allow it, and stores each result as soon as it is known.

import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { attempt } from './attempt.ts'
import { disturbedLine, resultLine, startLine, tailOf } from './report.ts'
import { nextStep } from './schedule.ts'
import { failuresOf, type Result, type Step } from './step.ts'
import type { Store } from './store.ts'
import { Tree } from './tree.ts'

export interface Run {
  /** The checkout as it was when the run began. */
  readonly tree: Tree
  readonly store: Store
  readonly marker: string
  readonly capacity: number
  /** Aborting it ends the running steps and starts no more. Its reason is a text for the user. */
  readonly interruption: AbortController
}

export async function runSteps(steps: readonly Step[], run: Run): Promise<void> {
  const waiting = [...steps]
  const running = new Map<Step, Promise<void>>()
  for (;;) {
    const step = run.interruption.signal.aborted ? undefined : nextStep(waiting, [...running.keys()], run.capacity)
    if (step === undefined) {
      if (running.size === 0) return
      await Promise.race(running.values())
    } else {
      waiting.splice(waiting.indexOf(step), 1)
      const finished = runStep(step, run).finally(() => running.delete(step))
      running.set(step, finished)
    }
  }
}

async function runStep(step: Step, run: Run): Promise<void> {
  const { tree, store } = run
  const digest = tree.digestOf(step)
  // A step that runs in the checkout reads it while it runs, so after an edit it is unknown which code it has tested.
  const isDisturbed = (): boolean => step.inputs === 'checkout' && new Tree(tree.root).digestOf(step) !== digest
  if (isDisturbed()) return console.log(disturbedLine(step))

  const earlierFailures = failuresOf(store.resultOf(step, digest))
  const log = store.logOf(step, digest, earlierFailures)
  store.save(step, digest, { outcome: 'interrupted', seconds: 0, detail: '', latencyNotes: [], earlierFailures })
  console.log(startLine(step))
  const result = { ...(await attemptOnInputs(step, log, run)), earlierFailures }
  if (isDisturbed()) return console.log(disturbedLine(step))

  store.save(step, digest, result)
  console.log(resultLine({ step, result }))
  if (result.outcome === 'failed') console.log(tailOf(readFileSync(log, 'utf8'), relative(tree.root, log)).join('\n'))
}

async function attemptOnInputs(step: Step, log: string, run: Run): Promise<Omit<Result, 'earlierFailures'>> {
  const { tree, marker, interruption } = run
  // The name is the same in each run, so compile caches stay valid, and what a killed run has left is replaced.
  const folder = join(tmpdir(), `quorate-${step.name}-${marker}`)
  using copy = step.inputs === 'checkout' ? null : tree.copyInputs(step, folder)
  return await attempt(step, { root: copy?.folder ?? tree.root, marker, log, interruption: interruption.signal })
}
