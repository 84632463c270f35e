// Runs steps of the release check, several at a time where they allow it, and stores each result as soon as it is known.

import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { attempt } from './attempt.ts'
import { resultLine, startLine, tailOf } from './report.ts'
import { revisionOf } from './revision.ts'
import { nextStep } from './schedule.ts'
import { failuresOf, type Result, type Step } from './step.ts'
import type { Store } from './store.ts'

const TREE_CHANGED = 'the working tree changed, so the running steps do not count. Undo the change to resume this run'

export interface Run {
  readonly root: string
  readonly revision: string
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

async function runStep(step: Step, { root, revision, store, marker, interruption }: Run): Promise<void> {
  const earlierFailures = failuresOf(store.resultOf(step.name))
  const log = store.logOf(step.name, earlierFailures)
  const unfinished: Result = { outcome: 'interrupted', seconds: 0, detail: '', latencyNotes: [], earlierFailures }
  store.save(step.name, unfinished)
  console.log(startLine(step))

  const attempted = await attempt(step, { root, marker, log, interruption: interruption.signal })
  // Steps read the sources while they run, so after an edit it is unknown which code they tested.
  const isSameTree = revisionOf(root) === revision
  if (!isSameTree) interruption.abort(TREE_CHANGED)
  const result = isSameTree ? { ...attempted, earlierFailures } : unfinished
  store.save(step.name, result)
  console.log(resultLine({ step, result }))
  if (result.outcome === 'failed') console.log(tailOf(readFileSync(log, 'utf8'), relative(root, log)).join('\n'))
}
