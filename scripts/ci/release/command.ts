// The command line of the release check. It is given its steps, so that tests can run it with fake ones.

import { setMaxListeners } from 'node:events'
import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import { QuorateError } from '../../../src/errors.ts'
import { type DirectoryLock, lockDirectory } from '../../../src/server/io/directory-lock.ts'
import { readArguments, refuse } from '../../support/command-line.ts'
import { SEED_VARIABLE, testSeed } from '../seed.ts'
import { endFamily, markerOf } from './descendants.ts'
import type { Planning } from './planning.ts'
import { hasPassed, listing, resultLine, type Row, summary } from './report.ts'
import { runSteps } from './runner.ts'
import type { Step } from './step.ts'
import { Store } from './store.ts'
import { Tree } from './tree.ts'

/** Git must ignore this folder, or storing a result would change the inputs. */
const RESULTS = '.release-check'
const PARENT_POLL_MS = 500
const USAGE = `npm run test:release [-- [--resume] [--whole] [--serial] [--list] [--inputs] STEP…]

Runs each step that has not passed with its present inputs.

  STEP      run only these steps, even if they have passed;
            the first words of a name, such as "torture", select every step that begins with them
  --resume  leave out the named steps that have passed
  --whole   run the longest steps whole, instead of the share that the seed chooses,
            and also the test files that .ci/run runs with the same cases
  --serial  run one step at a time
  --list    print the steps, their estimated times and their results, and run nothing
  --inputs  print the files on which the steps depend, and run nothing

The first run draws a seed, and later ones keep it. ${SEED_VARIABLE}=fresh starts over with another.`

export interface ReleaseCheck {
  /** The root of a git checkout. */
  readonly root: string
  /** The steps in the order in which they should start. Only their commands may depend on the seed. */
  readonly stepsFor: (planning: Planning) => readonly Step[]
  /** The greatest sum of the loads of the steps that run at once. */
  readonly capacity: number
}

/** Returns the exit status: 0 if the chosen steps have passed, and otherwise 1. A refusal exits with 2. */
export async function releaseCheck({ root, stepsFor, capacity }: ReleaseCheck): Promise<number> {
  const flag = { type: 'boolean', default: false } as const
  const { values: flags, positionals: names } = readArguments(
    { allowPositionals: true, options: { resume: flag, whole: flag, serial: flag, list: flag, inputs: flag } },
    USAGE,
  )
  const results = join(realpathSync(root), RESULTS)
  const store = new Store(results)
  const seed = seedOrRefusal(store)
  const tree = treeOrRefusal(root)
  const planned = stepsFor({ tree, seed, isWhole: flags.whole })
  const all = planned.map((step) => ({ ...step, env: { ...step.env, [SEED_VARIABLE]: `${seed}` } }))
  refuseUnknown(names, all)
  const chosen = selected(names, all)
  if (flags.inputs) {
    console.log([...new Set(chosen.flatMap((step) => tree.inputsOf(step)))].sort().join('\n'))
    return 0
  }
  if (flags.list) {
    if (seed === store.seed()) printHeading(seed)
    console.log(listing(rowsOf(chosen, tree, store)).join('\n'))
    return 0
  }

  const lock = await lockOrRefusal(results)
  const marker = markerOf(results)
  // The steps of a killed run are still there if they have not finished exiting, or if their supervisors were killed too.
  await endFamily({ marker })
  store.saveSeed(seed)
  printHeading(seed)

  const keepsPassed = flags.resume || names.length === 0
  const waiting: Step[] = []
  for (const row of rowsOf(chosen, tree, store)) {
    if (keepsPassed && hasPassed(row)) console.log(`${resultLine(row)} (stored)`)
    else waiting.push(row.step)
  }
  const interruption = watchForInterruption()
  await runSteps(waiting, { tree, store, marker, capacity: flags.serial ? 0 : capacity, interruption })
  if (interruption.signal.aborted) console.log(`\nThe run stopped because ${String(interruption.signal.reason)}.`)
  // The verdict is about the checkout as it is now, which may have been edited during the run.
  const allRows = rowsOf(all, new Tree(root), store)
  const rows = allRows.filter(({ step }) => chosen.includes(step))
  console.log(summary(rows, allRows).join('\n'))
  await lock.release()
  return rows.every(hasPassed) ? 0 : 1
}

function rowsOf(steps: readonly Step[], tree: Tree, store: Store): Row[] {
  return steps.map((step) => ({ step, result: store.resultOf(step, tree.digestOf(step)), hasRun: store.hasRun(step) }))
}

function selects(name: string, step: Step): boolean {
  return step.name === name || step.name.startsWith(`${name}-`)
}

/** A step's full name selects only that step, even if it begins the name of another. */
function selected(names: readonly string[], steps: readonly Step[]): readonly Step[] {
  if (names.length === 0) return steps
  const prefixes = names.filter((name) => !steps.some((step) => step.name === name))
  return steps.filter((step) => names.includes(step.name) || prefixes.some((prefix) => selects(prefix, step)))
}

function refuseUnknown(names: readonly string[], steps: readonly Step[]): void {
  const unknown = names.find((name) => !steps.some((step) => selects(name, step)))
  if (unknown === undefined) return
  refuse(`there is no step "${unknown}"; choose from ${steps.map(({ name }) => name).join(', ')}`, USAGE)
}

function treeOrRefusal(root: string): Tree {
  try {
    return new Tree(root)
  } catch (error) {
    const why = error instanceof Error ? error.message.trim() : String(error)
    return giveUp(`The release check needs git and a clone. ${why}`)
  }
}

async function lockOrRefusal(results: string): Promise<DirectoryLock> {
  try {
    return await lockDirectory(results)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    if (!/in use/.test(error.message)) return giveUp(`The results cannot be stored: ${error.message}`)
    return giveUp(
      'Another release check is running in this checkout. Wait for it or stop it; --list shows its results.',
    )
  }
}

/** The seed that the environment names, or else the stored one, or else a fresh one. */
function seedOrRefusal(store: Store): number {
  try {
    return testSeed({ [SEED_VARIABLE]: process.env[SEED_VARIABLE] || String(store.seed() ?? 'fresh') })
  } catch (error) {
    return giveUp(error instanceof Error ? error.message : String(error))
  }
}

function printHeading(seed: number): void {
  console.log(`Results and logs are in ${RESULTS}`)
  console.log(`${SEED_VARIABLE}=${seed} repeats the random choices of this run`)
}

function watchForInterruption(): AbortController {
  const interruption = new AbortController()
  setMaxListeners(0, interruption.signal)
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort(`it received ${signal}`))
  // npm cannot pass SIGKILL on, and whoever kills it means the check.
  if (process.env['npm_lifecycle_event'] === 'test:release') {
    const npm = process.ppid
    const checkParent = (): void => {
      if (process.ppid !== npm) interruption.abort('npm was killed')
    }
    setInterval(checkParent, PARENT_POLL_MS).unref()
  }
  return interruption
}

function giveUp(why: string): never {
  console.error(why)
  process.exit(2)
}
