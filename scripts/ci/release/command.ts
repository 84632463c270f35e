// The command line of the release check. It is given its steps, so that tests can run it with fake ones.

import { setMaxListeners } from 'node:events'
import { realpathSync } from 'node:fs'
import { join, relative } from 'node:path'
import { QuorateError } from '../../../src/errors.ts'
import { lockDirectory, type Release } from '../../../src/server/io/directory-lock.ts'
import { readArguments, refuse } from '../../command-line.ts'
import { SEED_VARIABLE, testSeed } from '../seed.ts'
import { endFamily, markerOf } from './descendants.ts'
import { hasPassed, listing, resultLine, type Row, summary } from './report.ts'
import { hasUncommittedChanges, revisionOf } from './revision.ts'
import { runSteps } from './runner.ts'
import type { Step } from './step.ts'
import { Store } from './store.ts'

/** Git must ignore this folder, or storing a result would change the revision. */
const RESULTS = '.release-check'
const PARENT_POLL_MS = 500
const USAGE = `npm run test:release [-- [--resume] [--serial] [--list] STEP…]

  STEP      run only these steps, and keep the seed and the other results of this commit;
            the first words of a name, such as "torture", select every step that begins with them
  --resume  go on with the run of this commit: use its seed, and leave out the steps that have passed
  --serial  run one step at a time
  --list    print the steps, their deadlines and their stored results, and run nothing

Without --resume and without a step, the check starts over with a fresh seed, or with ${SEED_VARIABLE}.`

export interface ReleaseCheck {
  /** The root of a git checkout. */
  readonly root: string
  /** The steps in the order in which they should start. Only their commands may depend on the seed. */
  readonly stepsFor: (seed: number) => readonly Step[]
  /** The greatest sum of the loads of the steps that run at once. */
  readonly capacity: number
}

/** Returns the exit status: 0 if the chosen steps have passed, and otherwise 1. A refusal exits with 2. */
export async function releaseCheck({ root, stepsFor, capacity }: ReleaseCheck): Promise<number> {
  const flag = { type: 'boolean', default: false } as const
  const { values: flags, positionals: names } = readArguments(
    { allowPositionals: true, options: { resume: flag, serial: flag, list: flag } },
    USAGE,
  )
  refuseUnknown(names, stepsFor(0))
  const revision = revisionOrRefusal(root)
  const results = join(realpathSync(root), RESULTS)
  const store = new Store(join(results, revision))
  const rowsOf = (steps: readonly Step[]): Row[] => steps.map((step) => ({ step, result: store.resultOf(step.name) }))
  if (flags.list) {
    printHeading(root, revision, store)
    console.log(listing(rowsOf(selected(names, stepsFor(0)))).join('\n'))
    return 0
  }

  const unlock = await lockOrRefusal(results)
  const marker = markerOf(results)
  // The steps of a killed run are still there if they have not finished exiting, or if their supervisors were killed too.
  await endFamily({ marker })
  const seed = flags.resume || names.length > 0 ? continueRun(store) : beginRun(store)
  process.env[SEED_VARIABLE] = String(seed)
  printHeading(root, revision, store)

  const all = stepsFor(seed)
  const chosen = selected(names, all)
  const waiting: Step[] = []
  for (const row of rowsOf(chosen)) {
    if (flags.resume && hasPassed(row)) console.log(`${resultLine(row)} (stored)`)
    else waiting.push(row.step)
  }
  const interruption = watchForInterruption()
  await runSteps(waiting, { root, revision, store, marker, capacity: flags.serial ? 0 : capacity, interruption })
  if (interruption.signal.aborted) console.log(`\nThe run stopped because ${String(interruption.signal.reason)}.`)
  const rows = rowsOf(chosen)
  console.log(summary(rows, rowsOf(all)).join('\n'))
  await unlock()
  return rows.every(hasPassed) ? 0 : 1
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

function revisionOrRefusal(root: string): string {
  try {
    return revisionOf(root)
  } catch (error) {
    const why = error instanceof Error ? error.message.trim() : String(error)
    return giveUp(`The release check stores its results by commit, so it needs git and a clone. ${why}`)
  }
}

async function lockOrRefusal(results: string): Promise<Release> {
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

/** The seed that the environment names, or else a fresh one. */
function wantedSeed(): number {
  try {
    return testSeed({ [SEED_VARIABLE]: process.env[SEED_VARIABLE] || 'fresh' })
  } catch (error) {
    return giveUp(error instanceof Error ? error.message : String(error))
  }
}

function beginRun(store: Store): number {
  const seed = wantedSeed()
  if (store.seed !== undefined) console.log('This run starts over. The one before it moves to a folder *.previous.')
  store.begin(seed)
  return seed
}

function continueRun(store: Store): number {
  const { seed } = store
  if (seed === undefined) {
    console.log('No run is stored for this state of the checkout, so a new one begins.')
    return beginRun(store)
  }
  const isSeedNamed = !['', 'fresh'].includes(process.env[SEED_VARIABLE] ?? '')
  if (isSeedNamed && wantedSeed() !== seed) {
    giveUp(`The stored run has the seed ${seed}. Unset ${SEED_VARIABLE}, or start over without --resume and steps.`)
  }
  return seed
}

function printHeading(root: string, revision: string, store: Store): void {
  if (hasUncommittedChanges(revision)) {
    console.log("The checkout has uncommitted changes. Their results are stored apart from the commit's.")
  }
  if (store.seed === undefined) return
  console.log(`Results and logs are in ${relative(realpathSync(root), store.folder)}`)
  console.log(`${SEED_VARIABLE}=${store.seed} repeats the random choices of this run`)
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
