// Lets a scenario list the durable steps that a node has taken and choose the step at which it is killed.
// `step-killer.ts` does the work inside the node. The two communicate through files in the cluster's folder.
//
// The kill order stays in its file, so the scenario must clear it before restarting a killed node.

import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeProcess } from '../harness/node-process.ts'

/** `before`: nothing of the step is on disk. `after`: the step is durable, but the node has not acted on that yet. */
export type Moment = 'before' | 'after'

export interface Point {
  readonly step: string
  /** Which occurrence of the step, counting from 1. */
  readonly count: number
  readonly moment: Moment
}

/** The Node.js flags that load `step-killer.ts` into a node. Pass this as `ClusterOptions.runtimeFlags`. */
export function watched(name: string, folder: string): readonly string[] {
  const killer = new URL('step-killer.ts', import.meta.url)
  for (const [kind, file] of Object.entries(filesOf(name, folder))) {
    appendFileSync(file, '')
    killer.searchParams.set(kind, file)
  }
  killer.searchParams.set('name', name)
  return ['--import', killer.href]
}

function filesOf(name: string, folder: string): { readonly steps: string; readonly order: string } {
  return { steps: join(folder, `${name}.steps`), order: join(folder, `${name}.order`) }
}

export class DurableSteps {
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
  }

  /** Orders the node to kill itself at `point`. Null clears the order. */
  order({ name }: NodeProcess, point: Point | null): void {
    const text = point === null ? '' : `${point.moment} ${point.count} ${point.step}`
    writeFileSync(filesOf(name, this.#folder).order, text)
  }

  /** All steps that the node has taken, in order and across restarts. */
  takenBy({ name }: NodeProcess): readonly string[] {
    return readFileSync(filesOf(name, this.#folder).steps, 'latin1').split('\n').slice(0, -1)
  }
}
